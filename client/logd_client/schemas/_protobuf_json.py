"""Protobuf's JSON mapping, corrected where the library changes a value or gives up on a message.

`json_format` has no public hook for a single value, so its two private classes are extended.
"""

from __future__ import annotations

import math
import re
import reprlib
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final

from google.protobuf import json_format
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet
from logd_wire.exact_json import Digits

from logd_client.schemas._json_values import JsonView, json_float, nearest_float
from logd_client.schemas.codec import DEPTH_MAX

#: Messages with a JSON form of their own that not all their values have. Those show their fields.
_PARTIAL: Final = frozenset(
    f"google.protobuf.{name}" for name in ("Timestamp", "Duration", "FieldMask", "Any")
)
#: Either alphabet, with or without padding. The library skips all other characters.
_BASE64: Final = re.compile(r"([\w+/-]{4})*+([\w+/-]{2}={0,2}|[\w+/-]{3}=?)?", re.ASCII)
_DURATION: Final = re.compile(r"[+-]?\d+(\.\d{0,9}0*)?s")
_INTEGER_DIGITS_MAX: Final = 20


def view_of(message: Any, pool: Any) -> JsonView:
    printer = _Printer(
        preserving_proto_field_name=True,
        always_print_fields_with_no_presence=True,
        descriptor_pool=pool,
    )
    value = printer._MessageToJsonObject(message)
    return JsonView(value, message.DESCRIPTOR.full_name, printer.loss)


def fill(message: Any, value: Any, pool: Any, *, is_json: bool) -> None:
    """Set a message's fields from JSON values. Errors name the field."""
    parser = _Parser(False, pool, DEPTH_MAX)
    parser.is_json = is_json
    parser.ConvertMessage(value, message, "")


class _Printer(json_format._Printer):  # type: ignore[name-defined,misc]
    """The library's printer, which also notes what JSON leaves out."""

    loss = ""

    def _MessageToJsonObject(self, message: Any) -> Any:
        try:
            return super()._MessageToJsonObject(message)
        except (ValueError, TypeError, OverflowError, DecodeError):
            if message.DESCRIPTOR.full_name not in _PARTIAL:
                raise
            return self._RegularMessageToJsonObject(message, {})

    def _RegularMessageToJsonObject(self, message: Any, js: Any) -> Any:
        if len(unknown := UnknownFieldSet(message)):
            self.loss = (
                f"field {unknown[0].field_number} of {message.DESCRIPTOR.full_name} is left out, "
                "because the schema does not describe it"
            )
        return super()._RegularMessageToJsonObject(message, js)

    def _ValueMessageToJsonObject(self, message: Any) -> Any:
        if math.isfinite(message.number_value):
            return super()._ValueMessageToJsonObject(message)
        self.loss = f"the number {json_float(message.number_value)} is shown as text"
        return json_float(message.number_value)

    def _FieldToJsonObject(self, field: Any, value: Any) -> Any:
        # A string of proto2 that is not UTF-8 comes as bytes.
        if type(value) is bytes and field.type == field.TYPE_STRING:
            return value.decode(errors="surrogateescape")
        return super()._FieldToJsonObject(field, value)


class _Parser(json_format._Parser):  # type: ignore[name-defined,misc]
    """The library's parser, which gets each scalar only after a stricter check."""

    is_json = False

    def ConvertMessage(self, value: Any, message: Any, path: str) -> None:
        name = message.DESCRIPTOR.full_name
        if name in _PARTIAL and isinstance(value, dict) and "@type" not in value:
            self._ConvertFieldValuePair(value, message, path)
        elif name == "google.protobuf.Duration" and not _DURATION.fullmatch(str(value)):
            raise _expected('a duration such as "1.5s", in whole nanoseconds', value, path)
        else:
            super().ConvertMessage(value, message, path)

    def _ConvertValueMessage(self, value: Any, message: Any, path: str) -> None:
        if type(value) in (int, Digits):
            value = self._scalar(message.DESCRIPTOR.fields_by_name["number_value"], value, path)
        super()._ConvertValueMessage(value, message, path)

    def _ConvertWrapperMessage(self, value: Any, message: Any, path: str) -> None:
        value = self._scalar(message.DESCRIPTOR.fields_by_name["value"], value, path)
        super()._ConvertWrapperMessage(value, message, path)

    def _ConvertFieldValuePair(self, js: Any, message: Any, path: str) -> None:
        if not isinstance(js, dict):
            raise _expected("an object", js, path)
        descriptor, checked, seen = message.DESCRIPTOR, dict(js), set()
        fields = dict(descriptor.fields_by_name) | {f.json_name: f for f in descriptor.fields}
        if descriptor.is_extendable:
            extensions = self.descriptor_pool.FindAllExtensions(descriptor)
            fields |= {f"[{each.full_name}]": each for each in extensions}
        for name, value in js.items():
            if (field := fields.get(name)) is not None:
                if field.number in seen:
                    raise json_format.ParseError(f"{path}.{field.name}: it is given twice")
                seen.add(field.number)
                checked[name] = self._field(field, value, f"{path}.{name}")
        super()._ConvertFieldValuePair(checked, message, path)

    def _field(self, field: Any, value: Any, path: str) -> Any:
        if isinstance(value, list | tuple):
            return [self._scalar(field, each, f"{path}[{at}]") for at, each in enumerate(value)]
        entry = field.message_type
        if entry is None or not entry.GetOptions().map_entry or not isinstance(value, dict):
            return self._scalar(field, value, path)
        keys, values = entry.fields_by_name["key"], entry.fields_by_name["value"]
        pairs = {
            self._scalar(keys, key, path): self._scalar(values, each, f"{path}[{key}]")
            for key, each in value.items()
        }
        if len(pairs) < len(value):
            raise json_format.ParseError(f"{path}: a key is given twice")
        return pairs

    def _scalar(self, field: Any, value: Any, path: str) -> Any:
        if (
            value is None
            or field.message_type
            or field.type in (field.TYPE_STRING, field.TYPE_BOOL)
        ):
            return value
        if field.type == field.TYPE_BYTES:
            text = value.decode("latin-1") if isinstance(value, bytes) else value
            if isinstance(text, str) and _BASE64.fullmatch(text := re.sub("\r?\n", "", text)):
                return text
            raise _expected("bytes in base64", value, path)
        if field.type in (field.TYPE_FLOAT, field.TYPE_DOUBLE):
            is_single = field.type == field.TYPE_FLOAT
            with suppress(ValueError, TypeError, ArithmeticError):
                return json_float(nearest_float(value, is_single=is_single, is_json=self.is_json))
            raise _expected(f"a number that {32 if is_single else 64} bits hold", value, path)
        if (field.enum_type and isinstance(value, str)) or (
            isinstance(value, int) and not isinstance(value, bool)
        ):
            return value
        with suppress(ValueError, ArithmeticError):
            number = Decimal(value if isinstance(value, float) else str(value))
            if abs(number.adjusted()) < _INTEGER_DIGITS_MAX and number == int(number):
                return int(number)
        raise _expected("a name of the enum" if field.enum_type else "an integer", value, path)


def _expected(what: str, value: Any, path: str) -> Exception:
    return json_format.ParseError(f"{path}: expected {what}, got {reprlib.repr(value)}")
