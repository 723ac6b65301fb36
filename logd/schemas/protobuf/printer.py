"""Prints a descriptor as `.proto` text that compiles to the same descriptor.

The text is also a schema's canonical form, so a change of layout changes stored fingerprints.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import groupby
from typing import Any, Final

from google.protobuf import message_factory, text_encoding, text_format
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    Edition,
    EnumDescriptorProto,
    FileDescriptorProto,
    ServiceDescriptorProto,
)
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError, Message

from logd.schemas.protobuf.compiler import invalid

Lines = Iterator[str]

_FIELD_NUMBER_MAX: Final = 2**29 - 1
_VISIBILITY: Final = {1: "local ", 2: "export "}


def print_file(file: FileDescriptorProto, pool: DescriptorPool) -> str:
    """The text of `file`, which `pool` has validated. The pool also knows its custom options."""
    return "".join(f"{line}\n" for line in _Printer(file, pool).lines())


def json_name(name: str) -> str:
    """The name that a field has in JSON unless an option gives another."""
    return re.sub(r"_+(.?)", lambda found: found[1].upper(), name)


class _Scope:
    """The messages that a file or a message declares, handed out in their order.

    A record names its message by position. A map or a group declares a message too, so the
    messages before that one must be printed before the field.
    """

    def __init__(self, name: str, messages: Sequence[DescriptorProto]) -> None:
        self.name = name
        self._messages = messages
        self._places = {f"{name}.{each.name}": place for place, each in enumerate(messages)}
        self._next = 0

    def declared_by(self, field: Field, *, groups: bool) -> DescriptorProto | None:
        for name in (field.type_name, f"{self.name}.{field.type_name}"):
            if name in self._places:
                message = self._messages[self._places[name]]
                if message.options.map_entry or (groups and field.type == Field.TYPE_GROUP):
                    return message
        return None

    def take_before(self, declared: DescriptorProto | None) -> list[DescriptorProto]:
        """The messages to write out before a field declares one, or all that are left."""
        end = self._places[f"{self.name}.{declared.name}"] if declared else len(self._messages)
        taken = self._messages[self._next : end]
        self._next = max(self._next, end + 1)
        return [message for message in taken if not message.options.map_entry]


class _Printer:
    """The printer of one file."""

    def __init__(self, file: FileDescriptorProto, pool: DescriptorPool) -> None:
        self._file = file
        self._pool = pool
        self._syntax = file.syntax or "proto2"

    def lines(self) -> Lines:
        file = self._file
        if self._syntax == "editions":
            yield f'edition = "{Edition.Name(file.edition).removeprefix("EDITION_")}";'
        else:
            yield f"syntax = {_quoted(self._syntax)};"
        if file.package:
            yield f"package {file.package};"
        for index, name in enumerate(file.dependency):
            public = "public " if index in file.public_dependency else ""
            weak = "weak " if index in file.weak_dependency else ""
            yield f"import {public or weak}{_quoted(name)};"
        yield from self._statements(file.options)
        yield ""
        scope = _Scope(f".{file.package}" if file.package else "", file.message_type)
        yield from self._declarations(file, scope)
        for service in file.service:
            yield from _block(f"service {service.name}", self._service(service))

    def _declarations(self, parent: FileDescriptorProto | DescriptorProto, scope: _Scope) -> Lines:
        for extendee, run in groupby(parent.extension, lambda field: field.extendee):
            yield from self._fields(list(run), scope, f"extend {extendee}")
        yield from self._messages(scope, None)
        for enum in parent.enum_type:
            yield from _block(f"{_visibility(enum)}enum {enum.name}", self._enum(enum))

    def _messages(self, scope: _Scope, before: DescriptorProto | None) -> Lines:
        for message in scope.take_before(before):
            head = f"{_visibility(message)}message {message.name}"
            yield from _block(head, self._message(message, scope))

    def _message(self, message: DescriptorProto, outer: _Scope) -> Lines:
        scope = _Scope(f"{outer.name}.{message.name}", message.nested_type)
        yield from self._statements(message.options)
        for index, run in groupby(message.field, _oneof_index):
            if index is None:
                for field in run:
                    yield from self._fields([field], scope)
            else:
                oneof = message.oneof_decl[index]
                options = self._statements(oneof.options)
                yield from self._fields(list(run), scope, f"oneof {oneof.name}", options)
        yield from self._declarations(message, scope)
        for span in message.extension_range:
            numbers = _span(span.start, span.end - 1)
            yield f"extensions {numbers}{_brackets(self._options(span.options))};"
        for reserved in message.reserved_range:
            yield f"reserved {_span(reserved.start, reserved.end - 1)};"
        yield from self._reserved_names(message.reserved_name)

    def _fields(
        self, fields: list[Field], scope: _Scope, head: str = "", options: Iterable[str] = ()
    ) -> Lines:
        """Fields, in a block if it has a `head`, after the messages that must precede them."""
        body = list(options)
        for field in fields:
            declared = scope.declared_by(field, groups=self._syntax == "proto2")
            if declared:
                yield from self._messages(scope, declared)
            body += self._field(field, declared, scope)
        yield from _block(head, body) if head else body

    def _field(self, field: Field, declared: DescriptorProto | None, scope: _Scope) -> Lines:
        options = _brackets([*_pseudo_options(field), *self._options(field.options)])
        tail = f"= {field.number}{options}"
        if declared is None:
            yield f"{self._label(field)}{_type(field)} {field.name} {tail};"
        elif declared.options.map_entry:
            yield f"map<{', '.join(map(_type, declared.field))}> {field.name} {tail};"
        else:
            head = f"{self._label(field)}group {declared.name} {tail}"
            yield from _block(head, self._message(declared, scope))

    def _label(self, field: Field) -> str:
        if field.label == Field.LABEL_REPEATED:
            return "repeated "
        if field.label == Field.LABEL_REQUIRED:
            return "required "
        labelled = self._syntax == "proto2" and not field.HasField("oneof_index")
        return "optional " if labelled or field.proto3_optional else ""

    def _enum(self, enum: EnumDescriptorProto) -> Lines:
        yield from self._statements(enum.options)
        for value in enum.value:
            yield f"{value.name} = {value.number}{_brackets(self._options(value.options))};"
        for span in enum.reserved_range:
            yield f"reserved {_span(span.start, span.end, highest=2**31 - 1)};"
        yield from self._reserved_names(enum.reserved_name)

    def _reserved_names(self, names: Iterable[str]) -> Lines:
        for name in names:
            bare = self._syntax == "editions" and name.isidentifier()
            yield f"reserved {name if bare else _quoted(name)};"

    def _service(self, service: ServiceDescriptorProto) -> Lines:
        yield from self._statements(service.options)
        for method in service.method:
            takes = "stream " * method.client_streaming + method.input_type
            gives = "stream " * method.server_streaming + method.output_type
            head = f"rpc {method.name}({takes}) returns ({gives})"
            options = list(self._statements(method.options))
            yield from _block(head, options) if options else [f"{head};"]

    def _statements(self, options: Message) -> Lines:
        return (f"option {option};" for option in self._options(options))

    def _options(self, options: Message) -> Lines:
        if not (serialized := options.SerializeToString()):
            return
        # Custom options are unknown fields until the schema's own pool reads them. A pool without
        # descriptor.proto has none.
        try:
            with suppress(KeyError):
                kind = self._pool.FindMessageTypeByName(options.DESCRIPTOR.full_name)
                options = message_factory.GetMessageClass(kind).FromString(serialized)
        except DecodeError:
            raise invalid("the value of a custom option does not fit its type") from None
        for field, value in sorted(options.ListFields(), key=lambda pair: pair[0].number):
            name = f"(.{field.full_name})" if field.is_extension else field.name
            for item in value if field.is_repeated else [value]:
                yield f"{name} = {self._value(field, item)}"

    def _value(self, field: FieldDescriptor, value: Any) -> str:
        if isinstance(value, Message):
            fields = text_format.MessageToString(value, as_one_line=True, as_utf8=True)
            return f"{{ {fields} }}"
        if isinstance(value, str | bytes):
            return _quoted(value)
        if field.enum_type and value in field.enum_type.values_by_number:
            return str(field.enum_type.values_by_number[value].name)
        return str(value).lower()


def _block(head: str, body: Iterable[str]) -> Lines:
    yield f"{head} {{"
    yield from (f"  {line}" for line in body)
    yield "}"


def _brackets(options: Iterable[str]) -> str:
    listed = ", ".join(options)
    return f" [{listed}]" if listed else ""


def _quoted(value: str | bytes) -> str:
    # The stubs allow only bytes, but CEscape also takes text and keeps its letters readable.
    escaped = text_encoding.CEscape(value, as_utf8=isinstance(value, str))  # type: ignore[arg-type]
    return f'"{escaped}"'


def _span(first: int, last: int, highest: int = _FIELD_NUMBER_MAX) -> str:
    return str(first) if first == last else f"{first} to {'max' if last == highest else last}"


def _visibility(declaration: DescriptorProto | EnumDescriptorProto) -> str:
    return _VISIBILITY.get(declaration.visibility, "")


def _oneof_index(field: Field) -> int | None:
    # protoc wraps each `optional` field of proto3 in a oneof that the text does not have.
    return (
        field.oneof_index if field.HasField("oneof_index") and not field.proto3_optional else None
    )


def _type(field: Field) -> str:
    return field.type_name or Field.Type.Name(field.type).removeprefix("TYPE_").lower()


def _pseudo_options(field: Field) -> Lines:
    """What the text writes as options, and the descriptor keeps in the field itself."""
    if field.HasField("default_value"):
        value = field.default_value
        if field.type == Field.TYPE_STRING:
            value = _quoted(value)
        elif field.type == Field.TYPE_BYTES:
            value = _quoted(text_encoding.CUnescape(value))
        yield f"default = {value}"
    if field.HasField("json_name") and field.json_name != json_name(field.name):
        yield f"json_name = {_quoted(field.json_name)}"
