"""A job that came as an AMQP message, with its properties and headers as its publisher set them."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from logd_wire import WireRecord, job_headers

from logd.model.amqp_properties import decode_properties
from logd.model.amqp_values import MalformedError, Typed, decode_table, plain, to_bytes
from logd.model.messages import EXCHANGE
from logd.model.trailers import BCC, PROPERTIES, unpacked
from logd.reports.times import format_time

if TYPE_CHECKING:
    from logd_client import JobInfo

Headers = Sequence[tuple[str, bytes | None]]

#: The node's own notes on a message, which say nothing that its properties and headers do not.
_NOTES: Final = frozenset(
    {PROPERTIES, EXCHANGE, BCC, "amqp-republished", "amqp-priority", job_headers.PRIORITY}
)
#: Where a JSON body names its task: Celery's first protocol, Dramatiq and Taskiq.
_TASK_KEYS: Final = ("task", "actor_name", "task_name")
#: A larger body is not parsed for the name of its task.
_BODY_BYTES_MAX: Final = 64 * 1024
#: The last second of the year 9999. Some clients send milliseconds, which stay a number.
_SECONDS_MAX: Final = 253_402_300_799


@dataclass(frozen=True, slots=True)
class Message:
    """The AMQP parts of a record, in the types of JSON. Timestamps are text in UTC.

    `others` are the record's headers that are no part of the message, such as `logd-ttl`.
    """

    exchange: str
    properties: dict[str, Any]
    headers: dict[str, Any]
    others: Headers


def headers_of_job(job: JobInfo) -> Headers:
    """The headers of its record, with properties that are stored behind the value."""
    if (record := job.record) is None:
        return ()
    return unpacked(WireRecord(0, 0, None, record.value, tuple(record.headers))).headers


def message_of(headers: Headers) -> Message | None:
    """The message of a record with these headers; None if it is none."""
    stored = dict(headers)
    if not (raw := stored.get(PROPERTIES)):
        return None
    try:
        properties = decode_properties(raw)
        table = properties.pop("headers", {})
        if blind := stored.get(BCC):
            table["BCC"] = decode_table(blind)[0].get("")
    except MalformedError:
        return None
    if "timestamp" in properties:
        properties["timestamp"] = _time(properties["timestamp"])
    others = [each for each in headers if each[0] not in _NOTES]
    exchange = _readable(stored.get(EXCHANGE) or b"")
    return Message(exchange, _readable(properties), _readable(table), others)


def _readable(value: Any) -> Any:
    if isinstance(value, dict):
        return {_readable(name): _readable(each) for name, each in value.items()}
    if isinstance(value, list):
        return [_readable(each) for each in value]
    if isinstance(value, Typed) and value.tag == "T":
        return _time(plain(value))
    value = plain(value)
    if isinstance(value, str):
        # AMQP's strings need not be UTF-8.
        return to_bytes(value).decode(errors="backslashreplace")
    # JSON has no NaN and no infinity.
    return repr(value) if isinstance(value, float) and value - value != 0 else value


def _time(seconds: int) -> str | int:
    return format_time(seconds * 1000) if seconds <= _SECONDS_MAX else seconds


def as_bytes(value: object) -> bytes:
    """The value of a property or a header: text as it is, and anything else as JSON."""
    return (value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)).encode()


def readable_headers(headers: Headers) -> Headers:
    """A record's headers for people: those of a message follow its exchange and its properties."""
    if (message := message_of(headers)) is None:
        return headers
    exchange = {"exchange": message.exchange} if message.exchange else {}
    parts = [*exchange.items(), *message.properties.items(), *message.headers.items()]
    return [*((name, as_bytes(value)) for name, value in parts), *message.others]


def task_of(job: JobInfo) -> str:
    """The job's task. That of a message is where its library puts it, or else its `type`."""
    if job.name or job.record is None or (message := message_of(headers_of_job(job))) is None:
        return job.name
    task = message.headers.get("task")
    if not (task and isinstance(task, str)):
        task = _task_in(job.record.value or b"") or message.properties.get("type", "")
    return task.encode(errors="backslashreplace").decode()


def priority_of(job: JobInfo) -> int:
    """The priority that the job was given. A queue stores that of a message as a rank."""
    message = message_of(headers_of_job(job)) if job.record and job.new_priority is None else None
    return job.priority if message is None else int(message.properties.get("priority", 0))


def _task_in(body: bytes) -> str:
    if not body.startswith(b"{") or len(body) > _BODY_BYTES_MAX:
        return ""
    try:
        fields = json.loads(body)
    except (ValueError, RecursionError):
        return ""
    names = (fields.get(key) for key in _TASK_KEYS if "kwargs" in fields or "args" in fields)
    return next((each for each in names if isinstance(each, str)), "")
