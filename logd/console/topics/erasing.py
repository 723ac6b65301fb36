"""Erasing the key of a search, after a preview."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from logd_client import TopicInfo
from logd_wire.errors import TimeoutError as ErasureTimeoutError
from logd_wire.words import counted

from logd.console.formats import clip
from logd.console.topics.actions import confirm_for
from logd.console.topics.decoding import Decoding, stored_of
from logd.console.topics.keys import search_all
from logd.console.topics.matching import RawRecord, Search, key_shown_as
from logd.console.web import PageRequest, Problem, Response, command_on
from logd.reports.erasure import ErasurePreview, out_of_reach

_WAIT_S: Final = 10.0
_PARTITIONS_SHOWN: Final = 20


async def erase(request: PageRequest) -> Response:
    topic, key = await request.admin.describe_topic(request.path["name"]), request.required("key")
    await request.admin.erase_keys(topic.name, [key_shown_as(key)], validate_only=True)
    stored, text = _asked(request), ""
    if not stored:
        preview, doubt = await _preview(request, topic, key)
        stored, text = sorted(preview.stored), _in_words(topic, preview, doubt)
    shown = _command(topic, stored)
    if ask := confirm_for(
        request,
        topic,
        f"Erase the key {clip(key, 100)}?",
        text,
        command=shown,
        button="Erase key",
        stored=".".join(each.hex() for each in stored),
    ):
        return ask
    # Without the key, which the address would carry into the browser's history again.
    to, copies = request.url("topics", topic.name), ", ".join(out_of_reach(topic))
    try:
        await request.admin.erase_keys(topic.name, stored, timeout=_WAIT_S)
    except ErasureTimeoutError as error:
        waiting = command_on(("topic", "erase"), topic.name, "--wait")
        return request.done(f"Not finished yet: {error.message}.", to=to, command=waiting)
    return request.done(f"Erased the key. Not reached: {copies}.", to=to, command=shown)


def _asked(request: PageRequest) -> list[bytes]:
    """The stored keys that the question was about."""
    try:
        return [bytes.fromhex(each) for each in request.text("stored").split(".") if each]
    except ValueError:
        raise Problem(400, "The question has been changed", hint="Search again.") from None


async def _preview(request: PageRequest, topic: TopicInfo, key: str) -> tuple[ErasurePreview, str]:
    """The records that the search shows: also those whose key it decodes or escapes."""
    preview, search, decoding = (
        ErasurePreview([key_shown_as(key)]),
        Search("", key),
        Decoding(request),
    )

    async def note(records: list[RawRecord]) -> None:
        keys = await decoding.records([each._replace(value=None) for each in records])
        for each in search.matching(keys):
            preview.add(stored_of(each.key) or b"", each.partition, each.offset)

    return preview, await search_all(request, topic, note)


def _in_words(topic: TopicInfo, preview: ErasurePreview, doubt: str) -> str:
    found = preview.partitions
    places = [f"{each.records:,} in partition {each.partition}" for each in found]
    if len(places) > _PARTITIONS_SHOWN:
        places[_PARTITIONS_SHOWN:] = [f"others in {len(places) - _PARTITIONS_SHOWN:,} more"]
    records = f"{'at least ' * bool(doubt)}{counted(preview.records, 'record')}"
    where = f": {', '.join(places)}" if places else ""
    return (
        f"{doubt} This erases {records} from {topic.shown_name} for good{where}. It covers all "
        f"partitions, whatever the search shows, but not {', '.join(out_of_reach(topic))}."
    ).lstrip()


def _command(topic: TopicInfo, stored: list[bytes]) -> str:
    texts, options = [each.hex() for each in stored], ["--hex"]
    with suppress(UnicodeDecodeError):
        if all(each.decode().isprintable() for each in stored):
            texts, options = [each.decode() for each in stored], []
    options += [word for each in texts for word in ("--key", each)]
    return command_on(("topic", "erase"), topic.name, *options, "-y")
