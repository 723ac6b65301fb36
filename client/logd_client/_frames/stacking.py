"""Frames with different columns and types as one, with no value changed."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import polars as pl

from logd_client._frames.columns import RowError, first_flagged


def stacked(frames: Sequence[pl.DataFrame]) -> pl.DataFrame:
    """The rows of all. Raises RowError for an integer that its column's floats would round."""
    whole = pl.concat(frames, how="diagonal_relaxed", rechunk=False)
    types, start = whole.schema, 0
    for frame in frames:
        for name, dtype in frame.schema.items():
            if dtype != types[name]:
                _check_exact(frame.get_column(name), types[name], start)
        start += len(frame)
    return whole


def _check_exact(column: pl.Series, dtype: Any, start: int) -> None:
    row = first_flagged(column, _is_rounded, _turned_to_floats(column.dtype, dtype))
    if row is not None:
        raise RowError(
            start + row,
            f"the field {column.name!r:.200} is {column[row : row + 1].to_list()[0]!s:.60}, "
            f"which would be rounded: other records make its type {dtype!s:.200}",
            f"schema={{{column.name[:80]!r}: polars.String}} reads any value as text",
            column.name,
        )


def _turned_to_floats(old: Any, new: Any) -> Any:
    """A type nested as `old` is, with a float where `new` has one for an integer, and else Null."""
    if isinstance(old, pl.Struct):
        wider = new.to_schema()
        return pl.Struct(
            {it.name: _turned_to_floats(it.dtype, wider[it.name]) for it in old.fields}
        )
    if isinstance(old, pl.Map):
        return pl.Map(old.key, _turned_to_floats(old.value, new.value))
    if isinstance(old, pl.List):
        return pl.List(_turned_to_floats(old.inner, new.inner))
    return new if old.is_integer() and new.is_float() else pl.Null()


def _is_rounded(values: pl.Expr, dtype: Any) -> pl.Expr | None:
    if not dtype.is_float():
        return None
    return values.cast(dtype).cast(pl.Int128, strict=False).ne_missing(values.cast(pl.Int128))


def by_group(
    values: Sequence[bytes], kinds: Iterable[object], parse: Callable[[list[bytes]], pl.DataFrame]
) -> pl.DataFrame:
    """The rows of `values` in their order, where `parse` takes those of one kind at a time."""
    groups: dict[object, list[int]] = defaultdict(list)
    for row, kind in enumerate(kinds):
        groups[kind].append(row)
    frames = []
    for rows in groups.values():
        try:
            frames.append(parse([values[row] for row in rows]))
        except RowError as error:
            error.row = rows[error.row]
            raise
    order = [row for rows in groups.values() for row in rows]
    try:
        return stacked(frames)[pl.Series(order).arg_sort()]
    except RowError as error:
        error.row = order[error.row]
        raise
