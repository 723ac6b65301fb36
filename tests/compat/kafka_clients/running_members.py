"""Runs a member of each kind in a group of its name, and writes what it reads to a file.

It is a process of its own, because kafka-python leaks sockets when a node goes away.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import threading
from functools import partial
from pathlib import Path

import aiokafka
import confluent_kafka
import kafka

#: A client that has seen its topic missing looks again only after this time.
REFRESH_MS = 5_000
OPTIONS = {"auto_offset_reset": "earliest", "metadata_max_age_ms": REFRESH_MS}
SETTINGS = {"auto.offset.reset": "earliest", "topic.metadata.refresh.interval.ms": REFRESH_MS}
STATIC = {"group.instance.id": "pod"}


def confluent(settings, address, group, note, *, assigns=False):
    own = {"bootstrap.servers": address, "group.id": group}
    consumer = confluent_kafka.Consumer(SETTINGS | own | settings)
    if assigns:
        consumer.assign([confluent_kafka.TopicPartition("orders", 0)])
    else:
        consumer.subscribe(["orders"])
    while True:
        if (message := consumer.poll(1)) is not None and not message.error():
            note(message.value())


def kafka_python(address, group, note, *, assigns=False):
    consumer = kafka.KafkaConsumer(bootstrap_servers=address, group_id=group, **OPTIONS)
    if assigns:
        consumer.assign([kafka.TopicPartition("orders", 0)])
    else:
        consumer.subscribe(["orders"])
    while True:
        # It raises this if it looks for its coordinator before the topic is restored.
        with contextlib.suppress(kafka.errors.UnknownTopicOrPartitionError):
            # After a change of partitions, it drops its new assignment if a poll times out
            # between JoinGroup and SyncGroup. Iteration has no timeout.
            for each in consumer:
                note(each.value)


def aio(address, group, note):
    async def read():
        options = {"bootstrap_servers": address, "group_id": group, **OPTIONS}
        async with aiokafka.AIOKafkaConsumer("orders", **options) as consumer:
            async for each in consumer:
                note(each.value)

    asyncio.run(read())


MEMBERS = {
    "classic": partial(confluent, {}),
    "static": partial(confluent, STATIC),
    "cooperative": partial(confluent, {"partition.assignment.strategy": "cooperative-sticky"}),
    "consumer": partial(confluent, {"group.protocol": "consumer"}),
    "static-consumer": partial(confluent, {"group.protocol": "consumer"} | STATIC),
    "kafka-python": kafka_python,
    "aiokafka": aio,
}
#: These too follow a topic that is created again.
FURTHER = {
    "latest": partial(confluent, {"auto.offset.reset": "latest"}),
    "latest-consumer": partial(
        confluent, {"auto.offset.reset": "latest", "group.protocol": "consumer"}
    ),
    "assigning": partial(confluent, {}, assigns=True),
    "assigning-kafka-python": partial(kafka_python, assigns=True),
}
READERS = MEMBERS | FURTHER


def run(group, address, folder):
    with Path(folder, group).open("ab", buffering=0) as file:
        READERS[group](address, group, lambda value: file.write(value + b"\n"))


if __name__ == "__main__":
    for name in sys.argv[3:] or MEMBERS:
        threading.Thread(target=run, args=(name, *sys.argv[1:3]), daemon=True).start()
    sys.stdin.read()
