"""What the runtime needs of the world, as protocols.

The real adapters are in `logd.runtime.adapters`; the simulated ones in `logd.testing`. Nothing
else in the runtime may read a clock, draw a random number, start a thread or touch a file.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol, TypeVar

from logd.runtime.peers import PeerTransport
from logd.storage import CleaningPlan, CleaningResult, Files
from logd.storage.cleaner import CleaningStep

T = TypeVar("T")


class BootTime(NamedTuple):
    """Milliseconds since the machine was booted, sleep included; `boot_id` names the boot.

    It is empty where nobody can tell one boot from another.
    """

    boot_id: str
    ms: int


class Clock(Protocol):
    """Time. Protocol decisions use the monotonic clock; the wall clock is for stamps and ages."""

    def monotonic_ms(self) -> int:
        """Milliseconds since an arbitrary start, a suspend included; never goes back."""
        ...

    def monotonic_ns(self) -> int:
        """Nanoseconds since another arbitrary start, for measuring and nothing else."""
        ...

    def cpu_ns(self) -> int:
        """The CPU time of the calling thread."""
        ...

    def wall_ms(self) -> int:
        """Milliseconds since the Unix epoch; may jump."""
        ...

    def boot_time(self) -> BootTime:
        """What the wall clock is held against. Any thread."""
        ...

    async def sleep_ms(self, milliseconds: float) -> None:
        """Wait at least so long."""
        ...


#: What a job leaves after its write: the sync, which the writer's thread runs next, or None; and
#: whether the loop is to call `WriteJob.written` while that sync runs.
AfterWrite = tuple[Callable[[], None] | None, bool]


class WriteJob(Protocol):
    """Writes and the sync behind them, which the writer does without a change of threads."""

    @property
    def computes(self) -> bool:
        """Whether `write` mostly computes, so that the loop could not run beside it anyway."""
        ...

    def write(self) -> AfterWrite:
        """Do the writes, on the writer's thread. It raises nothing."""
        ...

    def written(self) -> None:
        """On the loop, before `done`, if `write` has asked for it."""
        ...

    def done(self, error: BaseException | None) -> None:
        """On the loop, always and last. `error` is what the sync raised."""
        ...


#: How many calls of `Disk.compress` run at once. Each may hold a batch of the largest size.
COMPRESS_THREADS = 2


class Disk(Protocol):
    """Runs synchronous storage code away from the event loop.

    `write` is for the one writer: calls are executed one after the other in the order of the
    calls. `sync` calls run in parallel with each other, `read` calls likewise on their own pool,
    so that no reader waits behind a sync. Work starts with the call, not with the await.

    `recent`: what is read is one frame at most and was written a moment ago, so it is in memory.
    It may be tried at once, in the caller's thread: a change of threads and back takes longer.
    If it needs the disk after all, the work is repeated from its start on a reader's thread.
    """

    def write(self, work: Callable[[], T]) -> Awaitable[T]: ...

    def sync(self, work: Callable[[], T]) -> Awaitable[T]: ...

    def write_then_sync(self, job: WriteJob) -> None:
        """Queue a job like a `write`, after the last job is done. It is called back directly."""
        ...

    def read(self, work: Callable[[], T], *, recent: bool = False) -> Awaitable[T]: ...

    def compress(self, work: Callable[[], T]) -> Awaitable[T]:
        """Run a codec on a pool of its own, so that no read, write or sync waits for it."""
        ...

    async def close(self) -> None:
        """Wait for what was accepted, then release the threads."""
        ...


class Cleaning(Protocol):
    """Runs passes of the cleaner where they do not hold the node's interpreter."""

    def begin(self, plan: CleaningPlan) -> CleaningWorker:
        """Start the worker of one pass. CleaningError says why it is not possible."""
        ...


class CleaningWorker(Protocol):
    """The place where one pass runs. It rests between its steps."""

    async def step(self, step: CleaningStep) -> CleaningResult:
        """Run one step. CleaningError says why it is not possible."""
        ...

    async def close(self) -> None:
        """End the pass, also in a step that was cancelled."""
        ...


class Bucket(Protocol):
    """The objects of the tier, by keys such as `a/b`.

    Every call raises LogdError if it fails. A change may take effect all the same, even later.
    """

    async def put(self, key: str, data: bytes) -> None: ...

    async def read(self, key: str, start: int, size: int) -> memoryview | None:
        """As much of the range as the object has; None: there is no such object."""
        ...

    async def read_tagged(self, key: str) -> tuple[bytes, str] | None:
        """A whole object, and the tag of its version."""
        ...

    async def swap(self, key: str, data: bytes, tag: str | None) -> bool:
        """Put if the object has this tag, or for None if it is absent."""
        ...

    def pages(self, folder: str) -> AsyncIterator[Sequence[tuple[str, int]]]:
        """The key and the size of each object at any depth below a folder, up to 1 000 at a time.

        No page is empty. What a page has named may be deleted before the next one is taken.
        """
        ...

    async def delete(self, keys: Sequence[str]) -> None: ...


class Rng(Protocol):
    """Randomness, seeded in tests."""

    def random(self) -> float:
        """Uniform in [0, 1)."""
        ...

    def randbytes(self, n: int) -> bytes: ...


class Task(Protocol):
    """A running coroutine."""

    def cancel(self) -> bool: ...

    def done(self) -> bool: ...

    def add_done_callback(self, callback: Callable[[Any], object], /) -> None: ...

    def __await__(self) -> Any: ...


class Spawn(Protocol):
    """Starts background work.

    An exception that leaves a task is fatal to the node: the adapter reports it to the node's
    `on_fatal`. `cancel_all` ends every task started here, in the order of their start.
    """

    def __call__(self, coroutine: Coroutine[Any, Any, Any], name: str) -> Task: ...

    async def cancel_all(self) -> None: ...


@dataclass(frozen=True, slots=True)
class Ports:
    """All ports of one node.

    The metadata log has its own threads, `metadata_disk`, so that a burst of records delays no
    metadata. `transport` is None where there are no other nodes.
    """

    files: Files
    disk: Disk
    metadata_disk: Disk
    clock: Clock
    rng: Rng
    spawn: Callable[[Callable[[BaseException], None]], Spawn]
    transport: PeerTransport | None = None
    #: None: passes of the cleaner run on the threads of `disk`.
    cleaning: Cleaning | None = None
    #: Segment files of all partitions that `files` can have open at one time.
    open_segments_max: int = 65_536
    #: Its one writing thread derives keys from passwords. None: the event loop does.
    hashing: Disk | None = None
    #: The CPU time that the process has used.
    cpu_ms: Callable[[], int] = lambda: 0
    #: None: the node has no tier.
    bucket: Bucket | None = None
    #: The absolute path of the data directory; empty: `files` have none.
    data_path: str = ""
