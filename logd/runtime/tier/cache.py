"""A node's memory for what it downloads from the tier.

A download reserves its bytes first. A block that nobody has read to its end stays for some seconds,
so that each download serves its reader however many compete. Reading ahead takes only a part of the
memory, and never waits for it.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from typing import Final

from logd.runtime.ports import Clock
from logd.runtime.signal import Signal, wait_until
from logd.storage.tier_objects import BLOCK_BYTES, BlockEntry, BlockView

#: An object's `content_id`, and the position of a block in it.
BlockKey = tuple[int, int]

#: The shares of `tier.cache_bytes`. The rest is for indexes, and the copies that a download makes.
_BLOCKS_SHARE: Final = 5 / 8
_AHEAD_SHARE: Final = 3 / 8
_INDEXES_SHARE: Final = 1 / 32
#: About what the index of a full object takes.
_INDEX_BYTES: Final = 6_000
#: What a block takes besides its bytes.
_OVERHEAD_BYTES: Final = 512
#: How long a block waits for its reader, and a reader counts as going on.
_UNREAD_MS: Final = 3_000
_RETRY_MS: Final = 250
#: In blocks. A reader's window doubles with each block that it finishes.
_WINDOW_MIN: Final = 4
_STREAMS_MAX: Final = 4_096


def cost_of(entry: BlockEntry) -> int:
    """What a block counts for."""
    return entry.size + _OVERHEAD_BYTES


class BlockCache:
    """Blocks and indexes, the least recently used first. `held` includes what is reserved."""

    def __init__(self, cache_bytes: int, clock: Clock) -> None:
        self._clock = clock
        self._bytes_max = int(cache_bytes * _BLOCKS_SHARE)
        self._ahead_bytes_max = int(cache_bytes * _AHEAD_SHARE)
        self._indexes_max = int(cache_bytes * _INDEXES_SHARE) // _INDEX_BYTES
        self.held = 0
        #: Reserved, or unread: no download can take them.
        self._pinned = 0
        self._read: OrderedDict[BlockKey, BlockView] = OrderedDict()
        self._unread: OrderedDict[BlockKey, tuple[BlockView, int]] = OrderedDict()
        self._indexes: OrderedDict[int, tuple[BlockEntry, ...]] = OrderedDict()
        #: By the folder and offset at which a reader will go on: its window, and since when.
        self._streams: OrderedDict[tuple[str, int], tuple[int, int]] = OrderedDict()
        self._turn = asyncio.Lock()
        self._freed = Signal()

    def index(self, content_id: int) -> tuple[BlockEntry, ...] | None:
        if (found := self._indexes.get(content_id)) is not None:
            self._indexes.move_to_end(content_id)
        return found

    def add_index(self, content_id: int, index: tuple[BlockEntry, ...]) -> None:
        self._indexes[content_id] = index
        if len(self._indexes) > self._indexes_max:
            self._indexes.popitem(last=False)

    def get(self, key: BlockKey) -> BlockView | None:
        return self._unread[key][0] if key in self._unread else self._read.get(key)

    def note_read(self, key: BlockKey, *, to_end: bool) -> None:
        if key in self._read:
            self._read.move_to_end(key)
        elif to_end and key in self._unread:
            self._unpin(key)

    def _unpin(self, key: BlockKey) -> None:
        block = self._read[key] = self._unread.pop(key)[0]
        self._pinned -= block.size + _OVERHEAD_BYTES
        self._freed.set()

    def add(self, key: BlockKey, block: BlockView) -> None:
        """Add a block whose reservation has just been released."""
        if self.get(key) is None:
            self._unread[key] = block, self._clock.monotonic_ms()
            self.held += block.size + _OVERHEAD_BYTES
            self._pinned += block.size + _OVERHEAD_BYTES

    def clear(self) -> None:
        """Drop all blocks. Their readers download them again."""
        for key in list(self._unread):
            self._unpin(key)
        while self._read:
            self._drop_oldest()

    def _drop_oldest(self) -> None:
        self.held -= self._read.popitem(last=False)[1].size + _OVERHEAD_BYTES

    async def reserve(self, size: int) -> None:
        """Wait for `size` bytes. More than there are at all are granted when no others are."""
        async with self._turn:
            while not self._take(size, max(self._bytes_max, size)):
                retry_ms = self._clock.monotonic_ms() + _RETRY_MS
                await wait_until(self._freed.next, retry_ms, self._clock)

    def reserve_ahead(self, size: int) -> bool:
        """Take `size` bytes for blocks that nobody waits for yet, if they can be spared."""
        return not self._turn.locked() and self._take(size, self._ahead_bytes_max)

    def release(self, size: int) -> None:
        self.held -= size
        self._pinned -= size
        self._freed.set()

    def _take(self, size: int, pinned_max: int) -> bool:
        stale_ms = self._clock.monotonic_ms() - _UNREAD_MS
        while self._unread and self._unread[key := next(iter(self._unread))][1] <= stale_ms:
            self._unpin(key)
        if self._pinned + size > pinned_max:
            return False
        self.held += size
        self._pinned += size
        while self.held > self._bytes_max and self._read:
            self._drop_oldest()
        return True

    def window_at(self, folder: str, offset: int) -> int:
        """How many blocks to read ahead from a block's first offset; 0: no reader came that way."""
        window, _ = self._streams.get((folder, offset), (0, 0))
        return min(
            window, max(self._ahead_bytes_max // BLOCK_BYTES // (len(self._streams) or 1), 2)
        )

    def note_stream(self, folder: str, entry: BlockEntry) -> None:
        """A reader is at this block, and may go on behind it."""
        streams, now_ms = self._streams, self._clock.monotonic_ms()
        window = self.window_at(folder, entry.base_offset)
        streams.pop((folder, entry.base_offset), None)
        earlier, _ = streams.pop((folder, entry.end_offset), (0, 0))
        while streams and (
            len(streams) >= _STREAMS_MAX or next(iter(streams.values()))[1] <= now_ms - _UNREAD_MS
        ):
            streams.popitem(last=False)
        streams[folder, entry.end_offset] = max(2 * window, earlier, _WINDOW_MIN), now_ms
