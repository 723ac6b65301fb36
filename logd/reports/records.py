"""The document of a record: kcat's envelope."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Mapping
from typing import Any, Final

#: kcat's word for a timestamp that the producer has set.
CREATE_TIME: Final = "create"


def timestamp_type(config: Mapping[str, str]) -> str:
    """kcat's word for the timestamps of a topic. A record does not say which kind it has."""
    return "logappend" if config.get("message.timestamp.type") == "LogAppendTime" else CREATE_TIME


def envelope(record: Any, *, with_value: bool = True) -> dict[str, Any]:
    """topic, partition, offset, tstype, ts, headers (name, value, name, …), key, payload."""
    document: dict[str, Any] = {
        "topic": record.topic,
        "partition": record.partition,
        "offset": record.offset,
        "tstype": CREATE_TIME,
        "ts": record.timestamp_ms,
        "headers": [item for header in record.headers for item in _header(*header)],
    }
    if has_binary_header(record.headers):
        document["headers_base64"] = [
            item for name, value in record.headers for item in (name, base64_of(value))
        ]
    _put_bytes(document, "key", record.key)
    if with_value:
        _put_bytes(document, "payload", record.value)
    else:
        document["payload_bytes"] = -1 if record.value is None else len(record.value)
    return document


def has_binary_header(headers: Iterable[tuple[str, bytes | None]]) -> bool:
    """Whether a value is not UTF-8."""
    return any(text_if_utf8(value) is None for _, value in headers if value is not None)


def readable(value: bytes) -> str:
    """With escapes for what is not UTF-8."""
    return value.decode("utf-8", "backslashreplace")


def _header(name: str, value: bytes | None) -> tuple[str, str | None]:
    return name, None if value is None else readable(value)


def _put_bytes(document: dict[str, Any], name: str, value: bytes | None) -> None:
    document[name] = None if value is None else text_if_utf8(value)
    if value is not None and document[name] is None:
        document[f"{name}_base64"] = base64_of(value)


def text_if_utf8(value: bytes) -> str | None:
    """None: it is not UTF-8."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        return None


def base64_of(value: bytes | None) -> str | None:
    return None if value is None else base64.b64encode(value).decode()
