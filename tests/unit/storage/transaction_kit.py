"""Transactions for the tests of storage: writing them, and reading as a Kafka client does."""

from __future__ import annotations

from logd_wire import decode_batch, read_header
from logd_wire.batch import TRANSACTIONAL_BIT, with_header
from logd_wire.control import encode_marker, read_marker

from tests.unit.storage.compaction_kit import batch_of
from tests.unit.storage.kit import append, read_from


def transactional(batch):
    header = read_header(batch)
    attributes = header.attributes | TRANSACTIONAL_BIT
    return with_header(batch, header._replace(attributes=attributes))[0]


def send(log, producer_id, *puts, epoch=0, sequence=0):
    """Append one transactional batch; return its offset."""
    batch = batch_of(puts or [(b"k", b"v")], producer=(producer_id, epoch, sequence))
    return append(log, transactional(batch)).base_offset


def end(log, producer_id, *, commit, epoch=1):
    """Append a marker; return its offset."""
    return append(log, encode_marker(producer_id, epoch, commit, 0)).base_offset


def committed(view, start, stable_end):
    """(offset, key, value) of what one fetch shows, by the rule of Java's client and librdkafka."""
    waiting = sorted(view.aborted(start, stable_end), key=lambda each: each.first_offset)
    aborting, shown = set(), []
    for stored in read_from(view, start):
        header = read_header(stored.data)
        if header.base_offset >= stable_end:
            break
        while waiting and waiting[0].first_offset <= header.last_offset:
            aborting.add(waiting.pop(0).producer_id)
        if (marker := read_marker(stored.data, 0, header)) is not None:
            if not marker.commit:
                aborting.discard(header.producer_id)
        elif not (header.is_transactional and header.producer_id in aborting):
            shown += [(each.offset, each.key, each.value) for each in decode_batch(stored.data)]
    return [each for each in shown if start <= each[0] < stable_end]
