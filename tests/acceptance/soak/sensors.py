"""The soak's topic with hundreds of partitions, and the groups that keep up with it."""

from contextlib import closing

import confluent_kafka
from logd_client import Consumer

from tests.acceptance.soak.cluster import SURVIVOR
from tests.acceptance.soak.numbered import Numbered
from tests.support.path_counter import READS, SHIPPED, shipped_chunks, tail_reads
from tests.support.quorum import wait_for

OWN, KAFKA = "alarms", "charts"


class Sensors(Numbered):
    """A group on each port. Its one member follows all partitions, and so it lingers."""

    topic, partitions, per_turn, groups = "sensors", 200, 20, (OWN, KAFKA)

    def __init__(self, cluster, admin):
        super().__init__(cluster, admin, {"segment.ms": "2m"})
        #: The offset behind the last record that a group has got, in each partition.
        self.reached = {group: [0] * self.partitions for group in self.groups}
        self.receivers = [self.follow, self.follow_on_kafkas_port]

    def follow(self, turns):
        group = {"group_id": OWN, "auto_offset_reset": "earliest", "enable_auto_commit": True}
        with Consumer(self.topic, **group, **self.cluster.login()) as consumer:
            for _ in turns():
                for records in consumer.getmany(timeout=0.5).values():
                    for each in records:
                        self.note(OWN, self.number_at(each.partition, each.offset, each.value))

    def follow_on_kafkas_port(self, turns):
        group = {"group.id": KAFKA, "auto.offset.reset": "earliest"}
        with closing(confluent_kafka.Consumer(self.cluster.kafka_login() | group)) as consumer:
            consumer.subscribe([self.topic])
            for _ in turns():
                for message in consumer.consume(1_000, 0.5):
                    self.note(KAFKA, self.number_in(message))

    def note(self, group, number):
        """A member that joins again repeats what it has not committed."""
        offset, partition = divmod(number, self.partitions)
        reached = self.reached[group]
        assert offset <= reached[partition], f"group {group} has skipped a record"
        reached[partition] = max(reached[partition], offset + 1)

    def check(self):
        self.audit()
        wait_for(
            "both groups have every record",
            lambda: {sum(each) for each in self.reached.values()} == {self.count},
        )
        survivor = self.cluster.nodes[SURVIVOR]
        return {
            f"records acknowledged on {self.partitions} partitions, and read by two groups": (
                self.count
            ),
            f"node {SURVIVOR}: {READS}": tail_reads(survivor),
            f"node {SURVIVOR}: {SHIPPED}": shipped_chunks(survivor),
        }
