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


def confluent(settings, address, group, note):
    own = {"bootstrap.servers": address, "group.id": group}
    consumer = confluent_kafka.Consumer(SETTINGS | own | settings)
    consumer.subscribe(["orders"])
    while True:
        if (message := consumer.poll(1)) is not None and not message.error():
            note(message.value())


def kafka_python(address, group, note):
    consumer = kafka.KafkaConsumer("orders", bootstrap_servers=address, group_id=group, **OPTIONS)
    while True:
        # It raises this if it looks for its coordinator before the topic is restored.
        with contextlib.suppress(kafka.errors.UnknownTopicOrPartitionError):
            for records in consumer.poll(1_000).values():
                for each in records:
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


def run(group, address, folder):
    with Path(folder, group).open("ab", buffering=0) as file:
        MEMBERS[group](address, group, lambda value: file.write(value + b"\n"))


if __name__ == "__main__":
    for name in MEMBERS:
        threading.Thread(target=run, args=(name, *sys.argv[1:]), daemon=True).start()
    sys.stdin.read()
