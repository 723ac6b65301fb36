"""A member of a share group that calls the Kafka handlers of a cluster in memory."""

from __future__ import annotations

import asyncio
from contextvars import copy_context
from typing import NamedTuple

from logd_wire import decode_batch, iter_headers

from logd.groups.share.window import Verdict
from logd.kafka.errors import Code
from logd.testing.loop import OWNER
from tests.support.kafka import call_in, session_at
from tests.support.rights import ROOT

GROUP = "workers"
ACCEPT, RELEASE, REJECT, RENEW = Verdict.ACCEPT, Verdict.RELEASE, Verdict.REJECT, Verdict.RENEW


class Held(NamedTuple):
    """A record as it was delivered."""

    partition: int
    offset: int
    deliveries: int
    value: bytes | None


class Connection:
    """Its handlers run as tasks of the node, so that they end with it."""

    def __init__(self, cluster, node_id, caller=None):
        self.process = cluster.processes[node_id]
        self.node = self.process.node
        self.session = session_at(cluster, node_id)
        self.session.caller = caller or self.session.caller
        self._context = copy_context()
        self._context.run(OWNER.set, self.node)

    async def call(self, api, version, /, **fields):
        if not (self.process.up and self.process.node is self.node):
            raise ConnectionError
        work = call_in(self.session, api, version, **fields)
        task = asyncio.create_task(work, context=self._context.copy())
        try:
            await asyncio.wait([task])
        finally:
            task.cancel()
        if task.cancelled():
            raise ConnectionError
        if self.session.after_response is not None:
            self.session.after_response()
        return task.result()

    def close(self):
        if self.process.alive and self.process.node is self.node:
            self._context.run(self.session.close)


def any_node(cluster):
    return next(each.node for each in cluster.processes.values() if each.up)


async def configure(cluster, group=GROUP, **settings):
    """`share_delivery_count_limit=2` sets `share.delivery.count.limit`."""
    config = {name.replace("_", "."): str(value) for name, value in settings.items()}
    await any_node(cluster).services.groups.configure(ROOT, group, config, ())
    await asyncio.sleep(0.1)


async def at_coordinator(cluster, api, version, group=GROUP, /, *, caller=None, **fields):
    state = await any_node(cluster).broker.groups.find(group)
    return await Connection(cluster, state.leader_id, caller).call(api, version, **fields)


def records_in(answer):
    """Each acquired offset has to hold a record of the answer's batches."""
    data = bytes(answer["records"])
    values = {
        record.offset: record.value
        for position, header in iter_headers(data)
        if not header.is_control
        for record in decode_batch(data, position)
    }
    return [
        Held(answer["partition_index"], offset, run["delivery_count"], values[offset])
        for run in answer["acquired_records"]
        for offset in range(run["first_offset"], run["last_offset"] + 1)
    ]


def answers_in(response):
    return [each for topic in response["responses"] for each in topic["partitions"]]


class Member:
    """One share session at one node, for the partitions of one topic."""

    def __init__(self, cluster, name="a", topic="t", *, group=GROUP, node=1, caller=None):
        self.cluster, self.name, self.topic, self.group = cluster, name, topic, group
        self.caller = caller
        self.connection = Connection(cluster, node, caller)
        self.member_epoch = self.epoch = 0
        self.assigned = []

    @property
    def topic_id(self):
        return any_node(self.cluster).broker.image.topic_ids[self.topic]

    async def heartbeat(self, epoch=None):
        epoch = self.member_epoch if epoch is None else epoch
        response = await at_coordinator(
            self.cluster,
            "ShareGroupHeartbeat",
            1,
            self.group,
            caller=self.caller,
            group_id=self.group,
            member_id=self.name,
            member_epoch=epoch,
            subscribed_topic_names=None if epoch else [self.topic],
        )
        if not response["error_code"]:
            self.member_epoch = max(response["member_epoch"], 0)
        if response["assignment"] is not None:
            topics = response["assignment"]["topic_partitions"]
            self.assigned = [number for topic in topics for number in topic["partitions"]]
        return response

    async def join(self):
        response = await self.heartbeat(0)
        assert not response["error_code"], response
        return self

    async def leave(self):
        self.connection.close()
        assert not (await self.heartbeat(-1))["error_code"]

    async def request(self, api, verdicts=(), partitions=(), /, **fields):
        """`verdicts` are pairs of a record and what is said of it."""
        batches = {number: [] for number in partitions}
        for record, verdict in sorted(verdicts):
            batch = {"first_offset": record.offset, "last_offset": record.offset}
            batches.setdefault(record.partition, []).append(
                batch | {"acknowledge_types": [verdict]}
            )
        named = [{"partition_index": n, "acknowledgement_batches": it} for n, it in batches.items()]
        fields = {
            "group_id": self.group,
            "member_id": self.name,
            "share_session_epoch": self.epoch,
            "topics": [{"topic_id": self.topic_id, "partitions": named}] if named else [],
        } | fields
        self.epoch += 1
        return await self.connection.call(api, 2, **fields)

    async def fetch_response(self, count=100, verdicts=(), partitions=None, **fields):
        terms = {"max_records": count, "max_wait_ms": 500, "min_bytes": 1, "share_acquire_mode": 1}
        partitions = self.assigned if partitions is None else partitions
        return await self.request("ShareFetch", verdicts, partitions, **terms | fields)

    async def fetch(self, count=100, verdicts=(), **fields):
        response = await self.fetch_response(count, verdicts, **fields)
        answers = answers_in(response)
        assert not response["error_code"], response
        assert not any(it["error_code"] or it["acknowledge_error_code"] for it in answers), answers
        return [record for each in answers for record in records_in(each)]

    async def offsets(self, count=100, **fields):
        return [each.offset for each in await self.fetch(count, **fields)]

    async def say(self, verdict, *records, **fields):
        """Returns the one code of the response and its partitions."""
        verdicts = [(each, verdict) for each in records]
        fields["is_renew_ack"] = verdict is RENEW
        response = await self.request("ShareAcknowledge", verdicts, **fields)
        [code] = {it["error_code"] for it in answers_in(response)} or {response["error_code"]}
        return Code(code)
