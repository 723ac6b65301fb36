"""The columns that all files of an export share, and what becomes of values that do not fit them.

DuckDB and Polars take a table's columns from its first file. If a later file had others, Polars
would refuse it, and DuckDB would drop a column or round 2.5 to 2 without a word.
"""

from __future__ import annotations

import copy
import json
from collections.abc import Callable, Iterable, Sequence
from functools import reduce
from operator import or_
from typing import Any, Final

import polars as pl
from logd_client import Record
from logd_client._frames.columns import POLARS_ERRORS, RECORD_COLUMNS, RowError
from logd_client._frames.json_rows import load_json
from logd_client._frames.json_values import json_objects
from logd_client._frames.reading import FrameReader, field_of
from logd_client._frames.shapes import MisfitError, Shape, Walk, as_json, declared
from logd_client.read_errors import ReadSerializationError
from logd_client.schemas import SchemaRegistry, is_framed, schema_id
from logd_client.schemas.values import SchemaNotFoundError
from logd_wire.errors import SerializationError

Records = Sequence[Record[Any, Any]]

#: The fields that have no column or do not fit it, as a JSON object.
REST: Final = "_rest"
#: A value that has no fields.
VALUE: Final = "_value"
_PLACES: Final = {name: dtype for name, dtype in RECORD_COLUMNS.items() if name != "_topic"}
_OWN: Final = {**_PLACES, "_tombstone": pl.Boolean(), REST: pl.String(), VALUE: pl.Binary()}
#: Each try reads a chunk again.
_TRIES_MAX: Final = 100
_FIELDS_MAX: Final = 2_000


def survey(chunks: Iterable[Records], registry: SchemaRegistry) -> pl.Schema:
    """The columns for these records. A field that changes its type becomes text."""
    types: dict[str, Any] = {}
    texts: dict[str, Any] = {}
    reader = FrameReader(texts, registry)
    for chunk in chunks:
        records = chunk
        for _ in range(_TRIES_MAX):
            try:
                found = reader.frame(records).schema
            except ReadSerializationError as error:
                if (field := _field_at_fault(error)) is not None and field not in texts:
                    texts[field] = pl.String()
                elif records is chunk:
                    records = [each for each in chunk if _fields(each.value, registry) is not None]
                else:
                    records = [each for each in records if each is not error.record]
                reader = FrameReader(texts, registry)
                continue
            for name, dtype in found.items():
                if name not in _OWN and (name in types or len(types) < _FIELDS_MAX):
                    types[name] = texts.get(name) or _wider(types.get(name, dtype), dtype)
            break
    return pl.Schema({name: _storable(dtype) for name, dtype in types.items()} | _OWN)


def _wider(old: Any, new: Any) -> Any:
    if old == new:
        return old
    try:
        both = [pl.DataFrame(schema={"it": each}) for each in (old, new)]
        return pl.concat(both, how="vertical_relaxed").dtypes[0]
    except POLARS_ERRORS:
        return pl.String()


def _storable(dtype: Any) -> Any:
    """Text holds whatever follows in a field that was null or an empty object so far."""
    if isinstance(dtype, pl.Struct):
        fields = {each.name: _storable(each.dtype) for each in dtype.fields}
        return pl.Struct(fields) if fields else pl.String()
    if isinstance(dtype, pl.List):
        return pl.List(_storable(dtype.inner))
    if isinstance(dtype, pl.Map):
        return pl.Map(dtype.key, _storable(dtype.value))
    # Parquet has no integers of that size.
    return pl.String() if dtype == pl.Null else pl.Decimal(38, 0) if dtype == pl.Int128 else dtype


def _fields(value: bytes | None, registry: SchemaRegistry) -> dict[str, Any] | None:
    """None for a value that has none."""
    if value is None:
        return {}
    try:
        if is_framed(value):
            value = json.dumps(registry.codec(schema_id(value)).decode_json(value)).encode()
        fields = load_json(value)
        if b"\\u" in value or not value.isascii():
            # No column holds half of a surrogate pair.
            as_json(fields).encode()
    except (ValueError, RecursionError, SerializationError, SchemaNotFoundError):
        return None
    return fields if type(fields) is dict else None


class Columns:
    """Makes frames with the columns of `schema`.

    `on_rest` gets the name of each field that goes to `_rest`, or None for a value that goes to
    `_value`, and one such record.
    """

    def __init__(
        self,
        schema: pl.Schema,
        registry: SchemaRegistry,
        on_rest: Callable[[str | None, Record[Any, Any]], None],
    ) -> None:
        self._schema, self._registry, self._on_rest = schema, registry, on_rest
        self._types = {name: dtype for name, dtype in schema.items() if name not in _OWN}
        self._reader = FrameReader(self._types, registry)

    def frame(self, records: Records) -> pl.DataFrame:
        try:
            found = self._read(records)
            rest, whole = pl.repeat(None, len(records), dtype=pl.String, eager=True), None
        except ReadSerializationError:
            found, rest, whole = self._one_by_one(records)
        fields, beyond = self._narrowed(found, records)
        rest = rest if beyond is None else _joined(rest, beyond)
        own = pl.DataFrame([found[name] for name in _PLACES]).with_columns(
            _tombstone=pl.Series([record.value is None for record in records], dtype=pl.Boolean),
            _rest=rest,
            _value=pl.lit(None, pl.Binary) if whole is None else whole,
        )
        return pl.DataFrame([*fields, *own])

    def _read(self, records: Records) -> pl.DataFrame:
        try:
            return self._reader.frame(records)
        except ReadSerializationError:
            # It has guessed types from what came before the error.
            self._reader = FrameReader(self._types, self._registry)
            raise

    def _narrowed(
        self, found: pl.DataFrame, records: Records
    ) -> tuple[list[pl.Series], pl.Series | None]:
        """The table's columns, and as JSON what the frame has beyond them, at any depth."""
        # Polars would take a name such as ^a$ for a pattern.
        columns = {each.name: each.alias("it") for each in found if each.name not in _PLACES}
        fields, beyond = [], {}
        for name, dtype in self._types.items():
            narrow = (column := columns.pop(name)).cast(dtype, strict=False)
            fields.append(narrow.alias(name))
            if column.dtype != dtype:
                is_cut = narrow.cast(column.dtype, strict=False).ne_missing(column)
                beyond[name] = pl.select(pl.when(is_cut).then(column)).to_series()
        beyond = {
            field_of(name): column
            for name, column in (beyond | columns).items()
            if column.null_count() < len(column)
        }
        if not beyond:
            return fields, None
        for name, column in beyond.items():
            self._on_rest(name, records[column.is_not_null().arg_true()[0]])
        has_any = reduce(or_, (column.is_not_null() for column in beyond.values()))
        objects = json_objects(pl.DataFrame(beyond)).cast(pl.String)
        return fields, pl.select(pl.when(has_any).then(objects)).to_series()

    def _one_by_one(self, records: Records) -> tuple[pl.DataFrame, pl.Series, pl.Series]:
        """The frame of what fits, and the columns `_rest` and `_value`."""
        shapes = {field_of(name): declared(dtype) for name, dtype in self._types.items()}
        rows = [_Row(record, self._registry, shapes) for record in records]
        self._reader = FrameReader(self._types, self._registry)
        while (found := self._try(rows)) is None:
            pass
        for row in rows:
            for name in row.rest if row.fields is not None else [None]:
                self._on_rest(name, row.record)
        rest = pl.Series([as_json(row.rest) if row.rest else None for row in rows], dtype=pl.String)
        values = [row.record.value if row.fields is None else None for row in rows]
        return found, rest, pl.Series(values, dtype=pl.Binary)

    def _try(self, rows: list[_Row]) -> pl.DataFrame | None:
        """None after moving what only Polars refuses, such as the date 0000-00-00."""
        fitting = [row.record._replace(value=as_json(row.fields or {}).encode()) for row in rows]
        try:
            return self._read(fitting)
        except ReadSerializationError as error:
            failed = next(
                it for it, each in zip(rows, fitting, strict=True) if each is error.record
            )
            name = _field_at_fault(error)
            if not failed.fields:
                raise
            if name is None or name not in failed.fields:
                failed.fields, failed.rest = None, {}
                return None
            value = failed.fields[name]
            for row in rows:
                if row.fields and row.fields.get(name) == value:
                    row.rest[name] = row.fields.pop(name)
            return None


class _Row:
    """A record's fields that fit their columns, or None if it has no fields, and the rest."""

    __slots__ = ("fields", "record", "rest")

    def __init__(
        self, record: Record[Any, Any], registry: SchemaRegistry, shapes: dict[str, Shape]
    ) -> None:
        self.record, self.fields = record, _fields(record.value, registry)
        fields, walk = self.fields or {}, Walk()
        misfits = [name for name, it in fields.items() if not _fits(shapes.get(name), it, walk)]
        self.rest = {name: it for name in misfits if (it := fields.pop(name)) is not None}


def _field_at_fault(error: ReadSerializationError) -> str | None:
    return error.__context__.field if isinstance(error.__context__, RowError) else None


def _fits(shape: Shape | None, value: Any, walk: Walk) -> bool:
    if shape is None:
        return False
    try:
        # `fit` rewrites what is nested.
        walk.fit(shape, copy.deepcopy(value) if type(value) in (dict, list) else value)
    except (MisfitError, RecursionError):
        return False
    return True


def _joined(first: pl.Series, second: pl.Series) -> pl.Series:
    """The members of two JSON objects, each of which may be null."""
    both = first.str.head(-1) + "," + second.str.slice(1)
    return pl.select(pl.coalesce(both, first, second)).to_series()
