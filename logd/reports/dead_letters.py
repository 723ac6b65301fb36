"""What the headers of a dead letter say about its record, and the finding for a topic.

`on_error.dead_letter` writes one kind of these headers, and a share group the other.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from logd_wire.words import counted

from logd.model.share_letters import DEAD_LETTER_HEADER, is_bare_letter
from logd.reports.attention import WARNING, Finding
from logd.reports.commands import command_on

if TYPE_CHECKING:
    from logd_client import Record
    from logd_wire import Headers

HEADER_PREFIX: Final = "logd-dlq-"
HEADER_PREFIXES: Final = (HEADER_PREFIX, DEAD_LETTER_HEADER)
_TOPIC_HEADERS: Final = {f"{prefix}topic": prefix for prefix in HEADER_PREFIXES}
_CHARACTERS_MAX: Final = 300


class DeadLetter(NamedTuple):
    """Where a record has failed, and why. A very large record may lack all but its `topic`."""

    topic: str
    partition: int | None
    cause: str
    #: Otherwise it only names its record, and there is nothing to send back.
    is_copy: bool = True


def dead_letter_of(record: Record[Any, Any]) -> DeadLetter | None:
    """None for any other record, and for a dead letter that is back in its own topic."""
    # A record that has failed in both ways has both kinds, and the later one counts.
    kinds = [_TOPIC_HEADERS[name] for name, _ in record.headers if name in _TOPIC_HEADERS]
    prefix = kinds[-1] if kinds else HEADER_PREFIX
    fields = {
        name.removeprefix(prefix): value.decode(errors="replace")[:_CHARACTERS_MAX]
        for name, value in record.headers
        if value and name.startswith(prefix)
    }
    if fields.get("topic", record.topic) == record.topic:
        return None
    number, kind = fields.get("partition", ""), fields.get("exception", "").rpartition(".")[2]
    reason = fields.get("reason" if prefix == HEADER_PREFIX else "message", "")
    cause = ": ".join(filter(None, [kind, " ".join(reason.split())]))
    is_bare = is_bare_letter(record.key, record.value, record.headers)
    partition = int(number) if number.isdecimal() else None
    return DeadLetter(fields["topic"], partition, cause or "unknown", is_copy=not is_bare)


def way_back(letter: DeadLetter, headers: Headers, partitions: int) -> tuple[Headers, int | None]:
    """The headers and the partition with which a letter returns to its topic, if that has so many
    `partitions`. It keeps its key and value, and gets the present time."""
    own = tuple(each for each in headers if not each[0].startswith(HEADER_PREFIXES))
    return own, letter.partition if letter.partition in range(partitions) else None


def unread_finding(topic: str, count: int, example: DeadLetter) -> Finding:
    return Finding(
        "dead_letters",
        WARNING,
        f"Topic {topic} has {counted(count, 'dead letter')}",
        f"No group has read them. One from {example.topic} failed with {example.cause}",
        "Remove the cause, and send them back on the topic's page. This prints them",
        command_on(("consume",), topic, "-e", "-J"),
        "topic",
        topic,
    )
