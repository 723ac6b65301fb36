"""Seeded histories of a compacted partition, what they must leave, and their writer."""

import random
from typing import NamedTuple

from confluent_kafka import Consumer, Producer, TopicPartition

from tests.support.quorum import PATIENCE_S, wait_for

#: The log is idle after each round.
ROUNDS = 3
ENDINGS = ("value", "tombstone", "commit", "abort")
PRODUCERS = {
    "plain": {"enable.idempotence": False},
    "idempotent": {"enable.idempotence": True, "compression.type": "gzip"},
    "first": {"transactional.id": "first"},
    "second": {"transactional.id": "second", "compression.type": "lz4"},
}


class Record(NamedTuple):
    offset: int
    key: str
    #: None: a tombstone.
    value: str | None = None


class Step(NamedTuple):
    producer: str
    #: begin, send, commit or abort
    verb: str
    records: list[Record]
    end_offset: int


class History:
    """Rounds of steps. Two transactions may overlap, and both end within their round."""

    def __init__(self, seed):
        self.topic = f"seed-{seed}"
        self.rounds, self.records, self.aborted, self.end_offset = [], [], set(), 0
        self._rng, self._open = random.Random(seed), {}
        for number in range(ROUNDS):
            self._add_round(ENDINGS[(seed + number) % len(ENDINGS)])

    def last_records(self, end_offset):
        """The newest committed record of each key below `end_offset`, tombstones included."""
        return self.newest_of(each for each in self.records if each.offset < end_offset)

    def newest_of(self, records):
        committed = (each for each in records if each.offset not in self.aborted)
        return sorted({each.key: each for each in committed}.values())

    def _add_round(self, ending):
        rng = self._rng
        self.rounds.append([])
        for _ in range(rng.randint(0, 14)):
            producer = rng.choice(list(PRODUCERS))
            if producer in self._open and rng.random() < 0.5:
                self._end(producer, rng.choice(("commit", "abort")))
            else:
                self._send(producer, deletes=rng.random() < 0.3)
        for producer in list(self._open):
            self._end(producer, rng.choice(("commit", "abort")))
        if ending in ("commit", "abort"):
            self._send("first", deletes=rng.random() < 0.5)
            self._end("first", ending)
        else:
            self._send(rng.choice(("plain", "idempotent")), deletes=ending == "tombstone")

    def _send(self, producer, *, deletes):
        offsets = range(self.end_offset, self.end_offset + self._rng.randint(1, 4))
        records = [Record(at, f"k{self._rng.randrange(8)}", f"v{at}" * 20) for at in offsets]
        if deletes:
            records[-1] = records[-1]._replace(value=None)
        if "transactional.id" in PRODUCERS[producer]:
            if producer not in self._open:
                self.rounds[-1].append(Step(producer, "begin", [], self.end_offset))
            self._open.setdefault(producer, []).extend(offsets)
        self.records += records
        self.end_offset = offsets.stop
        self.rounds[-1].append(Step(producer, "send", records, self.end_offset))

    def _end(self, producer, verb):
        offsets = self._open.pop(producer)
        if verb == "abort":
            self.aborted.update(offsets)
        self.end_offset += 1
        self.rounds[-1].append(Step(producer, verb, [], self.end_offset))


class Writer:
    """The producers of one server."""

    def __init__(self, address, topics):
        common = {"bootstrap.servers": address, "log_level": 0}
        self._ends = Consumer(
            common | {"group.id": "unused", "isolation.level": "read_uncommitted"}
        )
        self._producers = {name: Producer(common | own) for name, own in PRODUCERS.items()}
        for name, producer in self._producers.items():
            if "transactional.id" in PRODUCERS[name]:
                producer.init_transactions(PATIENCE_S)
            # Otherwise the first write to each topic waits for a timer of one second.
            for topic in topics:
                producer.list_topics(topic, PATIENCE_S)

    def close(self):
        self._ends.close()
        self._producers.clear()

    def run(self, topic, step):
        producer = self._producers[step.producer]
        if step.verb == "begin":
            producer.begin_transaction()
        elif step.verb == "send":
            for record in step.records:
                producer.produce(topic, record.value, record.key, partition=0)
            assert not producer.flush(PATIENCE_S)
        else:
            getattr(producer, f"{step.verb}_transaction")(PATIENCE_S)
            # A marker may be written after the answer, and the next step must not overtake it.
            wait_for(f"{topic}: {step}", lambda: self._end_of(topic) == step.end_offset)

    def _end_of(self, topic):
        return self._ends.get_watermark_offsets(TopicPartition(topic, 0), PATIENCE_S)[1]
