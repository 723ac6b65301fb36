"""When Python's collector of cycles runs in a node's own process."""

from __future__ import annotations

import asyncio
import gc
import sys
import time
from itertools import count
from typing import Final, NamedTuple

#: The collector looks at new objects once there are so many.
_YOUNG_OBJECTS_MAX: Final = 10_000
#: It then looks at the survivors of so many such collections at once, for up to a microsecond each.
_YOUNG_COLLECTIONS_MAX: Final = 3
#: A full collection follows at most once for every ten million new objects.
_MIDDLE_COLLECTIONS_MAX: Final = 220
_INTERVAL_S: Final = 60.0
#: A full collection stops the node, for a time that grows with the objects that are not frozen.
_PAUSE_S_MAX: Final = 0.2
#: So many blocks of the costliest kind take that time. Most take a third of it.
_NEW_BLOCKS_MAX: Final = 350_000
#: Frozen objects are looked at once in so many intervals at most, which is ten hours.
_THAW_TURNS: Final = 600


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

    def expected_pause_s(self, new_blocks_max: int) -> float:
        """What a collection would take with the blocks that have come since."""
        gained = sys.getallocatedblocks() - self.blocks
        return self.pause_s + _PAUSE_S_MAX * gained / new_blocks_max


async def collect_regularly(
    interval_s: float = _INTERVAL_S, new_blocks_max: int = _NEW_BLOCKS_MAX
) -> None:
    """Free closed connections and deleted logs, which are cycles, until cancelled.

    The thresholds count objects, so under a light load they bring a full collection only after many
    hours. A long pause could delay heartbeats. So if one is expected, the node's objects are frozen
    instead, and the collections go on with those that come later.
    """
    recent, thaw_turn = [_Collection(0, sys.getallocatedblocks())], None
    for turn in count():
        await asyncio.sleep(interval_s)
        # A busy machine can slow one collection, and freezing would keep garbage for hours.
        if min(each.expected_pause_s(new_blocks_max) for each in recent) <= _PAUSE_S_MAX:
            recent = [recent[-1], _collect()]
            continue
        if thaw_turn is None:
            thaw_turn = turn + _THAW_TURNS
        elif turn >= thaw_turn:
            # A node that keeps growing may do so by frozen objects that have become garbage.
            thaw_turn = turn + _THAW_TURNS
            gc.unfreeze()
            gc.collect()
        gc.freeze()
        recent = [_Collection(0, sys.getallocatedblocks())]


def _collect() -> _Collection:
    began_s = time.thread_time()
    gc.collect()
    return _Collection(time.thread_time() - began_s, sys.getallocatedblocks())
