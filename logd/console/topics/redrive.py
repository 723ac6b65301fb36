"""Sends dead letters back to the topics in which they have failed."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import aclosing
from typing import Final

from logd_client import TopicInfo, TopicPartition
from logd_wire.limits import MIB
from logd_wire.words import counted

from logd.console.topics.actions import confirm_for
from logd.console.topics.dead_letter_watch import unread_spans
from logd.console.topics.matching import RawRecord
from logd.console.topics.reading import Reader, Spans
from logd.console.topics.view import reader_of
from logd.console.topics.whole import consume_command, record_at
from logd.console.web import PageRequest, Problem, Response, command_on
from logd.model.share_letters import WHY_BARE
from logd.model.share_settings import DEAD_LETTER_COPY
from logd.reports.attention import REDRIVE_GROUP, redrive_group_of
from logd.reports.dead_letters import (
    HEADER_PREFIX,
    HEADER_PREFIXES,
    DeadLetter,
    dead_letter_of,
    redrive_command,
)

#: One request reads about so much, and holds it in memory.
RECORDS_MAX: Final = 20_000
_BYTES_MAX: Final = 32 * MIB
_SEND_MS: Final = 30_000

_Letters = Sequence[tuple[RawRecord, DeadLetter]]


async def redrive_one(request: PageRequest) -> Response:
    """Send one dead letter back. No offset remembers that."""
    topic, record = await record_at(request)
    if (letter := dead_letter_of(record)) is None:
        hint = f"It has no header {HEADER_PREFIX}topic that names another topic."
        raise Problem(400, "This record is no dead letter", hint=hint)
    if not letter.is_copy:
        hint = f"It only names an offset. The group's {DEAD_LETTER_COPY.name} copies records."
        raise Problem(400, "This dead letter has no record to send back", hint=hint)
    letters = [(record, letter)]
    origins = await _origins(request, letters)
    shown = f"{consume_command(record)} | {command_on(('produce',), letter.topic, '-J')}"
    if ask := _ask(request, topic, letters, "It stays among the dead letters too.", command=shown):
        return ask
    await _send(request, letters, origins)
    to = request.url("topics", topic.name)
    return request.done(f"Sent {_in_words(letters)}.", to=to, command=shown)


async def redrive(request: PageRequest) -> Response:
    """Send back what none of the `_groups` has committed, and commit it once it is stored."""
    topic = await request.admin.describe_topic(request.path["name"])
    groups = await _groups(request, topic.name)
    with request.slot():
        async with request.site.redriving, reader_of(request, topic.name) as reader:
            return await _redrive(request, topic, reader, groups)


async def _groups(request: PageRequest, topic: str) -> list[str]:
    """The groups that keep the progress. Whoever may use both keeps them in step."""
    if request.identity.mode != "enforced":
        return [REDRIVE_GROUP]
    allowed, refusals = [], []
    for group in (REDRIVE_GROUP, redrive_group_of(topic)):
        try:
            await request.require("READ", "group", group)
            allowed.append(group)
        except Problem as refusal:
            refusals.append(refusal)
    if not allowed:
        raise refusals[-1]
    return allowed


async def _redrive(
    request: PageRequest, topic: TopicInfo, reader: Reader, groups: list[str]
) -> Response:
    unread = await unread_spans(request.clients, reader, topic, groups)
    letters, reached, bare = await _read(reader, _as_asked(unread, request.text("asked")))
    to = request.url("topics", topic.name)
    if not letters and not bare:
        return request.done(f"Group {groups[0]} has no dead letters left to send back.", to=to)
    origins = await _origins(request, letters)
    # No command sorts records by a header.
    shown = redrive_command(topic.name, min(origins), groups[0]) if len(origins) == 1 else ""
    has_more = any(reached[number] < span.stop for number, span in unread.items())
    more = " More records follow; send those back next." if has_more else ""
    uncopied, asked = f"{counted(bare, 'dead letter')} without a copy", json.dumps(reached)
    if letters:
        note = (
            f"These are the ones that group {groups[0]} has not sent yet, even if another group "
            f"has handled them.{f' This skips {uncopied}.' if bare else ''}{more}"
        )
        ask = _ask(request, topic, letters, note, command=shown, asked=asked)
    else:
        text = f"There is nothing to send back: {WHY_BARE}. Nothing is deleted.{more}"
        question = f"Skip {uncopied}?"
        ask = confirm_for(request, topic, question, text, button="Skip", command="", asked=asked)
    if ask:
        return ask
    # A group that cannot commit, because it has members, must refuse before anything is sent.
    await _commit(
        request, topic, groups, {number: span.start for number, span in unread.items() if span}
    )
    await _send(request, letters, origins)
    await _commit(request, topic, groups, {n: offset for n, offset in reached.items() if unread[n]})
    sent = f"Sent {_in_words(letters)}." if letters else ""
    skipped = f" Skipped {uncopied}: {WHY_BARE}." if bare else ""
    return request.done(f"{sent}{skipped}{more}".lstrip(), to=to, command=shown)


def _as_asked(unread: Spans, asked: str) -> Spans:
    """Only what the question counted is sent, so a second click sends nothing."""
    if not asked:
        return unread
    try:
        ends = dict(json.loads(asked))
        return {n: span[: max(ends.get(str(n), 0) - span.start, 0)] for n, span in unread.items()}
    except (ValueError, TypeError, RecursionError):
        raise Problem(400, "The field `asked` is damaged", hint="Send them back again.") from None


async def _read(reader: Reader, spans: Spans) -> tuple[_Letters, dict[int, int], int]:
    """The first copies in `spans`, the offsets behind them, and how many letters had no copy."""
    letters: list[tuple[RawRecord, DeadLetter]] = []
    reached, count, size = {number: span.start for number, span in spans.items()}, 0, 0
    bare = 0
    async with aclosing(reader.read(spans)) as found:
        async for records in found:
            for record in records:
                if count >= RECORDS_MAX or size >= _BYTES_MAX:
                    return letters, reached, bare
                if (letter := dead_letter_of(record)) and letter.is_copy:
                    letters.append((record, letter))
                elif letter:
                    bare += 1
                parts = (record.key, record.value, *(value for _, value in record.headers))
                count, size = count + 1, size + sum(len(each or b"") for each in parts)
                reached[record.partition] = record.offset + 1
    return letters, {number: span.stop for number, span in spans.items()}, bare


async def _origins(request: PageRequest, letters: _Letters) -> dict[str, range]:
    """The partitions of each topic to send to. A producer would create one that does not exist."""
    origins = {}
    for name in sorted({letter.topic for _, letter in letters}):
        origins[name] = range(len((await request.admin.describe_topic(name)).partitions))
        await request.require("WRITE", "topic", name)
    return origins


def _in_words(letters: _Letters) -> str:
    topics = ", ".join(sorted({letter.topic for _, letter in letters}))
    return f"{counted(len(letters), 'dead letter')} back to {topics}"


def _ask(
    request: PageRequest, topic: TopicInfo, letters: _Letters, note: str, **rest: str
) -> Response | None:
    text = f"Every group there gets what is sent, after newer records with the same key. {note}"
    question = f"Send {_in_words(letters)}?"
    return confirm_for(request, topic, question, text, button="Send back", **rest)


async def _send(request: PageRequest, letters: _Letters, origins: dict[str, range]) -> None:
    limits = {"max_block_ms": _SEND_MS, "delivery_timeout_ms": _SEND_MS}
    async with request.clients.producer(**limits) as producer:
        deliveries = [
            await producer.send(
                letter.topic,
                record.value,
                key=record.key,
                headers=[
                    each for each in record.headers if not each[0].startswith(HEADER_PREFIXES)
                ],
                partition=letter.partition if letter.partition in origins[letter.topic] else None,
            )
            for record, letter in letters
        ]
        for delivery in deliveries:
            await delivery


async def _commit(
    request: PageRequest, topic: TopicInfo, groups: list[str], offsets: dict[int, int]
) -> None:
    places = {TopicPartition(topic.name, number): offset for number, offset in offsets.items()}
    for group in groups:
        await request.admin.alter_group_offsets(group, places, dry_run=False)
