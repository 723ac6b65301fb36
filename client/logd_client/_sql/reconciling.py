"""Compares an outbox with its topics, after either was copied, moved or restored."""

from __future__ import annotations

import hashlib
from collections import defaultdict, deque
from collections.abc import Callable
from typing import Any, Final

from logd_wire import Headers, job_headers
from logd_wire.errors import AuthError, LogdError, NotLeaderError, UnknownTopicError

from logd_client._sql.destination import Destination
from logd_client._sql.errors import OutboxDivergedError
from logd_client._sql.publisher import ROUND_ROWS, is_about_row
from logd_client._sql.rows import Row
from logd_client._sql.store import State, Store, logger
from logd_client._sql.topic_ids import origin

#: The clocks of application, relay and nodes may differ by so much.
_SKEW_MS: Final = 300_000
#: By digest, the id and the time of each row.
_Waiting = dict[str, deque[tuple[int, int]]]


def digest(key: bytes | None, value: bytes | None, headers: Headers) -> str:
    """Identifies a row's record. An application may give several records one logd-id."""
    record_id = dict(headers).get(job_headers.ID)
    found = hashlib.blake2b(repr((record_id, key, value is None)).encode(), digest_size=16)
    found.update(value or b"")
    return found.hexdigest()


async def check_nothing_lost(destination: Destination, state: State, *, is_strict: bool) -> None:
    """Raise OutboxDivergedError if the cluster lacks the record that was sent last.

    `is_strict`: also if its topic cannot tell.
    """
    sent, is_found = state.checkpoint.record, False

    def is_it(record: Any) -> bool:
        nonlocal is_found
        is_found = digest(record.key, record.value, record.headers) == str(sent["digest"])
        return is_found

    try:
        topic = await destination.topic(sent["topic"])
        if origin(sent["topic_id"]) not in ("", origin(topic.id)):
            raise UnknownTopicError(topic.name)
        is_sure = await destination.search(topic, sent["ms"] - _SKEW_MS, is_it, waits=True)
    except UnknownTopicError:
        logger.warning(
            "outbox %r has sent its earlier records to a topic %r that this cluster does not have",
            state.outbox,
            sent["topic"],
        )
        return
    except AuthError:
        is_sure = False
    if not is_found and (is_sure or is_strict):
        raise OutboxDivergedError(
            f"the cluster went back in time: topic {sent['topic']!r} "
            f"{'lacks' if is_sure else 'may lack'} records that outbox {state.outbox!r} has "
            "sent and deleted",
            hint="restore the database to a moment before the cluster's backup, or run "
            "`logd outbox resume DATABASE_URL` to go on without those records",
        )


async def delete_sent_rows(
    destination: Destination, store: Store, state: State, *, is_strict: bool
) -> State:
    """Delete the waiting rows whose records are in their topics.

    `is_strict`: the cluster is ahead, so a topic that cannot tell raises OutboxDivergedError.
    """
    topics: dict[str, _Waiting] = {}
    for name, since_ms in await store.topics(state.outbox):
        # A large backlog is read only if its topic has a record that is as young.
        if is_strict or await _has_records(destination, name, since_ms):
            topics[name] = defaultdict(deque)
    after = -1
    while topics and (rows := await store.oldest(state.outbox, ROUND_ROWS, after=after)):
        after = rows[-1].id
        for row in (row for row in rows if row.topic in topics):
            same = topics[row.topic][digest(row.key, row.value, row.wire_headers())]
            same.append((row.id, row.created_ms - (_SKEW_MS if is_strict else 0)))
    for name, waiting in topics.items():
        sent, doubt = await _find(destination, name, waiting, is_strict=is_strict)
        for start in range(0, len(sent), ROUND_ROWS):
            state = await store.change(state, state.pending, sent=sent[start : start + ROUND_ROWS])
        if sent:
            what = "%d rows of outbox %r are in topic %r already, and are not sent again"
            logger.warning(what, len(sent), state.outbox, name)
        if doubt and is_strict:
            raise OutboxDivergedError(
                f"database {store.pool.source.where} is a copy or went back in time, and "
                f"{sum(map(len, waiting.values()))} rows of outbox {state.outbox!r} may be in "
                f"topic {name!r} already: {doubt}",
                hint="run `logd outbox resume DATABASE_URL` to send them with the same logd-id, "
                "or delete them from logd_outbox",
            )
    return state


async def find_sent_rows(destination: Destination, rows: list[Row]) -> set[int]:
    """The ids of those rows, all of one topic, whose records are found there."""
    if not rows:
        return set()
    waiting: _Waiting = defaultdict(deque)
    for row in rows:
        waiting[digest(row.key, row.value, row.wire_headers())].append((row.id, row.created_ms))
    sent, _ = await _find(destination, rows[0].topic, waiting, is_strict=False)
    return set(sent)


async def _has_records(destination: Destination, name: str, since_ms: int) -> bool:
    seen = []

    def is_last(record: Any) -> bool:
        seen.append(record)
        return True

    await _search(destination, name, since_ms, is_last, is_strict=False)
    return bool(seen)


async def _find(
    destination: Destination, name: str, waiting: _Waiting, *, is_strict: bool
) -> tuple[list[int], str]:
    """Take the rows out of `waiting` that the topic has. Also returns why it may have had more."""
    sent: list[int] = []

    def is_last(record: Any) -> bool:
        key = digest(record.key, record.value, record.headers)
        if (same := waiting.get(key)) and same[0][1] <= record.timestamp_ms:
            sent.append(same.popleft()[0])
            if not same:
                del waiting[key]
        return not waiting

    if not waiting:
        return sent, ""
    since_ms = min(ms for same in waiting.values() for _, ms in same)
    return sent, await _search(destination, name, since_ms, is_last, is_strict=is_strict)


async def _search(
    destination: Destination,
    name: str,
    since_ms: int,
    is_last: Callable[[Any], bool],
    *,
    is_strict: bool,
) -> str:
    """Why the search is incomplete; empty: it is complete."""
    try:
        topic = await destination.topic(name)
        if not await destination.search(topic, max(0, since_ms), is_last, waits=is_strict):
            return "it may have dropped them by compaction or retention"
    except AuthError:
        return "the relay may not read it"
    except NotLeaderError:
        if is_strict:
            raise
        return "it is offline"
    except LogdError as error:
        if not (isinstance(error, UnknownTopicError) or is_about_row(error)):
            raise
    return ""
