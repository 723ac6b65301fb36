"""The cluster level that large batches and jobs need before their first use.

An older node takes a batch above 8 MiB for damage, and fails a job above 1 MiB as unreadable.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from logd_wire import RecordView
from logd_wire.errors import ErrorCode, LogdError, RecordTooLargeError
from logd_wire.limits import BASE_RECORD_BYTES_MAX

from logd.model.levels import LARGE_LEVEL, TRAILER_LEVEL
from logd.model.trailers import trailer_sizes
from logd.runtime.quorum.levels import Metadata, require_level


async def admit_jobs(metadata: Metadata, records: Iterable[RecordView]) -> None:
    """Raise LogdError unless every node can deliver these. At the level, none is looked at."""
    if metadata.image.level < LARGE_LEVEL:
        size = max(map(size_of, records), default=0)
        if size > BASE_RECORD_BYTES_MAX:
            await admit_large(metadata, f"a message of {size} bytes")


async def admit_messages(metadata: Metadata, records: Collection[RecordView]) -> None:
    """As `admit_jobs`, for AMQP messages, whose properties may be large too."""
    if metadata.image.level < TRAILER_LEVEL and any(map(trailer_sizes, records)):
        await admit_large(metadata, "a message with over 64 KiB of properties", TRAILER_LEVEL)
    await admit_jobs(metadata, records)


async def admit_large(metadata: Metadata, what: str, level: int = LARGE_LEVEL) -> None:
    """Raise the level for `what`, or RecordTooLargeError that names the nodes in the way."""
    try:
        await require_level(metadata, level, what)
    except LogdError as error:
        if error.code is not ErrorCode.UNSUPPORTED_VERSION:
            raise
        # Clients of every protocol know this code, and divide the batch or give it up.
        raise RecordTooLargeError(
            f"{what} is too large: {error.message}", code=ErrorCode.BATCH_TOO_LARGE, hint=error.hint
        ) from None


def size_of(record: RecordView) -> int:
    """Key, value and headers together."""
    size = len(record.key or b"") + len(record.value or b"")
    return size + sum(len(name.encode()) + len(value or b"") for name, value in record.headers)
