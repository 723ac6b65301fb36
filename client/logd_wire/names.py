"""The rule for the names of topics, which nodes and outboxes check."""

from __future__ import annotations

import re
from typing import Final

from logd_wire.errors import InvalidTopicNameError
from logd_wire.limits import TOPIC_NAME_CHARACTERS_MAX

_NAME: Final = re.compile(r"[a-zA-Z0-9._-]+", re.ASCII)
#: What consumer groups keep: members, assignments, committed offsets.
GROUP_TOPIC: Final = "__consumer_offsets"
#: Exists while a backup is being restored.
RESTORE_TOPIC: Final = "__restore"
INTERNAL_TOPICS: Final = (GROUP_TOPIC, RESTORE_TOPIC)
_RULE: Final = f"use 1 to {TOPIC_NAME_CHARACTERS_MAX} characters of a-z A-Z 0-9 . _ -"


def check_topic_name(name: str) -> None:
    """Raise InvalidTopicNameError unless a user may name a topic so."""
    if not name:
        raise InvalidTopicNameError("a topic name is empty", hint=_RULE)
    if len(name) > TOPIC_NAME_CHARACTERS_MAX:
        raise InvalidTopicNameError(
            f"topic name {shown(name)} has {len(name)} characters", hint=_RULE
        )
    if name in {".", ".."} or _NAME.fullmatch(name) is None:
        raise InvalidTopicNameError(f"{shown(name)} cannot name a topic", hint=_RULE)
    if name in INTERNAL_TOPICS:
        raise InvalidTopicNameError(
            f"topic name {shown(name)} is reserved for the system itself", hint="choose another"
        )


def shown(name: str) -> str:
    """Return the name for a message: escaped, and cut when long."""
    return ascii(name if len(name) <= 64 else name[:61] + "...")
