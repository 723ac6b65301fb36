"""Refusing the Avro payloads that would exhaust fastavro's memory, stack or time.

fastavro believes a payload: ten bytes can declare 2**62 nulls, and a recursive record can nest
until the C stack ends. Most schemas allow neither, and their payloads need no check.
"""

from __future__ import annotations

import sys
from typing import Any, Final, NamedTuple

from logd_client.schemas._avro_values import Names, kind_of
from logd_client.schemas.codec import DEPTH_MAX, read_long

#: A payload may hold this many values, and `_VALUES_PER_BYTE` more for each of its bytes.
_VALUES_MAX: Final = 100_000
_VALUES_PER_BYTE: Final = 8
#: The time to convert a decimal grows with the square of its length.
_DECIMAL_BYTES_MAX: Final = 4096
_WIDTHS: Final = {"null": 0, "boolean": 1, "float": 4, "double": 8}


class _Shape(NamedTuple):
    """The least that a value of a schema takes, and the most that it makes of that."""

    least_bytes: int
    values: int
    depth: int


class Guard:
    """The check of one schema's payloads. Those of up to `trusted_bytes` do not need it."""

    def __init__(self, schema: Any, names: Names) -> None:
        self._schema, self._names = schema, names
        self.trusted_bytes = sys.maxsize
        self._shapes: dict[str, _Shape | None] = {}
        shape = self._shape(schema)
        if shape.depth > DEPTH_MAX or shape.values > _VALUES_MAX:
            self.trusted_bytes = 0

    def _shape(self, schema: Any) -> _Shape:
        kind, schema = kind_of(schema, self._names)
        if kind == "record":
            return self._record_shape(schema)
        if kind == "union":
            inner = [self._shape(each) for each in schema]
            values = max((each.values - each.least_bytes for each in inner), default=0)
            return _Shape(1, max(values, 1), max((each.depth for each in inner), default=0))
        if kind in ("array", "map"):
            item = self._shape(schema["items" if kind == "array" else "values"])
            if item.values > item.least_bytes * _VALUES_PER_BYTE:
                self.trusted_bytes = 0
            return _Shape(1, 1, item.depth + 1)
        if schema.get("logicalType") == "decimal":
            self.trusted_bytes = min(self.trusted_bytes, _DECIMAL_BYTES_MAX)
        return _Shape(schema["size"] if kind == "fixed" else _WIDTHS.get(kind, 1), 1, 0)

    def _record_shape(self, schema: Any) -> _Shape:
        name = schema["name"]
        if name not in self._shapes:
            self._shapes[name] = None
            fields = [self._shape(field["type"]) for field in schema["fields"]]
            self._shapes[name] = _Shape(
                sum(each.least_bytes for each in fields),
                1 + sum(each.values for each in fields),
                1 + max((each.depth for each in fields), default=0),
            )
        # A record that is still being measured contains itself.
        return self._shapes[name] or _Shape(0, 1, DEPTH_MAX)

    def check(self, data: bytes, at: int) -> None:
        """Walk the payload without building its values, and raise if it passes a limit."""
        _Walk(data, self._names).skip(self._schema, at, 0)


class _Walk:
    def __init__(self, data: bytes, names: Names) -> None:
        self._data, self._names = data, names
        self._values_left = _VALUES_MAX + _VALUES_PER_BYTE * len(data)

    def skip(self, schema: Any, at: int, depth: int) -> int:
        """The position after the value that begins at `at`."""
        self._spend(1)
        if depth > DEPTH_MAX:
            raise RecursionError
        kind, schema = kind_of(schema, self._names)
        if kind == "record":
            for field in schema["fields"]:
                at = self.skip(field["type"], at, depth + 1)
            return at
        if kind in ("array", "map"):
            return self._skip_blocks(kind, schema, at, depth + 1)
        if kind in _WIDTHS:
            return at + _WIDTHS[kind]
        number, at = (schema["size"], at) if kind == "fixed" else read_long(self._data, at)
        if kind in ("int", "long", "enum"):
            return at
        if number < 0 or (kind == "union" and number >= len(schema)):
            raise ValueError(f"a {kind} has the length or index {number}")
        if kind == "union":
            return self.skip(schema[number], at, depth)
        if number > _DECIMAL_BYTES_MAX and schema.get("logicalType") == "decimal":
            raise ValueError(f"a decimal has {number} bytes")
        return at + int(number)

    def _skip_blocks(self, kind: str, schema: Any, at: int, depth: int) -> int:
        while True:
            count, at = read_long(self._data, at)
            if count == 0:
                return at
            if count < 0:
                # A negative count is followed by the size of its block.
                count, at = -count, read_long(self._data, at)[1]
            if count > self._values_left:
                self._spend(count)
            for _ in range(count):
                if kind == "map":
                    at = self.skip("string", at, depth)
                at = self.skip(schema["items" if kind == "array" else "values"], at, depth)

    def _spend(self, values: int) -> None:
        self._values_left -= values
        if self._values_left < 0:
            raise ValueError(f"{len(self._data)} bytes declare too many values")
