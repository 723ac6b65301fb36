"""The rows of a frame as Avro records of plain fields, a column at a time.

The serializer checks each cell against the schema, which takes most of its time. Here the type of
a column is checked once. Whatever is in doubt is left to the serializer, and so are all errors.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from itertools import repeat
from struct import Struct
from typing import Any, Final

import polars as pl

from logd_client._frames.avro_rows import long_bytes, sized
from logd_client._frames.schema_types import avro_fields
from logd_client.schemas.codec import header

Encode = Callable[[Any], bytes]

_SLICE_ROWS: Final = 2048
#: The latest cells of a column, whose bytes are remembered.
_REMEMBERED: Final = 2048
_ENCODERS: Final[dict[str, Encode]] = {
    "boolean": Struct("?").pack,
    "int": long_bytes,
    "long": long_bytes,
    "float": Struct("<f").pack,
    "double": Struct("<d").pack,
    "bytes": sized,
    "string": lambda text: sized(text.encode()),
}
#: The years 1 to 9999, which are all that a deserializer can return.
_DAYS: Final = range(-719_162, 2_932_897)
_UNITS_PER_DAY: Final = {"ms": 86_400_000, "us": 86_400_000_000}


def avro_records(frame: pl.DataFrame, codec: Any) -> pl.Series | None:
    """Each row as the framed bytes that a serializer makes of it; None if that must do it."""
    types = avro_fields(codec.schema, codec.names)
    if not types or types.keys() != set(frame.columns):
        return None
    fields = []
    for field in codec.schema["fields"]:
        cells = _stored(frame.get_column(field["name"]), types[field["name"]])
        encode = None if cells is None else _encoder(field["type"], cells)
        if cells is None or encode is None:
            return None
        fields.append((encode, cells))
    slices = []
    for start in range(0, len(frame), _SLICE_ROWS):
        columns = [map(encode, it.slice(start, _SLICE_ROWS).to_list()) for encode, it in fields]
        rows = map(b"".join, zip(repeat(header(codec.id)), *columns))
        slices.append(pl.Series(list(rows), dtype=pl.Binary))
    return pl.concat(slices) if slices else None


def _stored(column: pl.Series, dtype: Any) -> pl.Series | None:
    """The cells as a field of this type stores them, if it is sure to take each unchanged."""
    if column.dtype.is_integer() and dtype.is_integer():
        cells = column.cast(dtype, strict=False)
        return cells if cells.null_count() == column.null_count() else None
    if column.dtype == pl.Datetime and dtype == pl.Datetime:
        return _times(column, column.dtype, dtype)
    if column.dtype == dtype == pl.Date:
        return _within_years(column.to_physical(), 1)
    return column if column.dtype == dtype and not dtype.is_temporal() else None


def _times(column: pl.Series, given: Any, wanted: Any) -> pl.Series | None:
    if (given.time_zone is None) != (wanted.time_zone is None):
        return None
    if given.time_unit == "ms" and wanted.time_unit == "us":
        # A time far beyond the year 9999 would overflow.
        units = _within_years(column.to_physical(), _UNITS_PER_DAY["ms"])
        return None if units is None else units * 1000
    return _within_years(column.dt.epoch(wanted.time_unit), _UNITS_PER_DAY[wanted.time_unit])


def _within_years(units: pl.Series, per_day: int) -> pl.Series | None:
    is_held = units.is_between(_DAYS.start * per_day, _DAYS.stop * per_day, closed="left")
    return units if is_held.all() else None


def _encoder(schema: Any, cells: pl.Series) -> Encode | None:
    """None unless the type is primitive or an enum, or null too, and has all of `cells`."""
    branches = schema if isinstance(schema, list) else [schema]
    others = [each for each in branches if each != "null"]
    if len(others) != 1 or (cells.has_nulls() and "null" not in branches):
        return None
    encode = _of_type(others[0] if isinstance(others[0], dict) else {"type": others[0]}, cells)
    if encode is not None and isinstance(schema, list):
        encode = _as_branch(encode, schema.index(others[0]))
    # 0.0 and -0.0 would be one entry, and long cells would cost memory.
    return lru_cache(_REMEMBERED)(encode) if encode and cells.dtype.is_integer() else encode


def _of_type(schema: dict[str, Any], cells: pl.Series) -> Encode | None:
    if schema["type"] == "enum":
        indexes = {symbol: long_bytes(at) for at, symbol in enumerate(schema["symbols"])}
        return indexes.__getitem__ if indexes.keys() >= set(cells.drop_nulls().unique()) else None
    is_checked = schema["type"] in ("string", "bytes") and "logicalType" in schema
    return None if is_checked else _ENCODERS.get(schema["type"])


def _as_branch(encode: Encode, index: int) -> Encode:
    """The other branch of the union is null."""
    mark, null = long_bytes(index), long_bytes(1 - index)
    return lambda cell: null if cell is None else mark + encode(cell)
