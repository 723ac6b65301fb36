"""Records from lines of JSON in kcat's envelope, for `logd produce -J`."""

from __future__ import annotations

import base64
import json
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from logd_wire import Headers

#: What `consume -J` and kcat write.
_ENVELOPE_FIELDS = frozenset(
    {"topic", "partition", "offset", "tstype", "ts", "broker"}
    | {name + form for name in ("headers", "key", "payload") for form in ("", "_base64")}
)


def read_envelope(
    line: bytes,
    on_unknown: Callable[[str], None],
    *,
    json_key: bool = False,
    json_value: bool = False,
) -> tuple[bytes | None, bytes | None, Headers, Any]:
    """Value, key, headers and timestamp of a line that `consume -J` made. Raises ValueError.

    `on_unknown` is called with the name of each field that envelopes do not have. With
    `json_key` or `json_value` that part is any JSON value, as `consume --decode -J` prints it.
    """
    try:
        document = json.loads(line)
    except (ValueError, RecursionError) as error:
        why = str(error)
        if line.strip() in (b"{", b"["):
            why = "-J takes one object a line, as jq -c writes them"
        elif isinstance(error, json.JSONDecodeError):
            why = f"{error.msg}, column {error.colno}"
        raise ValueError(f"{line[:40]!r} is not JSON: {why}") from None
    if not isinstance(document, dict) or "payload" not in document:
        split = "split an array with jq -c '.[]', or " if isinstance(document, list) else ""
        raise ValueError(
            "it is no JSON object with a payload, as consume -J prints them; "
            f"{split}leave -J out to send each line as it is"
        )
    if json_key:
        _as_text(document, "key", "key")
    if json_value:
        _as_text(document, "payload", "value")
    if not _ENVELOPE_FIELDS.issuperset(document):
        for name in sorted(document.keys() - _ENVELOPE_FIELDS):
            on_unknown(name)
    exact = document.get("headers_base64")
    items = document.get("headers", []) if exact is None else exact
    if not isinstance(items, list) or len(items) % 2:
        raise ValueError("headers are no list of names and values")
    key, value = _bytes_in(document, "key"), _bytes_in(document, "payload")
    headers = [
        (str(items[at]), _bytes_of(items[at + 1], is_base64=exact is not None))
        for at in range(0, len(items), 2)
    ]
    return value, key, tuple(headers), document.get("ts")


def _as_text(document: dict[str, Any], name: str, part: str) -> None:
    # With the id of a schema, null is a value of that schema rather than a tombstone.
    has_schema = document.pop(f"{part}_schema_id", None) is not None
    if has_schema or document.get(name) is not None:
        document[name] = json.dumps(document.get(name))


def _bytes_in(document: dict[str, Any], name: str) -> bytes | None:
    exact = document.get(f"{name}_base64")
    value = document.get(name) if exact is None else exact
    return _bytes_of(value, is_base64=exact is not None)


def _bytes_of(value: Any, *, is_base64: bool) -> bytes | None:
    if value is None:
        return None
    if not isinstance(value, str):
        raise ValueError(f"{str(value)[:40]!r} is no text: write JSON in a payload as a text")
    return base64.b64decode(value, validate=True) if is_base64 else value.encode()
