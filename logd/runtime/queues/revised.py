"""Lays the amendments, notes and priorities of jobs over their records."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from logd_wire import RecordView, WireRecord, iter_records, job_headers
from logd_wire.errors import DataLossError
from logd_wire.limits import HEADER_BYTES_MAX, HEADERS_MAX

from logd.queues import steps
from logd.queues.revisions import Revision
from logd.runtime.queues.codec import decode_turn
from logd.storage import LogView


def revised(
    view: LogView, records: Iterable[RecordView], revisions: Mapping[int, Revision]
) -> Iterator[RecordView]:
    """The records as their jobs are at present; on a reader thread. Raises LogdError."""
    # Jobs that fail together share a turn, and tend to run together again.
    turn, notes = 0, dict[int, bytes]()
    for record in records:
        if (revision := revisions.get(record.offset)) is None:
            yield record
            continue
        if revision.note_turn and revision.note_turn != turn:
            turn, notes = revision.note_turn, _notes_in(view, revision.note_turn)
        added: dict[str, bytes] = {}
        if revision.priority is not None:
            added[job_headers.PRIORITY] = b"%d" % revision.priority
        if revision.note_turn:
            added[job_headers.NOTE] = notes.get(record.offset, b"")
        value = _value_at(view, revision.amendment) if revision.amendment else record.value
        yield WireRecord(record.offset, record.timestamp, record.key, value, _with(record, added))


def _with(record: RecordView, added: Mapping[str, bytes]) -> tuple[tuple[str, bytes | None], ...]:
    """A job whose own headers leave no room is delivered as it is, rather than not at all."""
    headers = (*(each for each in record.headers if each[0] not in added), *added.items())
    size = sum(len(name.encode()) + len(value or b"") for name, value in headers)
    return (
        headers if size <= HEADER_BYTES_MAX and len(headers) <= HEADERS_MAX else (*record.headers,)
    )


def _batch_at(view: LogView, offset: int) -> bytes:
    if offset < view.start_offset:
        raise DataLossError(f"the change to a job at offset {offset} is not in the log")
    return view.read(offset, bytes_max=1, limit_offset=view.written_end_offset).records


def _value_at(view: LogView, offset: int) -> bytes | None:
    for record in iter_records(_batch_at(view, offset), verify=False):
        if record.offset == offset:
            return record.value
    raise DataLossError(f"the new data of a job at offset {offset} is not in the log")


def _notes_in(view: LogView, offset: int) -> dict[int, bytes]:
    turn = decode_turn(_batch_at(view, offset))
    found = (step for step in (turn.steps if turn else ()) if isinstance(step, steps.Noted))
    return {job.offset: job.text for step in found for job in step.jobs if job.text}
