"""Loads of share groups. All groups have one coordinator, and all partitions one leader."""

from __future__ import annotations

import asyncio
import itertools
from typing import Any, Final

from logd.groups.share.window import Verdict
from logd.runtime.groups.coordinator import partition_of
from tests.acceptance.limits.records import batch_of
from tests.acceptance.limits.rig import PATIENCE_MS, Rig, ask, expect, share
from tests.support.kafka import producing

_SETTINGS: Final[dict[str, str | int]] = {
    "share.auto.offset.reset": "earliest",
    "share.record.lock.duration.ms": PATIENCE_MS,
    "share.session.timeout.ms": PATIENCE_MS,
}
#: Each partition has two records: one is accepted, and the other is locked when its member leaves.
_RECORDS: Final = 2
_ACCEPT_FIRST: Final = {"first_offset": 0, "last_offset": 0, "acknowledge_types": [Verdict.ACCEPT]}

#: Partitions, by the id of their topic.
_Partitions = dict[bytes, set[int]]


def _named(partitions: _Partitions, *acknowledgements: object) -> list[Any]:
    def one(number: int) -> Any:
        return {"partition_index": number, "acknowledgement_batches": list(acknowledgements)}

    return [{"topic_id": it, "partitions": list(map(one, of))} for it, of in partitions.items()]


class Member:
    """A member of a share group, with a share session on a connection of its own."""

    def __init__(self, link: Any, group: str, number: int) -> None:
        self._link, self._names = link, {"group_id": group, "member_id": f"member-{number}"}
        self._member_epoch, self._session_epochs = 0, itertools.count()
        self._assigned: _Partitions = {}
        self._locked: _Partitions = {}

    @property
    def locked_partitions(self) -> int:
        return sum(map(len, self._locked.values()))

    async def beat(self, coordinator: Any, **more: object) -> None:
        fields = {"member_epoch": self._member_epoch, **self._names, **more}
        answer = await ask(coordinator, "ShareGroupHeartbeat", 1, **fields)
        self._member_epoch = answer["member_epoch"]
        if answer["assignment"]:
            topics = answer["assignment"]["topic_partitions"]
            self._assigned = {each["topic_id"]: set(each["partitions"]) for each in topics}

    async def fetch(self) -> None:
        """A partition that is not ready answers a later fetch. `ask` would repeat the epoch."""
        epoch = next(self._session_epochs)
        answer = await self._link.call(
            "ShareFetch",
            2,
            share_session_epoch=epoch,
            topics=[] if epoch else _named(self._assigned),
            max_records=1 << 20,
            max_wait_ms=100,
            min_bytes=1,
            **self._names,
        )
        expect("the error of ShareFetch", answer["error_code"], 0)
        for topic in answer["responses"]:
            for each in topic["partitions"]:
                if each["acquired_records"]:
                    self._locked.setdefault(topic["topic_id"], set()).add(each["partition_index"])

    async def accept(self) -> None:
        epoch, topics = next(self._session_epochs), _named(self._locked, _ACCEPT_FIRST)
        fields = {"share_session_epoch": epoch, "topics": topics, **self._names}
        await ask(self._link, "ShareAcknowledge", 2, **fields)

    async def leave(self, coordinator: Any) -> None:
        self._link.close()
        await self.beat(coordinator, member_epoch=-1)


async def _topics(rig: Rig, count: int, partitions: int) -> list[str]:
    names, links = [f"read-{n}" for n in range(count)], [await rig.kafka() for _ in range(10)]
    batches = [batch_of([[]] * _RECORDS)] * partitions

    async def fill(link: Any, name: str) -> None:
        await rig.topic(name, partitions)
        await ask(link, "Produce", 9, **producing(name, *batches))

    await share(links, names, fill)
    return names


async def _load(rig: Rig, *, groups: int, members: int, topics: int, partitions: int) -> None:
    read = await _topics(rig, topics, partitions)
    fitting = (name for name in map(str, itertools.count()) if partition_of(name) == 0)
    names = list(itertools.islice(fitting, groups))
    await share([rig.admin] * 50, names, lambda it, name: it.configure_group(name, _SETTINGS))
    node = await rig.coordinator(names[0])
    links = [await rig.kafka(node) for _ in range(200)]
    everyone = [Member(await rig.kafka(), name, n) for name in names for n in range(members)]
    rig.phase("join")
    await share(links, everyone, lambda link, it: it.beat(link, subscribed_topic_names=read))
    await share(links, everyone, lambda link, it: it.beat(link))
    rig.phase("fetch")
    while sum(each.locked_partitions for each in everyone) < groups * topics * partitions:
        await asyncio.gather(*(each.fetch() for each in everyone))
    rig.phase("acknowledge")
    await asyncio.gather(*(each.accept() for each in everyone))
    rig.phase("describe")
    described = (await ask(links[0], "ShareGroupDescribe", 1, group_ids=names))["groups"]
    expect("members", sum(len(each["members"]) for each in described), len(everyone))
    await rig.admin.describe_group(names[0])
    await rig.scrape()
    rig.phase("leave")
    await share(links, everyone, lambda link, it: it.leave(link))
    rig.phase("delete a topic")
    await rig.admin.delete_topic(read[0])


async def many_groups(rig: Rig, count: int) -> None:
    await _load(rig, groups=count, members=2, topics=1, partitions=50)


async def many_topics(rig: Rig, count: int) -> None:
    await _load(rig, groups=5, members=1, topics=count, partitions=10)


async def many_members(rig: Rig, count: int) -> None:
    await _load(rig, groups=1, members=count, topics=1, partitions=50 * count)
