"""When Python's collector of cycles runs in a node's own process."""

from __future__ import annotations

import asyncio
import gc
import sys
import time
from collections.abc import Sized
from itertools import count
from typing import Final, NamedTuple, Protocol

from logd.platform.heap import trim_heaps

#: The collector looks at new objects once there are so many.
_YOUNG_OBJECTS_MAX: Final = 10_000
#: It then looks at the survivors of so many such collections at once, for up to a microsecond each.
_YOUNG_COLLECTIONS_MAX: Final = 3
#: A full collection follows at most once for every ten million new objects.
_MIDDLE_COLLECTIONS_MAX: Final = 220
_INTERVAL_S: Final = 60.0
_LOOK_S: Final = 1.0
#: A full collection stops the node, for a time that grows with the objects that are not frozen.
_PAUSE_S_MAX: Final = 0.2
#: So many blocks of the costliest kind take that time. Most take a third of it.
_NEW_BLOCKS_MAX: Final = 350_000
#: Frozen objects are looked at once in so many intervals at most, which is ten hours.
_THAW_TURNS: Final = 600
#: So many closed connections hold several megabytes, and are worth a long pause.
_CROWD: Final = 512


class Clients(Protocol):
    """A node's connections: those that are open, and how many have ended."""

    ended_connections: int

    @property
    def connections(self) -> Sized: ...


def spare_the_collector() -> None:
    """Let the collector look at what is new, and that less often.

    Every call that waits is a few dozen objects, thousands may wait, and what makes up the node
    itself stays: by default a tenth of the time would go into looking at all that again and again.
    """
    gc.collect()
    gc.freeze()
    gc.set_threshold(_YOUNG_OBJECTS_MAX, _YOUNG_COLLECTIONS_MAX, _MIDDLE_COLLECTIONS_MAX)


class _Collection(NamedTuple):
    """The CPU time of a full collection, and the number of the interpreter's blocks after it."""

    pause_s: float
    blocks: int

    def gain(self) -> int:
        return sys.getallocatedblocks() - self.blocks

    def expected_pause_s(self, new_blocks_max: int) -> float:
        """What a collection would take with the blocks that have come since."""
        return self.pause_s + _PAUSE_S_MAX * self.gain() / new_blocks_max


async def collect_regularly(
    interval_s: float = _INTERVAL_S, new_blocks_max: int = _NEW_BLOCKS_MAX, *, clients: Clients
) -> None:
    """Free closed connections and deleted logs, which are cycles, until cancelled.

    The thresholds count objects, so under a light load they bring a full collection only after many
    hours. A long pause could delay heartbeats. So if one is expected, the node's objects are frozen
    instead, and the collections go on with those that come later. A crowd of connections is never
    left among the frozen objects once it has gone.
    """
    recent, thaw_turn = [_Collection(0, sys.getallocatedblocks())], None
    ended, frozen_connections = clients.ended_connections, 0
    for turn in count():
        for _ in range(max(round(interval_s / _LOOK_S), 1)):
            await asyncio.sleep(min(interval_s, _LOOK_S))
            # Clients that keep being closed and coming back would fill a small node in a minute.
            if clients.ended_connections - ended >= _CROWD and recent[-1].gain() > new_blocks_max:
                break
        before, ended, present = ended, clients.ended_connections, len(clients.connections)
        thaws = frozen_connections - present >= _CROWD
        # A busy machine can slow one collection, and freezing would keep garbage for hours.
        is_quick = min(each.expected_pause_s(new_blocks_max) for each in recent) <= _PAUSE_S_MAX
        if freezes := not (thaws or is_quick or ended - before >= _CROWD):
            # A node that keeps growing may do so by frozen objects that have become garbage.
            thaws = thaw_turn is not None and turn >= thaw_turn
            if thaws or thaw_turn is None:
                thaw_turn = turn + _THAW_TURNS
        if thaws:
            gc.unfreeze()
            gc.collect()
            frozen_connections = 0
        elif not freezes:
            recent = [recent[-1], _collect()]
            # Freezing now keeps no garbage, and at the next turn it would keep that of a minute.
            freezes = min(each.pause_s for each in recent) > _PAUSE_S_MAX
        if freezes or thaws:
            gc.freeze()
            recent = [_Collection(0, sys.getallocatedblocks())]
            frozen_connections = max(frozen_connections, present)
        # The C library keeps what is freed between other blocks. This does not hold the GIL.
        asyncio.get_running_loop().run_in_executor(None, trim_heaps)


def _collect() -> _Collection:
    began_s = time.thread_time()
    gc.collect()
    return _Collection(time.thread_time() - began_s, sys.getallocatedblocks())
