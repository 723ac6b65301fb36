"""The soak's topics: one under retention, its copy by transactions, and a compacted one."""

import random
from contextlib import closing

import confluent_kafka
from logd_client import Consumer, Producer

from tests.acceptance.soak.cluster import RETENTION
from tests.support.load import read_all, value_of
from tests.support.quorum import wait_for

PARTITIONS = 3


def number_of(value):
    number = int(value.split(b":")[1])
    assert value == value_of(0, number)
    return number


def stored(cluster, topic):
    """The records that each partition holds."""
    options = cluster.login() | {"auto_offset_reset": "earliest"}
    return list(read_all(options.pop("bootstrap_servers"), topic, PARTITIONS, **options).values())


class Orders:
    """A producer of `orders`, a group that copies them to `invoices` in transactions, and a group
    of confluent-kafka that reads the copies. Record n is at offset n // 3 of partition n % 3."""

    def __init__(self, cluster, admin):
        self.cluster, self.admin = cluster, admin
        #: The offset behind the last acknowledged record; the same in each partition.
        self.end = 0
        #: Up to where each partition is read again after a fault.
        self.audited = [0] * PARTITIONS
        #: The offset of each copy in `invoices`, by the partition and offset of its order.
        self.copies = [[] for _ in range(PARTITIONS)]
        for topic in ("orders", "invoices"):
            admin.create_topic(topic, partitions=PARTITIONS, config=RETENTION)
        self.senders, self.receivers = [self.produce], [self.copy, self.read_copies]

    def produce(self, turns):
        with Producer(**self.cluster.login()) as producer:
            for _ in turns(0.5, steady=True):
                numbers = range(self.end * PARTITIONS, (self.end + 50) * PARTITIONS)
                sent = [
                    producer.send("orders", value_of(0, number), partition=number % PARTITIONS)
                    for number in numbers
                ]
                assert [each.result().offset for each in sent] == [n // PARTITIONS for n in numbers]
                self.end += 50

    def copy(self, turns):
        login = self.cluster.login()
        group = {"group_id": "billing", "auto_offset_reset": "earliest"}
        with (
            Producer(transactional_id="billing", **login) as producer,
            Consumer("orders", consumer_timeout_ms=2_000, **group, **login) as consumer,
        ):

            def bill(order):
                producer.send("invoices", order.value, partition=order.partition)

            for _ in turns():
                consumer.run(bill, producer=producer)

    def read_copies(self, turns):
        group = {"group.id": "audit", "auto.offset.reset": "earliest"}
        with closing(confluent_kafka.Consumer(self.cluster.kafka_login() | group)) as consumer:
            consumer.subscribe(["invoices"])
            for _ in turns():
                for message in consumer.consume(1_000, 0.5):
                    assert message.error() is None
                    place, partition = divmod(number_of(message.value()), PARTITIONS)
                    copies = self.copies[partition]
                    assert place <= len(copies), "a copy is missing"
                    if place == len(copies):
                        copies.append(message.offset())
                    assert copies[place] == message.offset(), "an order has two copies"

    def audit(self):
        """Read what is stored. All audits together cover each acknowledged record."""
        end = self.end
        for partition, records in enumerate(stored(self.cluster, "orders")):
            found = {each.offset: number_of(each.value) for each in records}
            assert found.keys() >= set(range(self.audited[partition], end))
            assert all(number == at * PARTITIONS + partition for at, number in found.items())
            self.audited[partition] = end

    def check(self):
        self.audit()
        wait_for("each order has its copy", lambda: set(map(len, self.copies)) == {self.end})
        partitions = self.admin.describe_topic("orders").partitions
        return {
            "records acknowledged, read again, and copied once": self.end * PARTITIONS,
            "records removed by retention": sum(each.start_offset for each in partitions),
        }


class Prices:
    """A producer that sets and deletes keys of a compacted topic, and compares it with a dict."""

    def __init__(self, cluster, admin):
        self.cluster, self.latest, self.sent = cluster, {}, 0
        admin.create_topic("prices", partitions=PARTITIONS, config={"cleanup.policy": "compact"})
        self.senders, self.receivers = [self.produce], []

    def produce(self, turns):
        rng = random.Random(1)
        with Producer(compression_type="zstd", **self.cluster.login()) as producer:
            for turn in turns(1, steady=True):
                changes = {
                    b"%d" % key: value_of(key, turn) if rng.random() < 0.9 else None
                    for key in rng.sample(range(5_000), 50)
                }
                sent = [producer.send("prices", value, key=key) for key, value in changes.items()]
                self.sent += len([each.result() for each in sent])
                self.latest |= changes
                if turn % 30 == 29:
                    self.check()

    def check(self):
        records = [each for partition in stored(self.cluster, "prices") for each in partition]
        found = {each.key: each.value for each in records}
        assert dict.fromkeys(self.latest) | found == self.latest
        return {
            "changes of keys acknowledged": self.sent,
            "records removed by compaction": self.sent - len(records),
        }
