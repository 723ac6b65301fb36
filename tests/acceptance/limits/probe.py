"""Runs a node and times its steps.

    python -m tests.acceptance.limits.probe FILE PYTHON -m logd serve …

A step of the loop lasts from one call of a fast timer to the next, so it is a whole iteration.
A step of a writer is one piece of its work. Both count their thread's CPU time, from when the node
serves. FILE gets a line of JSON for each long step.
"""

from __future__ import annotations

import asyncio
import gc
import json
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from types import FrameType
from typing import Any, Final, NamedTuple

import logd
from logd import app
from logd.__main__ import main as run_command
from logd.runtime import adapters

COLLECTION: Final = "garbage collection"
#: A shorter step is written only if it is its thread's longest so far.
LONG_MS: Final = 100
_TICK_S: Final = 0.005
_SAMPLE_S: Final = 0.02
_SOURCE: Final = f"{Path(logd.__file__).parent}/"
#: These are at the bottom of every stack, or only pass calls on.
_CARRIERS: Final = (
    *("__main__", "cli/", "app/", "runtime/adapters", "runtime/pacing", "runtime/callbacks"),
    *(
        "node/network/scheduler",
        "node/network/metered_scheduler",
        "kafka/server",
        "kafka/connection",
    ),
)

Stack = tuple[str, ...]


class Step(NamedTuple):
    thread: str
    ms: float
    #: By `time.monotonic`, which all processes share.
    began: float
    collecting_ms: float
    #: Calls from the outermost on, with the number of samples that found them.
    stacks: list[tuple[Stack, int]]

    def _stacks_with(self, share: float) -> list[tuple[Stack, int]]:
        """The deepest calls that have this share of the samples, the commonest first."""
        calls: Counter[Stack] = Counter()
        for stack, samples in self.stacks:
            calls.update({tuple(stack[: depth + 1]): samples for depth in range(len(stack))})
        enough = share * sum(samples for _, samples in self.stacks)
        found = [each for each in calls.most_common() if each[1] >= enough]
        callers = {stack[:-1] for stack, _ in found}
        return [each for each in found if each[0] not in callers]

    @property
    def hot_stacks(self) -> list[tuple[Stack, int]]:
        return self._stacks_with(0.15)

    @property
    def what(self) -> str:
        """The innermost function that has half of the samples, or else a hot one."""
        if self.collecting_ms > self.ms / 2:
            return COLLECTION
        found = self._stacks_with(0.5) or self.hot_stacks
        return found[0][0][-1] if found else ""


def _stack_of(frame: FrameType | None) -> Stack:
    names = []
    while frame is not None:
        _, is_ours, path = frame.f_code.co_filename.partition(_SOURCE)
        if is_ours and not path.startswith(_CARRIERS) and frame.f_code.co_name[0] != "<":
            names.append(f"{path.removesuffix('.py')}:{frame.f_code.co_name}")
        frame = frame.f_back
    return tuple(reversed(names))


def _sample_of(thread: int) -> Stack:
    # In CPython 3.11, a collection inside `f_back` lets the other thread free the frames in use.
    collects = gc.isenabled()
    gc.disable()
    try:
        return _stack_of(sys._current_frames().get(thread))
    finally:
        if collects:
            gc.enable()


class _Running:
    """A step that has begun on the current thread."""

    def __init__(self) -> None:
        self.began, self.cpu_s = time.monotonic(), time.thread_time()
        self.collecting_s = 0.0
        self.samples: list[Stack] = []


class Probe:
    """The timer of the steps of this process."""

    def __init__(self, write: Callable[[Step], object]) -> None:
        self._write = write
        self._running: dict[int, _Running] = {}
        self._longest_ms = {"loop": 0.0, "writer": 0.0}
        self._collection = _Running()

    def start(self) -> None:
        """Call this on the loop."""
        for name in ("_outcome", "_do_job"):
            setattr(adapters, name, self._timed(getattr(adapters, name)))
        gc.callbacks.append(self._on_collection)
        threading.Thread(target=self._sample, daemon=True).start()
        self._tick(asyncio.get_running_loop())

    def _tick(self, loop: asyncio.AbstractEventLoop) -> None:
        if step := self._running.get(threading.get_ident()):
            self._end("loop", step)
        self._running[threading.get_ident()] = _Running()
        loop.call_later(_TICK_S, self._tick, loop)

    def _timed(self, work: Callable[..., Any]) -> Callable[..., Any]:
        def timed(*arguments: Any, **named: Any) -> Any:
            if threading.current_thread().name not in ("disk-write", "metadata-write"):
                return work(*arguments, **named)
            self._running[threading.get_ident()] = _Running()
            try:
                return work(*arguments, **named)
            finally:
                self._end("writer", self._running.pop(threading.get_ident()))

        return timed

    def _end(self, thread: str, step: _Running) -> None:
        ms = 1e3 * (time.thread_time() - step.cpu_s)
        if ms > min(self._longest_ms[thread], LONG_MS):
            self._longest_ms[thread] = max(ms, self._longest_ms[thread])
            stacks = Counter(step.samples).most_common()
            self._write(Step(thread, ms, step.began, 1e3 * step.collecting_s, stacks))

    def _on_collection(self, phase: str, _: object) -> None:
        if phase == "start":
            self._collection = _Running()
            return
        self._collection.collecting_s = time.thread_time() - self._collection.cpu_s
        if step := self._running.get(threading.get_ident()):
            step.collecting_s += self._collection.collecting_s
        else:
            # It holds the GIL, so it stops the loop from any thread.
            self._end("loop", self._collection)

    def _sample(self) -> None:
        while True:
            time.sleep(_SAMPLE_S)
            for thread, step in self._running.copy().items():
                if time.monotonic() - step.began > 2 * _TICK_S:
                    step.samples.append(_sample_of(thread))


def main() -> None:
    with Path(sys.argv[1]).open("ab", buffering=0) as file:
        probe = Probe(lambda step: file.write(json.dumps(step).encode() + b"\n"))
        run = app.run

        def run_timed(reserved: Any, entries: Any, ready: Callable[[Any], object]) -> None:
            def start(listeners: Any) -> None:
                ready(listeners)
                probe.start()

            run(reserved, entries, start)

        app.run = run_timed
        sys.argv = sys.argv[sys.argv.index("-m") + 1 :]
        run_command()


if __name__ == "__main__":
    main()
