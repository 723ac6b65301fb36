"""The same requests get the same responses and segments with and without the compiled path."""

from __future__ import annotations

import asyncio
import random
import ssl
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from typing import NamedTuple

import pytest

from logd.observe import RequestMeters
from logd.rpc.edge import Edge
from logd.runtime.writer.disk_driver import DiskDriver
from logd.runtime.writer.disk_writing import Writing
from logd.testing import run
from tests.integration.gathering.script import CONNECTIONS, NOW_MS, PARTITIONS, TOPICS, rounds
from tests.integration.gathering.wires import KafkaWire, StreamWire, kafka_in_memory, topic_id
from tests.support.certificates import Authority
from tests.support.kafka import kafka_node
from tests.support.logins import sasl, set_mode, set_user
from tests.support.loops import settle, until
from tests.support.needs import compiled_only
from tests.support.rights import ROOT, rule
from tests.support.samples import long_case, sampled

pytestmark = compiled_only

SEEDS = sampled(range(25), first=1)
#: For each connection and round.
REQUESTS = 60


class Outcome(NamedTuple):
    answers: list
    #: Successes, and failures by their codes.
    metered: tuple
    traffic: list
    gathered_share: float
    lent_requests: int
    tail_share: float


class Twin:
    """Plays a script on the first of some nodes, whose writers have a clock that stands still."""

    def __init__(self, monkeypatch, *, is_compiled):
        self._is_full = False
        #: What the writers take for the time.
        self.now_ms = NOW_MS
        #: Those of simulated listeners.
        self.meters = RequestMeters()
        monkeypatch.setattr("logd.testing.process.Edge", partial(Edge, requests=self.meters))
        for module in (
            "node.services.records",
            "kafka.produce_codec",
            "runtime.writer.disk_driver",
        ):
            monkeypatch.setattr(f"logd.{module}.IS_COMPILED", is_compiled)
        monkeypatch.setattr("logd.runtime.writer.disk_driver.Writing", self._writing)
        monkeypatch.setattr("logd.node.node.DiskDriver", self._driver)

    def _driver(self, **named):
        return DiskDriver(**named | {"calendar_ms": lambda: self.now_ms})

    def _writing(self, *parts, **named):
        real = Writing(*parts, **named)

        def free():
            # What tails owe would have taken space on the other side already.
            return real.free_bytes_min + made.owed_bytes() if self._is_full else real.free_bytes()

        made = replace(real, wall_ms=lambda: self.now_ms, free_bytes=free)
        return made

    async def play(self, seed, nodes, connect, meter):
        self._nodes, self._node = nodes, nodes[0]
        await self._prepare()
        answers, wires, sent, inlets = [], {}, 0, set()
        for number, (trouble, requests) in enumerate(rounds(seed, REQUESTS)):
            await self._set(trouble, is_on=True)
            exchanges = []
            for at in range(CONNECTIONS):
                wires[at] = wires.get(at) or await connect()
                rng = random.Random(f"{seed} {number} {at}")
                exchanges.append(wires[at].exchange(rng, requests[at], breaks=bool(trouble)))
                sent += sum(len(each.parts) for each in requests[at])
            answers += [each for some in await asyncio.gather(*exchanges) for each in some]
            await until(lambda sent=sent: meter.ok + sum(meter.failures.values()) == sent)
            await until(lambda: self._node.broker.budgets["produce"].held == 0)
            inlets |= {each.inlet for each in self._node.scheduler.connections.values()} - {None}
            while trouble and wires:
                wires.popitem()[1].close()
            await self._set(trouble, is_on=False)
        assert self._node.broker.produce_budget("User:ann").held == 0
        await settle(50)
        gathering = self._node.services.records.gathering
        share = gathering.hub.batches / sent if gathering else 0
        lent = sum(each.requests for each in inlets)
        tails = self._node.broker.driver.tails
        in_tails = 0 if tails is None else tails.appended_batches / sent
        return Outcome(answers, (meter.ok, meter.failures), self._traffic(), share, lent, in_tails)

    def _copies(self, name, node):
        found = (each for each in node.broker.local_partitions() if each.topic == name)
        return sorted(found, key=lambda each: each.key)

    def _traffic(self):
        counted = ("produced_batches", "produced_records", "produced_bytes", "duplicates")
        copies = [each for name in TOPICS for each in self._copies(name, self._node)]
        return [[getattr(each.traffic, name) for name in counted] for each in copies]

    async def _prepare(self):
        for name in TOPICS:
            await self._create(name, name)
        await set_user(self._node)
        await set_mode(self._node, "enforced")
        rights = [rule(f"WRITE topic {name}") for name in TOPICS]
        await self._node.services.security.change_acls(ROOT, rights, [])

    async def _create(self, name, id_text):
        config = TOPICS[name] | {"retention.ms": "-1", "segment.ms": str(2**50)}
        await self._node.broker.topics.create_topic(
            name, partitions=PARTITIONS, config=config, topic_id=topic_id(id_text)
        )
        await self._lead(name, self._node)

    async def _lead(self, name, node):
        leader = node.config.node.id
        for index, state in enumerate(self._node.broker.image.topic_named(name).partitions):
            if state.leader_id != leader:
                await self._node.services.topics.transfer_leader(ROOT, name, index, leader)
        led = lambda: [each.led_epoch is not None for each in self._copies(name, node)]  # noqa: E731
        await until(lambda: led() == [True] * PARTITIONS)

    async def _set(self, trouble, *, is_on):
        if trouble == "revoked":
            change = [[], [rule("WRITE topic rolled")]]
            await self._node.services.security.change_acls(ROOT, *change[:: 1 if is_on else -1])
        elif trouble == "deleted" and is_on:
            await self._node.broker.topics.delete_topic("brief")
        elif trouble == "deleted":
            await self._create("brief", "again")
        elif trouble == "moved":
            await self._lead("moved", self._nodes[-1] if is_on else self._node)
        elif trouble == "full":
            self._is_full = is_on


def assert_alike(defined, compiled):
    for expected, found in zip(defined.answers, compiled.answers, strict=True):
        assert found == expected
    assert (compiled.metered, compiled.traffic) == (defined.metered, defined.traffic)
    succeeded, failures = compiled.metered
    assert succeeded > sum(failures.values()) and len(failures) >= 5
    assert (defined.gathered_share, defined.lent_requests, defined.tail_share) == (0, 0, 0)
    assert compiled.gathered_share > 0.5 and compiled.tail_share > 0.25


@asynccontextmanager
async def _listening(folder, authority):
    """Yields a real node, and what connects to its Kafka port."""

    context = None
    if authority is not None:
        pair, context = authority.node(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pair.cert, pair.key)
    async with kafka_node(folder, tls=context and (lambda: context)) as kafka:

        async def connect():
            client = await kafka.connect(ssl=authority and authority.context())
            assert await sasl(client) is None
            return KafkaWire(client.reader, client.writer, partial(settle, 6))

        yield kafka.node, connect


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("has_tls", [False, True], ids=["plaintext", "tls"])
async def test_on_kafkas_port(tmp_path, monkeypatch, has_tls, seed):
    authority = Authority(tmp_path / "certs") if has_tls else None
    outcomes, segments = [], []
    for is_compiled in (False, True):
        twin, folder = Twin(monkeypatch, is_compiled=is_compiled), tmp_path / str(is_compiled)
        async with _listening(folder, authority) as (node, connect):
            meter = node.meters.requests.of("kafka.Produce")
            outcomes.append(await twin.play(2 * seed + has_tls, [node], connect, meter))
        files = (each for each in folder.rglob("*.*") if _is_written(str(each)))
        segments.append({each.relative_to(folder): each.read_bytes() for each in files})
    assert_alike(*outcomes)
    assert has_tls or outcomes[1].lent_requests > REQUESTS
    _assert_same_segments(*segments)


async def _stream_in_memory(cluster, _meters):
    return StreamWire(cluster)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize(
    ("connect", "api"),
    [(_stream_in_memory, "Produce"), long_case(kafka_in_memory, "kafka.Produce")],
    ids=["stream", "kafka"],
)
def test_in_a_cluster_whose_leaders_change(monkeypatch, connect, api, seed):
    async def scenario(twin, cluster):
        nodes = [each.node for each in cluster.processes.values()]
        meters = twin.meters
        outcome = await twin.play(
            100 + seed, nodes, partial(connect, cluster, meters), meters.of(api)
        )
        tails = nodes[0].broker.driver.tails
        await until(lambda: tails is None or not tails.owed_bytes)
        return outcome, dict(_segments_in(cluster.files, ""))

    (defined, expected), (compiled, found) = (
        run(partial(scenario, Twin(monkeypatch, is_compiled=each)), nodes=3, seed=seed)
        for each in (False, True)
    )
    assert_alike(defined, compiled)
    assert "NOT_LEADER" in compiled.metered[1]
    _assert_same_segments(expected, found)


def _is_written(path):
    """Whether a file belongs to a topic of the script that is never deleted."""
    return any(topic_id(name).hex() in path for name in TOPICS if name != "brief")


def _segments_in(files, folder):
    for entry in files.list_dir(folder):
        path = f"{folder}/{entry.name}".lstrip("/")
        if entry.is_dir:
            yield from _segments_in(files, path)
        elif _is_written(path):
            file = files.open(path, read_only=True)
            yield path, file.pread(file.size(), 0)
            file.close()


def _assert_same_segments(expected, found):
    """Their indexes and the snapshots of producers count too."""
    sizes = [{name: len(data) for name, data in each.items()} for each in (expected, found)]
    assert sizes[1] == sizes[0]
    logs = (len(TOPICS) - 1) * PARTITIONS
    assert sum(str(name).endswith(".log") for name in found) > logs, "segments have rolled"
    assert not [name for name in found if found[name] != expected[name]]
