"""Joins the parts in which a restore or a mirror sends a large batch."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from logd_wire.errors import ErrorCode, LogdError

BATCHES_MAX: Final = 2
#: A batch without a new part for this long gives up its place: its sender may be dead.
IDLE_MS: Final = 10_000


class BatchParts:
    """The beginnings of a few batches.

    One batch too many has to wait. If it displaced another, their senders could do so in turns,
    and none would finish.
    """

    def __init__(self) -> None:
        #: The bytes so far, and the time of the last part.
        self._held: dict[Hashable, tuple[bytearray, int]] = {}

    def add(self, batch: Hashable, position: int, part: bytes, now_ms: int, *, more: bool) -> bytes:
        """Return the batch that this part completes; nothing if a part is missing or to come."""
        held, _ = self._held.get(batch, (bytearray(), 0))
        if len(held) < position:
            return b""
        if not more:
            self._held.pop(batch, None)
            held[position:] = part
            return bytes(held)
        if batch not in self._held:
            self._make_room(now_ms)
        # What follows the part stays, because a second sender of the batch may be further on.
        held[position : position + len(part)] = part
        self._held[batch] = held, now_ms
        return b""

    def _make_room(self, now_ms: int) -> None:
        self._held = {key: held for key, held in self._held.items() if now_ms - held[1] < IDLE_MS}
        if len(self._held) >= BATCHES_MAX:
            raise LogdError(
                f"this node is receiving {BATCHES_MAX} other large batches",
                hint="try again",
                code=ErrorCode.OVERLOADED,
                retriable=True,
            )
