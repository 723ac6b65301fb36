"""The one place that decides what compiled code may do with a partition.

`Broker.append` and `Partition.submit` define which batches are taken, and `Broker.find` who may
read. The terms allow only what those would, in the partition's present state. Whatever changes
that state calls `Tail.note_change`, after which the tail asks again.

tests/integration/gathering/test_topic_settings.py compares both paths for every topic setting.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from logd_wire.batch import INT64_MAX

from logd.model.topic_config import TopicConfig

_NONE: Final = -1


class Standing(NamedTuple):
    """What a partition's terms depend on, besides its settings."""

    #: The epoch that this node has begun to lead in, if any.
    led_epoch: int | None
    in_sync: int
    min_isr: int
    #: Whether the compressor may hold batches, which later ones must not pass.
    uses_compressor: bool
    checks_records: bool
    #: False if the log is closed, or another node may lead by now.
    is_served: bool
    high_watermark: int
    stable_end: int
    start_offset: int


class TailTerms(NamedTuple):
    """What a tail may do without Python. `tail_terms` in tails.h has the same order."""

    #: The leader epoch in which inlets may gather batches within the next two bounds; -1: none.
    write_epoch: int
    batch_bytes_max: int
    ahead_ms_max: int
    #: Python must see the records of gathered batches before they are appended.
    checks_records: bool
    #: The leader epoch in which readers may be answered with the next two offsets; -1: none.
    read_epoch: int
    high_watermark: int
    start_offset: int
    in_sync: int


def terms_of(config: TopicConfig, standing: Standing) -> TailTerms:
    epoch = _NONE if standing.led_epoch is None or config.queue else standing.led_epoch
    may_write = standing.in_sync >= standing.min_isr and not (
        config.refuses_writes or standing.uses_compressor
    )
    # A transaction that holds readers back needs the list of those that were aborted.
    may_read = standing.stable_end == standing.high_watermark and not config.is_restoring
    return TailTerms(
        epoch if may_write else _NONE,
        config.max_message_bytes,
        min(config.message_timestamp_after_max_ms, INT64_MAX),
        standing.checks_records,
        epoch if may_read and standing.is_served else _NONE,
        standing.high_watermark,
        standing.start_offset,
        standing.in_sync,
    )
