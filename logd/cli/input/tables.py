"""Parquet and CSV files as frames, a few thousand rows at a time."""

from __future__ import annotations

import contextlib
import io
import pickle
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import IO, Any, BinaryIO, Final, NamedTuple

import polars as pl
import pyarrow
import pyarrow.parquet as pq
from logd_client._frames.sources import as_polars
from logd_wire.errors import InvalidRecordError

from logd.cli.exits import UsageProblem
from logd.cli.input.csv_rows import CsvRows
from logd.cli.input.csv_types import CsvOptions, CsvTypes
from logd.cli.input.record_fields import no_such
from logd.reports.times import format_bytes

Parts = Iterator[tuple[pl.DataFrame, Sequence[int]]]

_PARQUET_ROWS: Final = 16_384
_PARQUET_BYTES: Final = 4 * 2**20
_BUFFER_BYTES: Final = 2**16


class Table(NamedTuple):
    """An open file."""

    schema: pl.Schema
    rows: int
    #: The number of the last row. Those of a CSV file include its header and its empty rows.
    last_number: int
    #: Reads these columns from the start: frames, each with the numbers of its rows.
    parts: Callable[[list[str]], Parts]


@contextlib.contextmanager
def open_parquet(stream: BinaryIO) -> Iterator[Table]:
    """Raises InvalidRecordError, also while the parts are read."""
    with contextlib.ExitStack() as stack:
        file: IO[bytes] = stream
        if not stream.seekable():
            # Reading begins with the footer.
            file = stack.enter_context(tempfile.TemporaryFile())
            shutil.copyfileobj(stream, file)
            file.seek(0)
        with _reading_parquet():
            # Polars' reader holds whole row groups, which some programs make very large.
            parquet = pq.ParquetFile(file, buffer_size=_BUFFER_BYTES, pre_buffer=False)
            schema, rows = (
                as_polars(parquet.schema_arrow.empty_table()).schema,
                parquet.metadata.num_rows,
            )
        yield Table(schema, rows, rows, partial(_parquet_parts, parquet))


def _parquet_parts(parquet: Any, columns: list[str]) -> Parts:
    first, metadata = 1, parquet.metadata
    size = sum(metadata.row_group(at).total_byte_size for at in range(metadata.num_row_groups))
    rows = min(_PARQUET_ROWS, _PARQUET_BYTES * metadata.num_rows // max(size, 1)) or 1
    with _reading_parquet():
        for batch in parquet.iter_batches(rows, columns=columns, use_threads=False):
            yield as_polars(batch), range(first, first + len(batch))
            first += len(batch)


@contextlib.contextmanager
def _reading_parquet() -> Iterator[None]:
    try:
        yield
    except (pyarrow.ArrowException, OSError) as error:
        why = str(error).partition("\n")[0][:200]
        raise InvalidRecordError(
            f"the input is no whole Parquet file: {why}", hint="check the file, and --from"
        ) from None


@contextlib.contextmanager
def open_csv(stream: BinaryIO, options: CsvOptions, show: Callable[[str], None]) -> Iterator[Table]:
    """Checks all of it, into a temporary file. Raises InvalidRecordError and NotText.

    `show` gets the progress, and at the end an empty text.
    """
    rows = CsvRows(stream)
    for name in options.text:
        if name not in rows.columns:
            raise UsageProblem(f"--text: {no_such('column', name, rows.columns)}")
    types = CsvTypes(options, rows.columns, rows.separator)
    blocks = count = last_number = 0
    with tempfile.TemporaryFile() as spool:
        try:
            for block in rows.blocks():
                types.examine(block)
                cells = block.frame.write_ipc(None, compression="lz4").getvalue()
                pickle.dump((cells, block.numbers), spool)
                blocks, count, last_number = blocks + 1, count + len(block.frame), block.numbers[-1]
                show(f"checking the input: {count:,} rows, {format_bytes(rows.bytes_read)}")
        finally:
            show("")
        typed = types.decide()

        def parts(columns: list[str]) -> Parts:
            spool.seek(0)
            for _ in range(blocks):
                cells, numbers = pickle.load(spool)
                yield pl.read_ipc(io.BytesIO(cells)).select(map(typed.get, columns)), numbers

        empty = pl.DataFrame(schema=dict.fromkeys(rows.columns, pl.String))
        yield Table(empty.select(*typed.values()).schema, count, last_number, parts)
