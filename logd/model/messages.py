"""An AMQP message as a record of a queue, and as a dead letter.

The value is the body and the key is the routing key. Headers hold the exchange, unless it is the
default one, and the properties as they were sent. `trailers` has the form for large properties.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import takewhile
from typing import Any, Final, NamedTuple

from logd_wire import job_headers
from logd_wire.errors import InvalidRequestError, RecordTooLargeError
from logd_wire.limits import HEADER_BYTES_MAX, KIB, RECORD_BYTES_MAX
from logd_wire.records import Headers, RecordView, WireRecord

from logd.model.amqp_properties import (
    USUAL,
    Handling,
    check_properties,
    decode_properties,
    encode_properties,
    handling_of,
    routing_keys,
    take_delay,
    without_bcc,
)
from logd.model.amqp_values import (
    SHORT_BYTES_MAX,
    MalformedError,
    Table,
    Typed,
    decode_table,
    encode_table,
    plain,
    to_bytes,
    to_text,
)
from logd.model.delay_queues import delayed_exchange_of
from logd.model.queue_config import QUORUM, QUORUM_PRIORITY_MAX
from logd.model.routing import DelayedRoute, route
from logd.model.topology import QueueRef, Topology
from logd.model.trailers import (
    BCC,
    PROPERTIES,
    TRAILER_BYTES_MAX,
    TRAILER_BYTES_MIN,
    packed,
    unpacked,
)
from logd.model.vhosts import beside

EXCHANGE: Final = "amqp-exchange"
#: Of a published message: what the largest frame holds.
PROPERTIES_BYTES_MAX: Final = 128 * KIB
#: Marks properties whose history of deaths comes from a client. The first death replaces that.
REPUBLISHED: Final = "amqp-republished"
_HISTORY: Final = (
    "x-death",
    "x-first-death-reason",
    "x-first-death-queue",
    "x-first-death-exchange",
)
QUORUM_PRIORITY: Final = "amqp-priority"
_PRIORITY_BYTES: Final = len(job_headers.PRIORITY) + 3
#: They apply to one queue, and do not follow a dead letter.
_OPTIONS: Final = frozenset(
    {job_headers.TTL, job_headers.PRIORITY, QUORUM_PRIORITY, job_headers.DELAY, job_headers.ID}
)
_AUTOMATIC: Final = ("expired", "maxlen", "delivery_limit")
#: More than the key and all headers take, without properties and BCC.
_ENVELOPE_BYTES: Final = 1_024
_PERSISTENT: Final = 2


class Message(NamedTuple):
    """The parts of a message as they are on the wire."""

    exchange: bytes
    routing_key: bytes
    properties: bytes
    body: bytes


def to_record(message: Message, handling: Handling, at_ms: int) -> WireRecord:
    """Return the record, to be passed through `ranked`; raises RecordTooLargeError."""
    record = _unchecked_record(message, handling, at_ms)
    size, body_size = len(message.properties), len(message.body)
    if size + body_size < TRAILER_BYTES_MIN and not handling.bcc:
        return record
    # The node may have filled in the address of direct reply-to.
    if size <= PROPERTIES_BYTES_MAX + SHORT_BYTES_MAX and (stored := storable(record)):
        return stored
    raise RecordTooLargeError(
        f"message size {body_size} with {size} bytes of properties is too large",
        hint=f"the limits are {RECORD_BYTES_MAX} bytes in all, and {PROPERTIES_BYTES_MAX} for "
        "properties",
    )


def _unchecked_record(message: Message, handling: Handling, at_ms: int) -> WireRecord:
    exchange, key, properties, body = message
    headers: Headers = ((EXCHANGE, exchange),) if exchange else ()
    if handling is not USUAL:
        if handling.is_republished:
            headers += ((REPUBLISHED, b""),)
        if handling.ttl_ms >= 0:
            headers += ((job_headers.TTL, b"%d" % handling.ttl_ms),)
        if handling.bcc is not None:
            properties = without_bcc(properties)
            headers += ((BCC, encode_table({"": list(handling.bcc)})),)
    return WireRecord(0, at_ms, key, body, ((PROPERTIES, properties), *headers))


def ranked(record: WireRecord, priority: int, queue: QueueRef) -> WireRecord:
    """Return the record for this queue.

    Rank 0 needs no header. It is the highest priority, but the lowest of a quorum queue.
    """
    config = queue.config
    if (rank := config.max_priority - priority) > 0:
        header = (job_headers.PRIORITY, b"%d" % rank)
    elif priority and config.type == QUORUM and config.max_priority < 0:
        header = (QUORUM_PRIORITY, b"%d" % min(priority, QUORUM_PRIORITY_MAX))
    else:
        return record
    return WireRecord(*record[:4], (*record.headers, header))


def delayed(record: WireRecord) -> WireRecord:
    """Return a result of `to_record` as it is for a delay queue; the same one without a delay.

    Raises InvalidRequestError and RecordTooLargeError.
    """
    whole = unpacked(record)
    (_, properties), *others = whole.headers
    delay_ms, properties = take_delay(properties or b"")
    if not delay_ms:
        return record
    others = [each for each in others if each[0] != job_headers.TTL]
    headers = ((PROPERTIES, properties), *others, (job_headers.DELAY, b"%d" % delay_ms))
    if (made := storable(whole._replace(headers=headers))) is None:
        raise RecordTooLargeError(
            f"message size {len(whole.value or b'')} with {len(properties)} bytes of properties "
            "leaves no room for a delay",
            hint="send 50 bytes less",
        )
    return made


def storable(record: WireRecord) -> WireRecord | None:
    """The record, with a trailer if it needs one; None if it is too large even so."""
    return record if _fits(record) or _fits(record := packed(record)) else None


def _fits(record: WireRecord) -> bool:
    size = _PRIORITY_BYTES + sum(len(name) + len(value or b"") for name, value in record.headers)
    rest = len(record.key or b"") + len(record.value or b"")
    return size <= HEADER_BYTES_MAX and size + rest <= RECORD_BYTES_MAX


def to_message(record: RecordView, queue_name: str) -> Message:
    """Return a valid message for any record.

    A record of another producer comes from the default exchange, with its headers as strings.
    """
    whole = unpacked(record)
    headers, key = dict(whole.headers), record.key or b""
    properties, exchange = headers.get(PROPERTIES), headers.get(EXCHANGE) or b""
    is_short = len(key) <= SHORT_BYTES_MAX and len(exchange) <= SHORT_BYTES_MAX
    if properties and is_short and len(properties) <= TRAILER_BYTES_MAX:
        try:
            check_properties(properties)
        except MalformedError:
            pass
        else:
            return Message(exchange, key, properties, whole.value or b"")
    values = {
        "headers": dict(_fields(record.headers)),
        "delivery_mode": _PERSISTENT,
        "timestamp": max(record.timestamp, 0) // 1000,
    }
    return Message(b"", to_bytes(queue_name), encode_properties(values), record.value or b"")


def _fields(headers: Headers) -> Iterator[tuple[str, str | bytes | None]]:
    """The headers that fit a table. Kafka's clients may write more."""
    room = HEADER_BYTES_MAX + _ENVELOPE_BYTES
    for name, value in headers:
        name_size = len(to_bytes(name))
        size = name_size + len(value or b"") + 6
        if name_size <= SHORT_BYTES_MAX and size <= room:
            room -= size
            try:
                yield name, None if value is None else value.decode()
            except UnicodeDecodeError:
                yield name, value


# --- dead letters --------------------------------------------------------------------------------


def dead_letter_targets(
    topology: Topology,
    source: QueueRef,
    record: RecordView,
    reason: str,
    *,
    spares_jobs: bool = False,
) -> list[QueueRef]:
    """Return the queues that get the dead letter, without those that close a cycle.

    Raises NoDelayQueueError.
    """
    if source.config.dead_letter_exchange is None:
        return []
    letter = _letter(source, record, reason, 0)
    queues = letter.route(topology, spares_jobs)
    if isinstance(queues, DelayedRoute) and letter.delayed() is not None:
        queues = queues.with_delay(topology)
    if reason not in _AUTOMATIC or isinstance(letter, _DueLetter):
        return list(queues)
    if letter.with_history is None:
        # Without its history, a cycle would never be noticed.
        return [queue for queue in queues if queue.config.dead_letter_exchange is None]
    visited = letter.visited()
    return [queue for queue in queues if queue.plain_name not in visited]


def ends_cycle(topology: Topology, source: QueueRef, record: RecordView, reason: str) -> bool:
    """Whether the dead letter has routes, and each of them closes a cycle."""
    letter = _Letter(source, record, reason, 0)
    names = {queue.plain_name for queue in letter.route(topology)}
    return bool(names) and names.issubset(letter.visited())


def dead_letter(
    source: QueueRef,
    target: QueueRef,
    record: RecordView,
    reason: str,
    at_ms: int,
    *,
    topology: Topology | None = None,
) -> WireRecord:
    """Return the record for the target. One with no room for `x-death` moves as it is.

    `topology` tells whether the target lies behind a delayed exchange.
    """
    letter = _letter(source, record, reason, at_ms)
    if (made := letter.with_history) is not None:
        queues = letter.route(topology) if topology and "x-delay" in letter.headers else ()
        if isinstance(queues, DelayedRoute) and target not in queues.direct:
            made = letter.delayed() or made
        return ranked(made, letter.priority, target)
    headers = tuple(each for each in record.headers if each[0] not in _OPTIONS)
    return WireRecord(0, at_ms, record.key, record.value, headers)


def _letter(source: QueueRef, record: RecordView, reason: str, at_ms: int) -> _Letter | _DueLetter:
    if exchange := delayed_exchange_of(source):
        return _DueLetter(source, record, exchange, at_ms)
    return _Letter(source, record, reason, at_ms)


class _Routable:
    """A message on its way from a queue to that queue's dead letter exchange."""

    key: str
    more_keys: tuple[str, ...]
    priority: int
    headers: Table
    #: The record for its targets; None if that would be too large.
    with_history: WireRecord | None
    _exchange: str
    _properties: bytes

    def route(self, topology: Topology, spares_jobs: bool = False) -> tuple[QueueRef, ...]:
        keys = self.more_keys
        return route(
            topology, self._exchange, self.key, self._properties, keys, spares_jobs=spares_jobs
        )

    def delayed(self) -> WireRecord | None:
        """The record for a delay queue; None unless it has a delay that can be kept."""
        if self.with_history is not None and "x-delay" in self.headers:
            with suppress(InvalidRequestError, RecordTooLargeError):
                if (made := delayed(self.with_history)) is not self.with_history:
                    return made
        return None


class _DueLetter(_Routable):
    """A message that leaves a delay queue as it was published. Its TTL begins."""

    def __init__(self, source: QueueRef, record: RecordView, exchange: str, at_ms: int) -> None:
        message, whole = to_message(record, source.plain_name), unpacked(record)
        self._exchange, self._properties = exchange, message.properties
        self.headers = decode_properties(message.properties).get("headers", {})
        self.key = to_text(message.routing_key)
        self.more_keys = routing_keys(self.headers.get("CC")) + _blind_keys(whole)
        self.priority, self.with_history = 0, None
        headers = tuple(each for each in whole.headers if each[0] not in _OPTIONS)
        with suppress(InvalidRequestError):
            handling = handling_of(message.properties)
            self.priority = handling.priority
            if handling.ttl_ms >= 0:
                headers += ((job_headers.TTL, b"%d" % handling.ttl_ms),)
        if headers and headers[0][0] == PROPERTIES:
            self.with_history = storable(WireRecord(0, at_ms, whole.key, whole.value, headers))


class _Letter(_Routable):
    """A message after one more death."""

    def __init__(self, source: QueueRef, record: RecordView, reason: str, at_ms: int) -> None:
        message = to_message(record, source.plain_name)
        values = decode_properties(message.properties)
        self.priority = values.get("priority", 0)
        self.headers = values.setdefault("headers", {})
        record = unpacked(record)
        stored = dict(record.headers)
        if REPUBLISHED in stored or stored.get(PROPERTIES) != message.properties:
            for name in _HISTORY:
                self.headers.pop(name, None)
        self.key = to_text(message.routing_key)
        cc, bcc = routing_keys(self.headers.get("CC")), _blind_keys(record)
        death = {
            "count": 1,
            "reason": reason if reason in _AUTOMATIC else "rejected",
            "queue": source.plain_name,
            "time": Typed.of("T", max(at_ms, 0) // 1000),
            "exchange": to_text(message.exchange),
            "routing-keys": [self.key, *cc],
        }
        if "expiration" in values:
            death["original-expiration"] = values.pop("expiration")
        _add_death(self.headers, death)
        if source.config.dead_letter_routing_key is not None:
            self.key, cc, bcc = source.config.dead_letter_routing_key, (), ()
            self.headers.pop("CC", None)
        self.more_keys = cc + bcc
        properties = encode_properties(values)
        self.with_history = None
        exchange = source.config.dead_letter_exchange or ""
        self._exchange = beside(source.name, exchange)
        with suppress(MalformedError):
            dead = Message(to_bytes(exchange), to_bytes(self.key), properties, message.body)
            made = _unchecked_record(dead, Handling(bcc=bcc or None), at_ms)
            # A worker of the target finds a job's task by this header.
            task = [each for each in record.headers if each[0] == job_headers.NAME][-1:]
            self.with_history = storable(made._replace(headers=(*made.headers, *task)))
        self._properties = message.properties if self.with_history is None else properties

    def visited(self) -> list[str]:
        """The queues in which it has died since its last rejection."""
        deaths = takewhile(lambda it: it.get("reason") != "rejected", self.headers["x-death"])
        return [name for death in deaths if isinstance(name := death.get("queue"), str)]


def _blind_keys(record: RecordView) -> tuple[str, ...]:
    if table := dict(record.headers).get(BCC):
        with suppress(MalformedError):
            return routing_keys(decode_table(table)[0].get(""))
    return ()


def _add_death(headers: Table, death: dict[str, Any]) -> None:
    """`x-death` has one entry for each queue and reason, latest first."""
    for name in ("reason", "queue", "exchange"):
        headers.setdefault(f"x-first-death-{name}", death[name])
        headers[f"x-last-death-{name}"] = death[name]
    before, others = headers.get("x-death"), []
    for each in before if isinstance(before, list) else ():
        if not isinstance(each, dict):
            continue
        if (each.get("queue"), each.get("reason")) == (death["queue"], death["reason"]):
            count = plain(each.get("count"))
            is_count = isinstance(count, int) and 0 <= count < 2**62
            death = {**each, "count": count + 1 if is_count else 2}
        else:
            others.append(each)
    headers["x-death"] = [death, *others]
