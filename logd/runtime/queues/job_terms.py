"""The headers by which a job asks for deduplication, and for removals at its end."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from logd_wire import RecordView
from logd_wire.errors import OverloadedError

from logd.model.removal import RULE_SYNTAX, parse_rule
from logd.model.work import DELAY_MS_MAX
from logd.queues.arrivals import Options, used
from logd.queues.deduplication import CLAIMS_MAX, ID_BYTES_MAX, Deduplication
from logd.queues.duplicates import DeduplicationTerms
from logd.queues.removal import RULE_SEPARATOR
from logd.runtime.queues.fields import Fields

_ID, _TTL, _MODE = "logd-dedup", "logd-dedup-ttl", "logd-dedup-mode"
_KEEP_DONE, _KEEP_FAILED = "logd-keep-done", "logd-keep-failed"
TERM_HEADERS: Final = frozenset({_ID, _TTL, _MODE, _KEEP_DONE, _KEEP_FAILED})
_MODES: Final = (b"extend", b"replace", b"reschedule", b"keep-last")


def read_terms(options: Options, queue: str) -> list[str]:
    """Give `options` the terms of the records in `options.with_terms`. Raises InvalidRecordError.

    Returns the queues in which a rule removes other jobs than its own, which needs a right.
    """
    records: Mapping[int, RecordView] = options.with_terms or {}
    options.with_terms = None
    removals, deduplications = [b""] * options.size, {}
    trimmed: dict[str, None] = {}
    for index, record in records.items():
        fields = Fields(record, index)
        if _ID in fields or _TTL in fields or _MODE in fields:
            deduplications[index] = _deduplication_of(fields)
        if _KEEP_DONE in fields or _KEEP_FAILED in fields:
            if _removes_others(fields, _KEEP_DONE) | _removes_others(fields, _KEEP_FAILED):
                trimmed[fields.get("logd-to").decode(errors="replace") or queue] = None
            removals[index] = _joined(fields.get(_KEEP_DONE), fields.get(_KEEP_FAILED))
    options.removals, options.deduplications = used(removals), deduplications
    return list(trimmed)


def _removes_others(fields: Fields, name: str) -> bool:
    if name not in fields:
        return False
    if (rule := parse_rule(fields.get(name))) is None:
        raise fields.invalid(name, RULE_SYNTAX)
    return rule.removes_others


@lru_cache(maxsize=256)
def _joined(done: bytes, failed: bytes) -> bytes:
    """Cached, so that the jobs with the same rules share one object."""
    return done + RULE_SEPARATOR + failed


def _deduplication_of(fields: Fields) -> DeduplicationTerms:
    dedup_id = fields.required(_ID, ID_BYTES_MAX)
    modes = fields.get(_MODE).split(b",") if _MODE in fields else []
    if not all(mode in _MODES for mode in modes):
        raise fields.invalid(_MODE, f"any of {b', '.join(_MODES).decode()}, with commas")
    ttl_ms = fields.number(_TTL, 0, DELAY_MS_MAX, 0)
    terms = DeduplicationTerms(dedup_id, ttl_ms, *(mode in modes for mode in _MODES))
    if terms.replace and terms.reschedule:
        raise fields.invalid(_MODE, "replace or reschedule, not both")
    is_open_leaf = "logd-open" in fields and "logd-children" not in fields
    if "logd-parent" in fields and (terms.keep_last or not is_open_leaf):
        raise fields.refusal("is a child with deduplication", "deduplicate the root of its flow")
    if terms.keep_last and "logd-children" in fields:
        raise fields.refusal("has children and the mode keep-last", "leave out one of them")
    return terms


def check_claims(known: Deduplication, options: Options, most: int = CLAIMS_MAX) -> None:
    """Raise OverloadedError if the partition has no room for the batch's deduplication ids."""
    ids = {terms.id for terms in (options.deduplications or {}).values()}
    new = sum(each not in known.claims for each in ids)
    if new and len(known.claims) + new > most:
        raise OverloadedError(
            f"the partition holds {len(known.claims)} deduplication ids, and may hold {most}",
            hint="shorten their ttl, work the queue off, or give it more partitions",
            retriable=False,
        )
