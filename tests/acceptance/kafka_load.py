"""Three idempotent producers of different Kafka libraries, and a classic group of three."""

from __future__ import annotations

import asyncio
import itertools
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import aiokafka
import confluent_kafka
import kafka

from tests.support.quorum import wait_for
from tests.support.waits import Waits

TOPIC, GROUP = "events", "readers"
PARTITIONS = range(3)
PRODUCERS = ("confluent", "aiokafka", "kafka_python")
LANES = list(itertools.product(PRODUCERS, PARTITIONS))


class KafkaLoad:
    """Each client runs in a thread, with its library's default timeouts and retries."""

    def __init__(self, bootstrap, interval_s=0.01):
        self.bootstrap, self._interval_s = bootstrap, interval_s
        self.waits = Waits()
        #: Lane -> values, in the order of sending.
        self.sent = defaultdict(list)
        #: (partition, offset, value)
        self.acknowledged, self.consumed = [], []
        self.errors, self.rebalances, self.assigned = [], [], {}
        #: Partition -> when its last commit succeeded.
        self.committed_s = dict.fromkeys(PARTITIONS, 0.0)
        self._producing = self._consuming = True
        self._pool = ThreadPoolExecutor(6)
        self._members = [self._pool.submit(self._member, number) for number in range(3)]
        self._producers = []

    def start_producers(self):
        work = (self._confluent, lambda: asyncio.run(self._aiokafka()), self._kafka_python)
        self._producers = [self._pool.submit(each) for each in work]

    def stop_producers(self):
        self._producing = False
        self.wait("the producers have flushed", lambda: all(p.done() for p in self._producers))

    def close(self):
        self._producing = self._consuming = False
        self._pool.shutdown()

    def wait(self, what, holds):
        def holds_without_errors():
            held = holds()
            for client in (*self._members, *self._producers):
                if client.done():
                    client.result()
            assert not self.errors
            return held

        wait_for(what, holds_without_errors)

    def _records(self, name):
        for number in itertools.takewhile(lambda _: self._producing, itertools.count()):
            lane, value = (name, number % len(PARTITIONS)), f"{name} {number}".encode()
            self.sent[lane].append(value)
            yield lane[1], value, partial(self._acknowledge, lane, value, time.monotonic())

    def _acknowledge(self, lane, value, sent_s, offset):
        self.acknowledged.append((lane[1], offset, value))
        self.waits.acknowledged(lane, sent_s, time.monotonic())

    def _confluent(self):
        def report(done, error, sent):
            return self.errors.append(error) if error else done(sent.offset())

        producer = confluent_kafka.Producer(
            {"bootstrap.servers": self.bootstrap, "enable.idempotence": True}
        )
        for partition, value, done in self._records("confluent"):
            producer.produce(TOPIC, value, partition=partition, on_delivery=partial(report, done))
            time.sleep(self._interval_s)
            producer.poll(0)
        assert producer.flush(30) == 0

    async def _aiokafka(self):
        def report(done, sent):
            error = sent.exception()
            return self.errors.append(error) if error else done(sent.result().offset)

        async with aiokafka.AIOKafkaProducer(
            bootstrap_servers=self.bootstrap, enable_idempotence=True
        ) as producer:
            for partition, value, done in self._records("aiokafka"):
                sent = await producer.send(TOPIC, value, partition=partition)
                sent.add_done_callback(partial(report, done))
                await asyncio.sleep(self._interval_s)

    def _kafka_python(self):
        with closing(
            kafka.KafkaProducer(bootstrap_servers=self.bootstrap, enable_idempotence=True)
        ) as producer:
            for partition, value, done in self._records("kafka_python"):
                sent = producer.send(TOPIC, value, partition=partition)
                sent.add_callback(lambda done, result: done(result.offset), done)
                sent.add_errback(self.errors.append)
                time.sleep(self._interval_s)
            producer.flush(30)

    def _member(self, number):
        def committed(error, places):
            for place in () if error else places:
                if not place.error and place.offset >= 0:
                    self.committed_s[place.partition] = time.monotonic()

        def assigned(_, places):
            self.rebalances.append(number)
            self.assigned[number] = len(places)

        settings = {
            "bootstrap.servers": self.bootstrap,
            "group.id": GROUP,
            "group.protocol": "classic",
            "auto.offset.reset": "earliest",
            "auto.commit.interval.ms": 200,
            "heartbeat.interval.ms": 200,
            "on_commit": committed,
        }
        with closing(confluent_kafka.Consumer(settings)) as consumer:
            consumer.subscribe([TOPIC], on_assign=assigned)
            while self._consuming:
                for message in consumer.consume(1_000, 0.1):
                    assert not message.error(), message.error()
                    self.consumed.append((message.partition(), message.offset(), message.value()))
