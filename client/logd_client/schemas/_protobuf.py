"""The codec of Protobuf. The message's position in its file stands before the payload."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from importlib import import_module
from typing import Any, Final

from google.protobuf import descriptor_pool, message_factory
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message import DecodeError, Message
from google.protobuf.unknown_fields import UnknownFieldSet

from logd_client.schemas._json_values import JsonView
from logd_client.schemas._protobuf_json import fill, view_of
from logd_client.schemas.codec import DEPTH_MAX, HEADER_BYTES, Codec, read_long
from logd_client.schemas.values import Schema

#: Every registry knows these files, so schemas import them without a reference.
BUILT_IN: Final = ("google/protobuf/", "google/type/", "confluent/")
_IMPORTABLE: Final = re.compile(r"google/(protobuf|type)/\w+\.proto")
#: The messages of Confluent's files, which no library of the extra has: name, and fields from 1 on.
_CONFLUENT: Final = {
    "confluent/type/decimal.proto": (
        "Decimal",
        {"value": "TYPE_BYTES", "precision": "TYPE_UINT32", "scale": "TYPE_INT32"},
    ),
    "confluent/type/variant.proto": ("Variant", {"metadata": "TYPE_BYTES", "value": "TYPE_BYTES"}),
}
#: JSON has the default of every field, so two bytes can stand for thousands of values. A payload
#: may stand for this many, and `_VALUES_PER_BYTE` more for each of its bytes.
_VALUES_MAX: Final = 1_000_000
_VALUES_PER_BYTE: Final = 8
#: No message begins with a lower byte: that would be a tag of field 0.
_TAG_MIN: Final = 8


class FormatCodec(Codec):
    def __init__(self, id: int, schema: Schema, imports: Mapping[str, Schema]) -> None:
        super().__init__(id, schema)
        self._pool = descriptor_pool.DescriptorPool()
        self._added: set[str] = set()
        self._fields_max = 0
        for name, each in imports.items():
            self._add(name, base64.b64decode(each.text, validate=True))
        self._file = self._add(f"schema-{id}", base64.b64decode(schema.text, validate=True))
        self._classes: dict[tuple[int, ...], type[Message]] = {}

    def _add(self, name: str, serialized: bytes) -> FileDescriptorProto:
        file = FileDescriptorProto.FromString(serialized)
        file.name = name
        for needed in list(file.dependency):
            if needed in self._added:
                continue
            if (built_in := _built_in(needed)) is not None:
                self._add(needed, built_in)
            else:
                # The pool does without a file that only defines options, and names a missing type.
                self._add(needed, b"")
        if name not in self._added:
            self._pool.Add(file)
            self._added.add(name)
            self._fields_max = max(self._fields_max, _most_fields(file.message_type))
        return file

    def _class(self, indexes: tuple[int, ...]) -> type[Message]:
        if (found := self._classes.get(indexes)) is None:
            names, messages = [self._file.package], self._file.message_type
            for index in indexes:
                if not 0 <= index < len(messages):
                    raise ValueError(f"it has no message at the indexes {list(indexes)}")
                names.append(messages[index].name)
                messages = messages[index].nested_type
            descriptor = self._pool.FindMessageTypeByName(".".join(names).lstrip("."))
            found = self._classes[indexes] = message_factory.GetMessageClass(descriptor)
        return found

    def _locate(self, data: bytes) -> tuple[type[Message], int]:
        """The message that was written, and where it begins."""
        try:
            indexes, at = read_indexes(data)
            return self._class(indexes), at
        except (ValueError, EOFError):
            # @kafkajs/confluent-schema-registry writes the file's first message without indexes.
            if len(data) == HEADER_BYTES or data[HEADER_BYTES] >= _TAG_MIN:
                first = self._class((0,))
                with suppress(DecodeError):
                    if not len(UnknownFieldSet(first.FromString(data[HEADER_BYTES:]))):
                        return first, HEADER_BYTES
            raise

    def _decode(self, data: bytes) -> Any:
        kind, at = self._locate(data)
        return kind.FromString(data[at:])

    def decode_into(self, data: bytes, kind: type[Message]) -> Message:
        """The payload as a generated class, which must be the message that was written."""
        try:
            found, at = self._locate(data)
            written, wanted = found.DESCRIPTOR.full_name, kind.DESCRIPTOR.full_name
            if written != wanted:
                raise ValueError(f"they hold a {written}, not a {wanted}")
            return kind.FromString(data[at:])
        except Exception as problem:
            raise self._damaged(problem) from problem

    def _decode_json(self, data: bytes) -> Any:
        return self._view(data).value

    def _view(self, data: bytes) -> JsonView:
        message, allowed = self._decode(data), _VALUES_MAX + _VALUES_PER_BYTE * len(data)
        # A message takes two bytes at least, so most payloads need no count.
        if len(data) // 2 * self._fields_max > allowed and self._fields_in(message, 0) > allowed:
            raise ValueError(f"{len(data)} bytes stand for too many values")
        return view_of(message, self._pool)

    def _fields_in(self, message: Any, depth: int) -> int:
        """The declared fields of a message and of every message in it."""
        if depth > DEPTH_MAX:
            raise RecursionError
        inner: list[Any] = []
        if message.DESCRIPTOR.full_name == "google.protobuf.Any" and message.type_url:
            with suppress(KeyError, DecodeError):
                packed = self._pool.FindMessageTypeByName(message.type_url.rpartition("/")[2])
                inner.append(message_factory.GetMessageClass(packed).FromString(message.value))
        for field, value in message.ListFields():
            if isinstance(value, Message):
                inner.append(value)
            elif field.message_type is not None:
                items = value.values() if isinstance(value, Mapping) else value
                inner += [each for each in items if isinstance(each, Message)]
        own = len(message.DESCRIPTOR.fields)
        return own + sum(self._fields_in(each, depth + 1) for each in inner)

    def _encode(self, value: Any, message: str | None) -> bytes:
        if isinstance(value, Message):
            indexes = indexes_of(self._file, value.DESCRIPTOR.full_name)
            return write_indexes(indexes) + value.SerializeToString()
        is_json = isinstance(value, JsonView)
        fields, own = (value.value, value.message) if is_json else (value, None)
        if not isinstance(fields, dict):
            raise TypeError(f"a message is an object, not {type(fields).__name__}")
        indexes = self._chosen(own, message)
        filled = self._class(indexes)()
        fill(filled, fields, self._pool, is_json=is_json)
        return write_indexes(indexes) + filled.SerializeToString()

    def _chosen(self, own: str | None, asked: str | None) -> tuple[int, ...]:
        """The message for a value that was read as `own`, when the caller asks for `asked`."""
        default = (0,) if asked is None else indexes_of(self._file, asked)
        if own is None:
            return default
        try:
            indexes = indexes_of(self._file, own)
        except ValueError:
            # A record of another file is converted only if its target is beyond doubt.
            if asked is None and len(self._file.message_type) > 1:
                raise
            return default
        if asked is not None and indexes != default:
            raise ValueError(f"it is a {own}, not a {asked}")
        return indexes


def _most_fields(messages: Iterable[Any]) -> int:
    return max((max(len(m.field), _most_fields(m.nested_type)) for m in messages), default=0)


def _built_in(name: str) -> bytes | None:
    if name in _CONFLUENT:
        file = FileDescriptorProto(package="confluent.type", syntax="proto3")
        message, fields = _CONFLUENT[name]
        added = file.message_type.add(name=message)
        for number, (field, kind) in enumerate(fields.items(), 1):
            added.field.add(name=field, number=number, type=kind, label="LABEL_OPTIONAL")
        return file.SerializeToString()
    if _IMPORTABLE.fullmatch(name):
        with suppress(ImportError):
            import_module(name.removesuffix(".proto").replace("/", ".") + "_pb2")
    if name.startswith(BUILT_IN):
        with suppress(KeyError):
            return bytes(descriptor_pool.Default().FindFileByName(name).serialized_pb)
    return None


def indexes_of(file: FileDescriptorProto, message: str) -> tuple[int, ...]:
    """Where a message stands in its file. The name may lack the package."""
    indexes, messages = [], file.message_type
    for part in message.removeprefix(f"{file.package}.").split("."):
        names = [each.name for each in messages]
        if part not in names:
            raise ValueError(f"it has no message {message}, but {', '.join(names) or 'none'}")
        indexes.append(names.index(part))
        messages = messages[indexes[-1]].nested_type
    return tuple(indexes)


def read_indexes(data: bytes) -> tuple[tuple[int, ...], int]:
    """A count and that many indexes, as zigzag varints. The count 0 means the first message."""
    count, at = read_long(data, HEADER_BYTES)
    if not 0 <= count <= DEPTH_MAX:
        raise ValueError(f"they declare {count} message indexes")
    indexes = []
    for _ in range(count):
        index, at = read_long(data, at)
        indexes.append(index)
    return tuple(indexes) or (0,), at


def write_indexes(indexes: tuple[int, ...]) -> bytes:
    if indexes == (0,):
        return b"\0"
    written = bytearray()
    for number in (len(indexes), *indexes):
        rest = number << 1
        while rest > 0x7F:
            written.append(rest & 0x7F | 0x80)
            rest >>= 7
        written.append(rest)
    return bytes(written)
