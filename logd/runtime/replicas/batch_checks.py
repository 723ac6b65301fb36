"""What a batch has to be before it is appended to a partition."""

from __future__ import annotations

from dataclasses import dataclass

from logd_wire import BatchHeader, RecordView, iter_keys, verify_batch, verify_produced_batch
from logd_wire.errors import ErrorCode, InvalidRecordError, LogdError, RecordTooLargeError
from logd_wire.records import Buffer

from logd.model.topic_config import TopicConfig
from logd.native.produced import produced_header


@dataclass(slots=True)
class Offer:
    """One whole batch, as it is given to a partition."""

    records: Buffer
    leader_epoch: int
    acks: int
    #: None until it is verified.
    header: BatchHeader | None
    #: This node made it, so its size and flags may be what no producer's may.
    own: bool


def check_batch(name: str, config: TopicConfig, offer: Offer) -> BatchHeader:
    """Return the batch's header; `name` is that of the partition. Raises LogdError."""
    records, own = offer.records, offer.own
    # A queue without a limit of its own has one for AMQP and one for producers, at their services.
    is_checked = config.queue is not None and not config.sets_message_bytes
    if len(records) > config.max_message_bytes and not (own or is_checked):
        check_size(name, config, len(records))
    if header := offer.header or produced_header(records):
        return header
    try:
        return verify_batch(records, exact=True) if own else verify_produced_batch(records)
    except LogdError as error:
        error.message = f"batch for {name}: {error.message}"
        raise


def check_size(name: str, config: TopicConfig, size: int) -> None:
    """Raise RecordTooLargeError for a producer's batch that the topic does not take."""
    if size > config.max_message_bytes:
        raise RecordTooLargeError(
            f"batch of {size} bytes for {name}, the topic takes"
            f" {config.max_message_bytes} (max.message.bytes)",
            code=ErrorCode.BATCH_TOO_LARGE,
            hint="send smaller batches, or raise max.message.bytes of the topic",
        )


def check_timestamps(name: str, config: TopicConfig, header: BatchHeader, now_ms: int) -> None:
    """Raise InvalidRecordError for a batch from too far in the future."""
    latest_ms = now_ms + config.message_timestamp_after_max_ms
    newest_ms = max(header.base_timestamp, header.max_timestamp)
    if newest_ms > latest_ms and not config.uses_append_time:
        raise InvalidRecordError(
            f"batch for {name} carries the timestamp {newest_ms}, more than"
            f" {config.message_timestamp_after_max_ms} ms in the future",
            code=ErrorCode.INVALID_TIMESTAMP,
            hint="check the clocks of producer and nodes; "
            "message.timestamp.after.max.ms sets the bound",
        )


def check_records(name: str, config: TopicConfig, batch: Buffer) -> None:
    """Decode a batch where the topic wants that; a record without a key cannot be compacted."""
    if not config.validates_records:
        return
    needs_key = config.compacts
    try:
        for offset, key, _ in iter_keys(batch, verify=False):
            if needs_key and key is None:
                raise InvalidRecordError(
                    f"record {offset} of the batch has no key, and the topic is compacted",
                    hint="give every record a key, or take compact out of cleanup.policy",
                )
    except LogdError as error:
        error.message = f"batch for {name}: {error.message}"
        raise


def size_of(record: RecordView) -> int:
    """Key, value and headers together."""
    size = len(record.key or b"") + len(record.value or b"")
    return size + sum(len(name.encode()) + len(value or b"") for name, value in record.headers)
