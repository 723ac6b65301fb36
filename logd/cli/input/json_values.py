"""Keys and values from JSON, written with a schema, for `logd produce --schema`."""

from __future__ import annotations

import json
from collections.abc import Callable

from logd_client.schemas import SchemaRegistry
from logd_wire.errors import SerializationError

from logd.cli.exits import UsageProblem


def encoder(
    registry: SchemaRegistry, subject: str, part: str, message: str | None = None
) -> Callable[[bytes], bytes]:
    """A function from JSON to the bytes of the subject's latest schema. It raises ValueError.

    `part` is what its errors call the JSON: "key" or "value".
    """
    codec = registry.codec(registry.get(subject).id)
    if message is not None and codec.type != "PROTOBUF":
        raise UsageProblem(f"--message is for Protobuf, and {subject} is of type {codec.type}")

    def encode(text: bytes) -> bytes:
        try:
            return codec.encode(_parsed(text, part), message=message)
        except SerializationError as error:
            raise ValueError(error.message.replace("the value", f"the {part}", 1)) from None

    return encode


def _parsed(text: bytes, part: str) -> object:
    try:
        return json.loads(text.decode())
    except UnicodeDecodeError:
        why = "it is not UTF-8; save the input as UTF-8"
    except json.JSONDecodeError as error:
        why = f"{error.msg}, column {error.colno}"
        if text.strip() in (b"{", b"["):
            why = "a line holds one whole value, as jq -c writes them"
        elif text[:1].isalpha():
            why = "text needs double quotes"
    except RecursionError:
        why = "it is nested too deeply"
    raise ValueError(f"the {part} {text[:40]!r} is not JSON: {why}")
