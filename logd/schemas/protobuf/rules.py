"""Whether one Protobuf schema reads the data of another. Fields are matched by number."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from google.protobuf.descriptor import Descriptor, FieldDescriptor, FileDescriptor
from google.protobuf.descriptor_pb2 import FieldDescriptorProto

from logd.schemas.protobuf.dialect import ENUM_SCOPE

_KINDS: Final[dict[int, str]] = {
    number: name.removeprefix("TYPE_").lower() for name, number in FieldDescriptorProto.Type.items()
}
#: A type that is encoded like another, and that other.
_ENCODED_LIKE: Final = {
    "int64": "int32",
    "uint32": "int32",
    "uint64": "int32",
    "bool": "int32",
    "enum": "int32",
    "sint64": "sint32",
    "bytes": "string",
    "sfixed32": "fixed32",
    "sfixed64": "fixed64",
}
#: One value of these types is encoded like a list of one. Lists of numbers are packed.
_NEVER_PACKED: Final = frozenset({"string", "bytes", "message", "group"})


def file_problems(reader: FileDescriptor, writer: FileDescriptor) -> Iterator[str]:
    if reader.package != writer.package:
        yield (
            f"PACKAGE_CHANGED: the package is {reader.package!r} for the reader "
            f"and {writer.package!r} for the writer"
        )
        return
    known = {message.full_name: message for message in _all(reader.message_types_by_name.values())}
    pairs: list[tuple[Descriptor, Descriptor]] = []
    for message in _all(writer.message_types_by_name.values()):
        if message.full_name in known:
            pairs.append((known[message.full_name], message))
        elif message.fields or not message.name.endswith(ENUM_SCOPE):
            yield f"MESSAGE_REMOVED: the reader lacks the message {message.full_name}"
    # The list grows by the messages that fields lead to: those of imports, and entries of maps.
    seen = set(pairs)
    for reading, writing in pairs:
        yield from _message_problems(reading, writing)
        for read, written in _shared(reading, writing):
            pair = (read.message_type, written.message_type)
            if pair[0] and pair[1] and _same_type(read, written) and pair not in seen:
                seen.add((pair[0], pair[1]))
                pairs.append((pair[0], pair[1]))


def _all(messages: Iterable[Descriptor]) -> Iterator[Descriptor]:
    for message in messages:
        if not message.GetOptions().map_entry:
            yield message
            yield from _all(message.nested_types)


def _shared(
    reader: Descriptor, writer: Descriptor
) -> Iterator[tuple[FieldDescriptor, FieldDescriptor]]:
    for field in reader.fields:
        if field.number in writer.fields_by_number:
            yield field, writer.fields_by_number[field.number]


def _message_problems(reader: Descriptor, writer: Descriptor) -> Iterator[str]:
    for field in reader.fields:
        written = writer.fields_by_number.get(field.number)
        if field.is_required and not (written and written.is_required):
            yield f"REQUIRED_FIELD_ADDED: only the reader requires {_named(field)}"
    for field in writer.fields:
        if field.number in reader.fields_by_number:
            yield from _field_problems(reader.fields_by_number[field.number], field)
        elif field.is_required:
            yield f"REQUIRED_FIELD_REMOVED: the reader lacks the required {_named(field)}"
        elif oneof := _oneof(field):
            yield f"ONEOF_FIELD_REMOVED: the reader lacks {_named(field)} of the oneof {oneof}"
    yield from _oneof_problems(reader, writer)


def _field_problems(read: FieldDescriptor, written: FieldDescriptor) -> Iterator[str]:
    if not _same_type(read, written):
        yield (
            f"FIELD_TYPE_CHANGED: {_named(read)} is {_type(read)} for the reader "
            f"and {_type(written)} for the writer"
        )
    elif read.is_repeated != written.is_repeated and _kind(read) not in _NEVER_PACKED:
        side = "reader" if read.is_repeated else "writer"
        yield f"FIELD_LABEL_CHANGED: {_named(read)} is a repeated number only for the {side}"


def _oneof_problems(reader: Descriptor, writer: Descriptor) -> Iterator[str]:
    """A oneof keeps one value, so it must not join fields that the writer can set together."""
    joined: dict[str, list[tuple[FieldDescriptor, str | int]]] = {}
    for read, written in _shared(reader, writer):
        if oneof := _oneof(read):
            joined.setdefault(oneof, []).append((read, _oneof(written) or written.number))
    for oneof, fields in joined.items():
        if len({origin for _, origin in fields}) > 1:
            moved = ", ".join(_named(field) for field, origin in fields if origin != oneof)
            yield (
                f"FIELD_MOVED_TO_ONEOF: the reader's oneof {oneof} takes in {moved}, "
                "and the writer can set several of its fields at once"
            )


def _oneof(field: FieldDescriptor) -> str:
    """The name of the field's oneof, unless protoc made that up for an `optional` field."""
    oneof = field.containing_oneof
    if oneof is None or (len(oneof.fields) == 1 and oneof.name.lstrip("X").startswith("_")):
        return ""
    return str(oneof.name)


def _same_type(read: FieldDescriptor, written: FieldDescriptor) -> bool:
    # The entry of a map is named after its field, and a field may be renamed.
    if _is_map(read) or _is_map(written):
        return _kind(read) == _kind(written)
    return _encoding(read) == _encoding(written)


def _encoding(field: FieldDescriptor) -> str:
    """A message counts without its package: it may move, and its fields are compared anyway."""
    kind = _kind(field)
    if message := field.message_type:
        return f"{kind} {message.full_name.removeprefix(f'{message.file.package}.')}"
    return _ENCODED_LIKE.get(kind, kind)


def _is_map(field: FieldDescriptor) -> bool:
    return bool(field.message_type and field.message_type.GetOptions().map_entry)


def _kind(field: FieldDescriptor) -> str:
    return _KINDS[field.type]


def _type(field: FieldDescriptor) -> str:
    named = field.message_type or field.enum_type
    return f"{_kind(field)} {named.full_name}" if named else _kind(field)


def _named(field: FieldDescriptor) -> str:
    return f"field {field.full_name} (number {field.number})"
