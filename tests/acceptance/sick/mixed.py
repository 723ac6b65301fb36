"""Streams, groups, transactions, jobs, Kafka's clients and AMQP at once, and their pauses."""

import queue
import time
from collections import Counter
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial

import pika
from logd_client import Admin
from pika.exceptions import ConnectionClosedByBroker

from tests.acceptance import kafka_load
from tests.acceptance.soak.jobs import Jobs
from tests.acceptance.soak.messages import Messages, is_out_of_service
from tests.acceptance.soak.streams import Orders, Prices
from tests.acceptance.soak.threads import Threads
from tests.support.load import read_all
from tests.support.quorum import PATIENCE_S, wait_for


class MessagesAtEachNode(Messages):
    """An AMQP publisher and a consumer for each node. They stay while it keeps them."""

    def __init__(self, cluster, admin):
        super().__init__(cluster, admin)
        self.confirmed_at = Counter(dict.fromkeys(cluster.nodes, 0))
        self.senders = [partial(self.at, n, partial(self.publish_for, n)) for n in cluster.nodes]
        self.receivers = [partial(self.at, n, self.consume) for n in cluster.nodes]

    def at(self, node, work, turns):
        try:
            with self.cluster.connect_amqp(node) as connection:
                work(connection.channel(), turns)
        except ConnectionClosedByBroker as closed:
            if not is_out_of_service(closed):
                raise
            self.at(node % 3 + 1, work, turns)

    def publish_for(self, node, channel, turns):
        channel.confirm_delivery()
        persistent = pika.BasicProperties(delivery_mode=2)
        for _ in turns(0.2):
            number = next(self.numbers)
            channel.basic_publish("shop", "parcel.sent", b"%d" % number, persistent, mandatory=True)
            self.confirmed.add(number)
            self.confirmed_at[node] += 1


class MixedLoad:
    """The soak's loads and Kafka's three libraries, each with its default time-outs."""

    def __init__(self, cluster, sick, stack):
        self._cluster, self._errors = cluster, queue.Queue()
        # The check of ticks needs current leader epochs, which the sick node may lack.
        self._admin = admin = stack.enter_context(Admin(cluster.nodes[sick % 3 + 1].address))
        self._loads = [kind(cluster, admin) for kind in (Orders, Jobs, MessagesAtEachNode, Prices)]
        stack.enter_context(self._loads[1].worker())
        admin.create_topic(kafka_load.TOPIC, partitions=len(kafka_load.PARTITIONS))
        self._kafka = kafka_load.KafkaLoad(cluster.kafka_login()["bootstrap.servers"], 0.1)
        stack.enter_context(closing(self._kafka)).start_producers()
        self._senders, receivers = Threads(self._errors), Threads(self._errors)
        stack.callback(receivers.stop)
        stack.callback(self._senders.stop)
        for load in self._loads:
            self._senders.start(*load.senders)
            receivers.start(*load.receivers)

    def _progress(self):
        """For each kind of work, a number that rises only while all its partitions are served."""
        orders, jobs, messages, prices = self._loads
        kafka, partitions = self._kafka, kafka_load.PARTITIONS
        sent = Counter((value.split()[0].decode(), at) for at, _, value in kafka.acknowledged)
        read = Counter(at for at, _, _ in kafka.consumed)
        return {
            "records": orders.end,
            "compacted records": prices.sent,
            "copies in transactions": min(map(len, orders.copies)),
            "jobs added": jobs.mails,
            "flows finished": jobs.journal.read_text().count('"parent"'),
            **{name: min(sent[name, at] for at in partitions) for name in kafka_load.PRODUCERS},
            "Kafka group's reads": min(read[at] for at in partitions),
            "Kafka group's commits": min(kafka.committed_s.values()),
            **{f"AMQP confirms at node {n}": count for n, count in messages.confirmed_at.items()},
            "AMQP deliveries": len(messages.delivered),
        }

    def run(self, seconds=0):
        """Wait so long, and until each kind of work has advanced. Return their longest pauses."""
        began, before = time.monotonic(), self._progress()
        advanced, pauses = dict.fromkeys(before, began), dict.fromkeys(before, 0.0)
        while waiting := [name for name, at in advanced.items() if at <= began + seconds]:
            with suppress(queue.Empty):
                raise self._errors.get(timeout=0.2)
            now, after = time.monotonic(), self._progress()
            assert now < began + seconds + PATIENCE_S, f"no progress: {waiting}"
            for name in after:
                if after[name] > before[name]:
                    pauses[name], advanced[name] = max(pauses[name], now - advanced[name]), now
            before = after
        return pauses

    def lead_from(self, node):
        """Give the node every coordinator and each lone partition, so that all work needs it."""
        for name in ("__consumer_offsets", "__transaction_state", "reports", "parcels"):
            for each in self._admin.describe_topic(name).partitions:
                if each.leader != node:
                    self._hand_over(name, each.partition, node)

    def _hand_over(self, name, partition, node):
        def is_in_sync():
            return node in self._admin.describe_topic(name).partitions[partition].isr

        wait_for(f"node {node} is in sync with {name}-{partition}", is_in_sync, PATIENCE_S)
        self._admin.transfer_leader(name, partition, node)

    def check(self):
        """Stop sending, and check that nothing is lost or doubled."""
        self._senders.stop()
        kafka = self._kafka
        kafka.stop_producers()
        assert list(self._errors.queue) == []
        for load in self._loads:
            load.check()
        found = read_all(self._cluster.bootstrap, kafka_load.TOPIC, len(kafka_load.PARTITIONS))
        stored = [(r.partition, r.offset, r.value) for records in found.values() for r in records]
        assert sorted(value for *_, value in stored) == sorted(
            value for values in kafka.sent.values() for value in values
        )
        assert sorted(kafka.acknowledged) == stored
        kafka.wait("the group has read all", lambda: set(kafka.consumed) == set(stored))
        assert list(self._errors.queue) == []


@contextmanager
def mixed_load(cluster, sick=1):
    """Yield a load of which every part has begun."""
    with ExitStack() as stack:
        load = MixedLoad(cluster, sick, stack)
        load.run()
        yield load
