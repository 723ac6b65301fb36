"""Loads of consumer groups. Their members speak Kafka's protocols, which cost the client least."""

from __future__ import annotations

import asyncio
from typing import Any

from logd.runtime.groups.watch import INTERVAL_MS
from tests.acceptance.limits.records import batch_of
from tests.acceptance.limits.rig import PATIENCE_MS, Rig, ask, expect, share
from tests.support.kafka import producing


class Member:
    """A member with `group.protocol=consumer` that takes what it is given."""

    def __init__(self, link: Any, number: int, group: str = "g") -> None:
        self._link, self._names = link, {"group_id": group, "member_id": f"member-{number}"}
        self._owned: list[Any] = []
        self.epoch = 0

    @property
    def partitions(self) -> int:
        return sum(len(each["partitions"]) for each in self._owned)

    async def join(self, topics: list[str], pattern: str | None = None) -> None:
        await self.beat(
            subscribed_topic_names=topics,
            subscribed_topic_regex=pattern,
            rebalance_timeout_ms=PATIENCE_MS,
        )

    async def beat(self, **more: object) -> None:
        fields = {"member_epoch": self.epoch, "topic_partitions": self._owned, **more}
        answer = await ask(self._link, "ConsumerGroupHeartbeat", 1, **self._names, **fields)
        self.epoch = answer["member_epoch"]
        if answer["assignment"]:
            self._owned = answer["assignment"]["topic_partitions"]


async def _members(rig: Rig, count: int) -> list[Member]:
    node = await rig.coordinator("g")
    return [Member(await rig.kafka(node), number) for number in range(count)]


async def _commit(link: Any, group: str, partitions: int, offset: int = 0) -> None:
    offsets = [{"partition_index": n, "committed_offset": offset} for n in range(partitions)]
    topics = [{"name": "read", "partitions": offsets}]
    await ask(link, "OffsetCommit", 8, group_id=group, topics=topics)


async def _group(rig: Rig, count: int, partitions: int) -> None:
    await rig.admin.create_topic("read", partitions=partitions, replication_factor=1)
    link = await rig.kafka(await rig.coordinator("g"))
    rig.phase("commit")
    await _commit(link, "g", partitions)
    everyone = await _members(rig, count)
    for size in (1, 2, count):
        rig.phase("join")
        present = everyone[:size]
        await asyncio.gather(*(each.join(["read"]) for each in present if not each.epoch))
        while any(each.partitions != partitions // size for each in present):
            await asyncio.gather(*(each.beat() for each in present))
    rig.phase("describe")
    expect("members", len((await rig.admin.describe_group("g")).members), count)
    await ask(link, "ConsumerGroupDescribe", 0, group_ids=["g"])
    await rig.admin.group_lag("g")
    rig.phase("leave")
    await asyncio.gather(*(each.beat(member_epoch=-1) for each in everyone))


async def wide_group(rig: Rig, count: int) -> None:
    await _group(rig, count, 20 * count)


async def members(rig: Rig, count: int) -> None:
    await _group(rig, count, count)


async def classic(rig: Rig, count: int) -> None:
    """A thousand of these members nearly fill the room for subscriptions and assignments."""
    node = await rig.coordinator("g")
    links = [await rig.kafka(node) for _ in range(count)]
    join = {
        "group_id": "g",
        "session_timeout_ms": PATIENCE_MS,
        "rebalance_timeout_ms": PATIENCE_MS,
        "protocol_type": "bench",
        "protocols": [{"name": "range", "metadata": bytes(600)}],
    }
    await ask(links[0], "OffsetFetch", 7, group_id="g")
    rig.phase("join")
    ids = {link: (await link.call("JoinGroup", 5, **join))["member_id"] for link in links}
    joined = await asyncio.gather(
        *(ask(link, "JoinGroup", 5, member_id=ids[link], **join) for link in links)
    )
    expect("members", max(len(each["members"]) for each in joined), count)
    rig.phase("sync")
    sync = {"group_id": "g", "generation_id": joined[0]["generation_id"]}
    plan = {joined[0]["leader"]: [{"member_id": n, "assignment": bytes(200)} for n in ids.values()]}
    await asyncio.gather(
        *(
            ask(link, "SyncGroup", 3, member_id=name, assignments=plan.get(name, []), **sync)
            for link, name in ids.items()
        )
    )
    rig.phase("leave")
    leaving = [{"member_id": name} for name in ids.values()]
    await ask(links[0], "LeaveGroup", 4, group_id="g", members=leaving)


async def subscription(rig: Rig, count: int) -> None:
    """Ten members, and a hundredth of the topics exist."""
    names = [f"{n:075}" for n in range(count)]
    await asyncio.gather(*map(rig.topic, names[::100]))
    rig.phase("join")
    await asyncio.gather(*(each.join(names) for each in await _members(rig, 10)))
    rig.phase("new topic")
    await rig.topic(names[1])


async def patterns(rig: Rig, count: int) -> None:
    await asyncio.gather(*(rig.topic(f"t{n}-a") for n in range(100)))
    rig.phase("join")
    (member,) = await _members(rig, 1)
    await member.join([], "|".join(f"(^t{n}-.*)" for n in range(count)))
    while member.partitions < min(count, 100):
        await member.beat()


async def abandoned(rig: Rig, count: int) -> None:
    await rig.topic("read", 100)
    link, names = await rig.kafka(), [f"group-{n}" for n in range(count)]
    for _ in range(10):
        await ask(link, "Produce", 9, **producing("read", *[batch_of()] * 100))
    rig.phase("commit")
    found = (await ask(link, "FindCoordinator", 4, coordinator_keys=names))["coordinators"]
    links = [{n: await rig.kafka(node) for n, node in rig.nodes.items()} for _ in range(20)]
    await share(
        links,
        enumerate(found),
        lambda to, each: _commit(to[each[1]["node_id"]], each[1]["key"], 100, each[0] % 10),
    )
    rig.phase("lag metrics")
    await rig.scrape()
    await asyncio.sleep(1.2 * INTERVAL_MS / 1000)
    await rig.scrape()
    rig.phase("list")
    expect("groups", len(await rig.admin.list_groups()), count)
    rig.phase("delete the topic")
    await rig.admin.delete_topic("read")


async def settings(rig: Rig, count: int) -> None:
    rig.phase("configure")
    config = {"consumer.session.timeout.ms": 50_000}
    await share([rig.admin] * 50, range(count), lambda it, n: it.configure_group(f"g{n}", config))
