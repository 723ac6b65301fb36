"""No topic setting is passed over by the compiled path."""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

import pytest
from logd_proto.v1 import log_pb2
from logd_wire import WireRecord, encode_batch
from logd_wire.batch import HEADER

from logd.model.ignored_settings import IGNORED_SETTINGS
from logd.model.queue_config import QUEUE_SETTINGS
from logd.model.topic_config import ALL_TOPIC_SETTINGS
from logd.rpc.produce import METHOD
from logd.storage import read_all
from logd.testing import run
from tests.integration.gathering.test_twin import Twin
from tests.integration.gathering.wires import topic_id
from tests.support.loops import until
from tests.support.needs import compiled_only
from tests.support.rights import ROOT
from tests.unit.storage.test_runs import changed

MINUTE_MS = 60_000
DAY_MS = 1_440 * MINUTE_MS


class Trial(NamedTuple):
    """A value that changes what is accepted or stored, where a topic has the settings `beside`."""

    value: str
    beside: tuple = ()
    #: With more than one, the last is stopped.
    nodes: int = 1
    #: Whether a topic can get it, and lose it, after its creation.
    may_be_set: bool = True
    may_be_removed: bool = True


_UNSYNCED = (("flush", "none"),)
COMPARED = {
    "cleanup.policy": Trial("compact", (("min.compaction.lag.ms", "5d"),)),
    "compression.type": Trial("gzip"),
    "compression.enforced": Trial("false", (("compression.type", "gzip"),)),
    "flush": Trial("none"),
    "flush.messages": Trial("1", _UNSYNCED),
    "flush.ms": Trial("0", _UNSYNCED),
    "index.interval.bytes": Trial("100"),
    "max.message.bytes": Trial("1000"),
    "message.timestamp.after.max.ms": Trial("60s"),
    "message.timestamp.before.max.ms": Trial("1h"),
    "message.timestamp.type": Trial("LogAppendTime"),
    "min.insync.replicas": Trial("3", nodes=3),
    "mirror.source": Trial("cluster/topic"),
    "queue": Trial("true", may_be_set=False, may_be_removed=False),
    "restore.source": Trial(f"1/{'0' * 32}/{'0' * 32}"),
    "segment.bytes": Trial("1024"),
    "segment.ms": Trial("3m"),
    "validate": Trial("records"),
}

_REMOVES = "It decides when stored records are removed, which no append does."
IRRELEVANT = {
    "delete.retention.ms": _REMOVES,
    "file.delete.delay.ms": _REMOVES,
    "max.compaction.lag.ms": _REMOVES,
    "min.cleanable.dirty.ratio": _REMOVES,
    "min.compaction.lag.ms": _REMOVES,
    "retention.bytes": _REMOVES,
    "retention.ms": _REMOVES,
    "retention.records": _REMOVES,
    "local.retention.bytes": _REMOVES,
    "local.retention.ms": _REMOVES,
    "remote.log.copy.disable": _REMOVES,
    "remote.log.delete.on.disable": _REMOVES,
    "remote.storage.enable": _REMOVES,
    "deletion.protection": "It refuses deletions, and no batch.",
    "errors.deadletterqueue.group.enable": "Only the writer of dead letters checks it.",
    "mirror.complete.ms": "It only reports a mirror's progress.",
    **{
        each.name: "test_jobs.py has those that refuse jobs. The queue's machine reads the others."
        for each in QUEUE_SETTINGS
        if each.name != "queue"
    },
    **{
        name: "It is stored for Kafka's tools, and has no effect."
        for name in IGNORED_SETTINGS
        if not name.startswith("flush.")
    },
}


def test_each_setting_is_compared_or_irrelevant():
    assert sorted([*COMPARED, *IRRELEVANT]) == sorted(each.name for each in ALL_TOPIC_SETTINGS)


def probes(now_ms):
    """Batches that a topic without settings takes. Plain ones let the tail take over in between."""

    def one(time_ms=now_ms, key=b"key", size=20):
        return encode_batch([WireRecord(0, time_ms, key, bytes(size))])

    plain = one()
    malformed = changed(plain[: HEADER.size] + b"\x7f" + plain[HEADER.size + 1 :])
    early, late = one(now_ms + 30 * MINUTE_MS), one(now_ms - DAY_MS)
    # No inlet takes the first one, and yet it enters the tail.
    for odd in (one(size=20_000), one(size=2_000), one(key=None), early, late, malformed):
        yield from (plain, plain, plain, odd)


class Play:
    """Three passes of the probes over one stream.

    The topic `before` has the setting from its creation until the second pass, `during` has it
    in that pass alone, and `never` shows that it matters.
    """

    def __init__(self, twin, name, cluster):
        self._twin, self._name, self._trial, self._cluster = twin, name, COMPARED[name], cluster
        self._node = cluster.process.node
        self.results = {"before": [], "during": [], "never": []}

    async def _prepare(self):
        trial, broker = self._trial, self._node.broker
        for topic in self.results:
            config = dict(trial.beside) | ({self._name: trial.value} if topic == "before" else {})
            made = await broker.topics.create_topic(
                topic, partitions=1, config=config, topic_id=topic_id(topic)
            )
            if made.partitions[0].leader_id != 1:
                await self._node.services.topics.transfer_leader(ROOT, topic, 0, 1)
        if trial.nodes > 1:
            await self._cluster.stop(trial.nodes)
        in_sync = [(True, max(trial.nodes - 1, 1))] * len(self.results)
        await until(
            lambda: (
                in_sync
                == [(it.led_epoch is not None, len(it.state.isr)) for it in self._partitions()]
            )
        )

    def _partitions(self):
        return [each for each in self._node.broker.local_partitions() if each.topic in self.results]

    async def _alter(self, topic, *, is_set):
        if self._trial.may_be_set if is_set else self._trial.may_be_removed:
            given = {self._name: self._trial.value} if is_set else {}
            deleted = [] if is_set else [self._name]
            await self._node.broker.topics.alter_topic(
                topic, set_config=given, delete_config=deleted
            )

    async def _send(self, stream, now_ms):
        for records in probes(now_ms):
            self._twin.now_ms += MINUTE_MS
            for topic, results in self.results.items():
                fields = {"topic_id": topic_id(topic), "leader_epoch": -1, "records": records}
                await stream.write(log_pb2.ProduceRequest(batches=[{"acks": -1, **fields}]))
                results.extend((await stream.read()).results)

    async def run(self):
        cluster = self._cluster
        now_ms = cluster.clock.wall_ms() // MINUTE_MS * MINUTE_MS
        # The writers' clock runs ahead of all others, so that only an append rolls a segment.
        self._twin.now_ms = now_ms + DAY_MS
        await self._prepare()
        stream = cluster.transport().connect(cluster.address).stream(METHOD)
        await self._send(stream, now_ms)
        await self._alter("before", is_set=False)
        await self._alter("during", is_set=True)
        await self._send(stream, now_ms)
        await self._alter("during", is_set=False)
        await self._send(stream, now_ms)
        stream.cancel()
        tails = self._node.broker.driver.tails
        self.tail_batches = 0 if tails is None else tails.appended_batches
        folders = {each.topic: each.view.directory for each in self._partitions()}
        await cluster.stop()
        files = cluster.files
        files.before = None
        self.files = {
            topic: {
                name: read_all(files, f"{folder}/{name}") for name, *_ in files.list_dir(folder)
            }
            for topic, folder in folders.items()
        }
        return self

    def effect(self, topic):
        """What does not depend on the topic's name."""
        stored = {
            name: data if name.endswith(".log") else len(data)
            for name, data in self.files[topic].items()
        }
        return stored, [(each.base_offset, each.synced) for each in self.results[topic]]


@compiled_only
@pytest.mark.parametrize("name", COMPARED)
def test_both_paths_answer_and_store_alike(monkeypatch, name):
    def play(twin, cluster):
        return Play(twin, name, cluster).run()

    trial = COMPARED[name]
    defined, compiled = (
        run(partial(play, Twin(monkeypatch, is_compiled=each)), nodes=trial.nodes)
        for each in (False, True)
    )
    assert compiled.results == defined.results
    assert compiled.files == defined.files
    assert compiled.tail_batches > 20 and not defined.tail_batches
    for topic in ("before", "during")[: 1 + trial.may_be_set]:
        assert defined.effect(topic) != defined.effect("never"), "the value has no effect"
