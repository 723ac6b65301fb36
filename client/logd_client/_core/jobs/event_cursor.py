"""Where a reader of a queue's events begins, and its place in all partitions as a text.

    5f3a9c01_17.5.0_0     the first bytes of the queue's id, then one place for each partition

A place is the numbers of a leader's cursor. One number alone is a time, and 0 the oldest event.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import datetime
from typing import Final, NamedTuple

from logd_wire.epoch import epoch_ms
from logd_wire.errors import ConfigError

EventPosition = tuple[int, ...]
OLDEST: Final[EventPosition] = (0,)
NOW: Final[EventPosition] = (-1,)

_NUMBER: Final = "[0-9]{1,18}"
_CURSOR: Final = rf"[0-9a-f]{{8}}(?:_{_NUMBER}(?:(?:\.{_NUMBER}){{2,3}})?)+"


class Start(NamedTuple):
    """What `since` means: the places of the first partitions, and that of all others."""

    rest: EventPosition
    places: tuple[EventPosition, ...] = ()
    #: Of the queue that the places are in.
    tag: str = ""


def start_of(since: object) -> Start:
    """Raises ConfigError."""
    if isinstance(since, datetime):
        return Start((max(epoch_ms(since), 0),))
    if since in (None, "now", "start"):
        return Start(OLDEST if since == "start" else NOW)
    if not isinstance(since, str) or not is_cursor(since):
        raise ConfigError(
            f"since is {since!r:.80}",
            hint='give "start", "now", a datetime, or the whole cursor of an event',
        )
    tag, *places = since.split("_")
    return Start(OLDEST, tuple(tuple(map(int, each.split("."))) for each in places), tag)


def is_cursor(text: str) -> bool:
    return re.fullmatch(_CURSOR, text) is not None


def tag_of(topic_id: bytes) -> str:
    return topic_id[:4].hex()


def place_text(place: Iterable[int]) -> str:
    return ".".join(map(str, place))


def cursor_text(tag: str, place_texts: Iterable[str]) -> str:
    return f"{tag}_{'_'.join(place_texts)}"
