"""Keys and values from JSON, written with a schema, for `--schema` and `--key-schema`."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable, Hashable
from typing import Any, Final

from logd_client.schemas import Codec, JsonView, SchemaRegistry, is_framed, schema_id
from logd_wire import exact_json
from logd_wire.errors import SerializationError

from logd.cli.exits import UsageProblem
from logd.cli.input.envelopes import EXACT

_parse: Final = json.JSONDecoder(**EXACT).decode


class Encoder:
    """The writer of JSON with one schema. It raises ValueError.

    `part` is what its errors call the JSON: "key" or "value".
    """

    def __init__(self, codec: Codec, part: str, message: str | None) -> None:
        self._codec, self._part, self._message = codec, part, message

    def __call__(self, text: bytes) -> bytes:
        return self.encode(_parsed(text, self._part))

    def encode(self, value: Any, message: str | None = None, *, is_stored: bool = False) -> bytes:
        """The bytes of parsed JSON. The arguments are those of a JsonView."""
        view = JsonView(value, message, is_stored=is_stored)
        try:
            return self._codec.encode(view, message=self._message)
        except SerializationError as error:
            raise ValueError(error.message.replace("the value", f"the {self._part}", 1)) from None


def encoder(
    registry: SchemaRegistry, subject: str, part: str, message: str | None = None
) -> Encoder:
    """The encoder for the subject's latest schema."""
    codec = registry.codec(registry.get(subject).id)
    if message is not None and codec.type != "PROTOBUF":
        raise UsageProblem(f"--message is for Protobuf, and {subject} is of type {codec.type}")
    return Encoder(codec, part, message)


def key_matcher(
    registry: SchemaRegistry, subject: str, text: bytes, message: str | None
) -> tuple[bytes, Callable[[bytes | None], bool]]:
    """The key in the latest version that it fits, and a test for it in any version.

    Values are compared, because producers differ in white space and in the order of a map.
    """
    wanted: dict[int, tuple[Codec, object]] = {}
    latest, problem = b"", ""
    for version in sorted(registry.versions(subject, deleted=True)):
        codec = registry.codec(registry.get(subject, version, deleted=True).id)
        if message is not None and codec.type != "PROTOBUF":
            problem = f"--key-message is for Protobuf, and {subject} is of type {codec.type}"
            continue
        try:
            latest = Encoder(codec, "key", message)(text)
        except ValueError as error:
            problem = str(error)
        else:
            wanted[codec.id] = codec, _comparable(codec, latest)
    if not wanted:
        raise UsageProblem(problem)

    def matches(key: bytes | None) -> bool:
        if key is None or not is_framed(key) or (found := wanted.get(schema_id(key))) is None:
            return False
        try:
            return _comparable(found[0], key) == found[1]
        except SerializationError:
            return False

    return latest, matches


def key_meaning(registry: SchemaRegistry, subject: str) -> Callable[[bytes], Hashable]:
    """What a stored key has in common with its other spellings, in any version."""
    versions = registry.versions(subject, deleted=True)
    ids = (registry.get(subject, version, deleted=True).id for version in versions)
    codecs = {each: registry.codec(each) for each in ids}

    def meaning(key: bytes) -> Hashable:
        if is_framed(key) and (codec := codecs.get(schema_id(key))) is not None:
            with contextlib.suppress(SerializationError):
                return _comparable(codec, key)
        return key

    return meaning


def _comparable(codec: Codec, data: bytes) -> Hashable:
    view = codec.view(data)
    return view.message, view.loss, exact_json.dumps(view.value, sort_keys=True)


def _parsed(text: bytes, part: str) -> object:
    try:
        return _parse(text.decode())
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
