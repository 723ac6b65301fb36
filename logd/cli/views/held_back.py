"""The note of a reader that has stopped at an open transaction."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from logd_wire.words import counted

if TYPE_CHECKING:
    from logd_client import TopicPartition

    from logd.cli.options import Invocation


def name_held_back(
    invocation: Invocation,
    watermarks: Mapping[TopicPartition, int],
    ends: Mapping[TopicPartition, int | None],
) -> None:
    """Only an open transaction keeps an end below a high watermark that was read before it."""
    held = [
        each for each, end in sorted(ends.items()) if end is not None and end < watermarks[each]
    ]
    if held:
        first = held[0]
        others = f" and in {counted(len(held) - 1, 'other partition')}" if held[1:] else ""
        invocation.say(
            f"stopped at an open transaction in {first.topic}[{first.partition}] at offset "
            f"{ends[first]}{others} (see `logd transaction list --open`)"
        )
