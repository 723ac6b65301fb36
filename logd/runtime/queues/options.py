"""The options that a producer's batch carries in its record headers."""

from __future__ import annotations

import re
from hashlib import blake2b
from operator import itemgetter, sub
from typing import Final

from logd_wire import (
    BatchHeader,
    Buffer,
    RecordView,
    iter_keys,
    iter_records,
    job_headers,
    read_header,
)
from logd_wire.batch import CODEC_MASK
from logd_wire.compression import decompress
from logd_wire.errors import InvalidRecordError, LogdError
from logd_wire.limits import BATCH_HEADER_BYTES

from logd.model.queue_config import QUORUM, QUORUM_PRIORITY_MAX, QueueConfig
from logd.model.trailers import body_bytes
from logd.model.work import DELAY_MS_MAX, Placement
from logd.queues.arrivals import Options, used
from logd.runtime.queues.job_terms import TERM_HEADERS

ID_BYTES_MAX: Final = 255
PRIORITY_MAX: Final = 2**21
_TIME_MS_MAX: Final = 2**62
_CONTROLS: Final = (
    "open",
    "adopter",
    "join",
    "phase",
    "overlap",
    "retired",
    "resume",
    "ticks",
    "amends",
)
#: A record with one of these headers may have a role.
_MARKS: Final = ("kind", "children", "to", "parent", "from", "cron", "every", *_CONTROLS)
_MARK_HEADERS: Final = frozenset(f"logd-{name}" for name in _MARKS)
_OPTION: Final = re.compile(
    rb"logd-(?:id|dedup|keep-|delay|ttl|priority|place|%s)" % "|".join(_MARKS).encode()
)
_TASK: Final = re.compile(job_headers.NAME.encode())
_QUORUM_OPTION: Final = re.compile(rb"-priority")
_PLACEMENTS: Final[dict[bytes | None, str]] = {each.encode(): each.value for each in Placement}
#: The byte of a batch's header that has its codec.
_CODEC_AT: Final = 22
_KEY: Final = itemgetter(1)
#: Name, value, and the rule that the value breaks.
_BadHeader = tuple[str, bytes | None, str]


def options_of(batch: Buffer, config: QueueConfig, header: BatchHeader | None = None) -> Options:
    """Raises InvalidRecordError for a bad option, and what decoding raises."""
    header = header or read_header(batch)
    area: Buffer = memoryview(batch)[BATCH_HEADER_BYTES:]
    if header.attributes & CODEC_MASK:
        area = decompress(area, header.compression)
    size = header.records_count
    is_quorum = config.type == QUORUM
    has_options = _OPTION.search(area) or (is_quorum and _QUORUM_OPTION.search(area))
    options = _from_headers(batch, size, is_quorum) if has_options else Options(size)
    if config.uses_keys:
        options.keys = [key_hash(key) for _, key, _ in iter_keys(batch)]
    elif _TASK.search(area):
        # A sender may come before the worker that declares the queue's limits for keys.
        keys = [key for _, key, _ in iter_keys(batch)]
        if keys.count(None) < size:
            options.keys = list(map(key_hash, keys))
    if config.max_length_bytes >= 0:
        options.sizes = list(map(body_bytes, iter_records(batch)))
    return options


def has_plain_jobs(batch: bytes) -> bool:
    """Whether the records of a verified batch decode, and have neither keys nor options."""
    if batch[_CODEC_AT] & CODEC_MASK or _OPTION.search(batch) or _QUORUM_OPTION.search(batch):
        return False
    try:
        return set(map(_KEY, iter_keys(batch, verify=False))) == {None}
    except LogdError:
        return False


def key_hash(key: bytes | None) -> int:
    """Two keys with one hash share their limit, which breaks no order."""
    if key is None:
        return 0
    return int.from_bytes(blake2b(key, digest_size=7).digest(), "little") + 1


def _from_headers(batch: Buffer, size: int, is_quorum: bool) -> Options:
    delays, ranks, ttls, ids = [0] * size, [0] * size, [-1] * size, [b""] * size
    dues = [0] * size
    numbers = {
        job_headers.DUE: (dues, _TIME_MS_MAX),
        job_headers.DELAY: (delays, DELAY_MS_MAX),
        job_headers.PRIORITY: (ranks, PRIORITY_MAX),
        job_headers.TTL: (ttls, DELAY_MS_MAX),
    }
    # A message with a priority goes ahead of those without, which have rank 0 and need no header.
    ahead, is_marked = [0] * size, False
    numbers |= {"amqp-priority": (ahead, QUORUM_PRIORITY_MAX)} if is_quorum else {}
    valued = {*numbers, *TERM_HEADERS, job_headers.ID, job_headers.PLACE}
    bad: dict[int, _BadHeader] = {}
    with_terms: dict[int, RecordView] = {}
    placements: dict[int, str] = {}
    for index, record in enumerate(iter_records(batch)):
        for name, value in record.headers:
            if name not in valued:
                is_marked = is_marked or name in _MARK_HEADERS
            elif name in numbers:
                column, most = numbers[name]
                number = int(value) if value and len(value) < 20 and value.isdigit() else -1
                if not 0 <= number <= most:
                    bad.setdefault(index, (name, value, f"decimal digits from 0 to {most}"))
                column[index] = number
            elif name == job_headers.ID:
                ids[index] = value or b""
                if not 0 < len(ids[index]) <= ID_BYTES_MAX:
                    bad.setdefault(index, (name, value, f"1 to {ID_BYTES_MAX} bytes"))
            elif name in TERM_HEADERS:
                with_terms[index] = record
            elif value in _PLACEMENTS:
                placements[index] = _PLACEMENTS[value]
    _refuse_any(bad)
    ranks = list(map(sub, ranks, ahead)) if any(ahead) else ranks
    has_ttl = max(ttls, default=-1) >= 0
    columns = used(delays), used(ranks), ttls if has_ttl else (), used(ids)
    return Options(
        size,
        *columns,
        is_marked=is_marked,
        with_terms=with_terms,
        placements=placements,
        dues=used(dues),
    )


def _refuse_any(bad: dict[int, _BadHeader]) -> None:
    if bad:
        raise _refusal(bad)


def _refusal(bad: dict[int, _BadHeader]) -> InvalidRecordError:
    index, (name, value, rule) = next(iter(bad.items()))
    error = InvalidRecordError(
        f"record {index} of the batch has the header {name}={value and value[:40]!r}",
        hint=f"in a queue, {name} takes {rule}",
    )
    error.faults = tuple((at, f"{name} takes {rule}") for at, (name, _, rule) in bad.items())
    return error
