"""When Python's collector of cycles runs in a node's own process."""

from __future__ import annotations

import asyncio
import gc
import sys
import time
from itertools import count
from typing import Final

#: The collector looks at new objects once there are so many.
_YOUNG_OBJECTS_MAX: Final = 10_000
#: It then looks at the survivors of so many such collections at once, for up to a microsecond each.
_YOUNG_COLLECTIONS_MAX: Final = 3
#: A full collection follows at most once for every ten million new objects.
_MIDDLE_COLLECTIONS_MAX: Final = 220
_INTERVAL_S: Final = 60.0
#: A full collection stops the node, for a time that grows with the objects that are not frozen.
_NEW_BLOCKS_MAX: Final = 350_000
_PAUSE_S_MAX: Final = 0.15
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


async def collect_regularly(
    interval_s: float = _INTERVAL_S, new_blocks_max: int = _NEW_BLOCKS_MAX
) -> None:
    """Free closed connections and deleted logs, which are cycles, until cancelled.

    The thresholds count objects, so under a light load they bring a full collection only after many
    hours. A pause for many objects could delay heartbeats. So whenever the node has grown by that
    many, they are frozen, and the collections go on with those that come later.
    """
    blocks_max, thaw_turn = sys.getallocatedblocks() + new_blocks_max, None
    for turn in count():
        await asyncio.sleep(interval_s)
        # The number of blocks does not show new objects that have replaced frozen ones.
        if sys.getallocatedblocks() <= blocks_max and _timed_collection_s() <= _PAUSE_S_MAX:
            continue
        if thaw_turn is None:
            thaw_turn = turn + _THAW_TURNS
        elif turn >= thaw_turn:
            # A node that keeps growing may do so by frozen objects that have become garbage.
            thaw_turn = turn + _THAW_TURNS
            gc.unfreeze()
            gc.collect()
        gc.freeze()
        blocks_max = sys.getallocatedblocks() + new_blocks_max


def _timed_collection_s() -> float:
    began_s = time.thread_time()
    gc.collect()
    return time.thread_time() - began_s
