"""The scenario's commands with aiokafka. Argument: the address."""

from __future__ import annotations

import asyncio
import os
import ssl
import sys
import threading
from itertools import chain

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource
from aiokafka.errors import for_code

from tests.compat.kafka_clients.python.commands import Program, parse, show


def check(code):
    if code:
        raise for_code(code)


class Aiokafka(Program):
    def __init__(self, address):
        super().__init__()
        self.common = {"bootstrap_servers": address}
        if ca := os.environ.get("CLIENT_CA"):
            self.common |= {
                "security_protocol": "SASL_SSL",
                "ssl_context": ssl.create_default_context(cafile=ca),
                "sasl_mechanism": os.environ["CLIENT_MECHANISM"],
                "sasl_plain_username": os.environ["CLIENT_USER"],
                "sasl_plain_password": os.environ["CLIENT_PASSWORD"],
            }
        self.reading = self.common | {
            "auto_offset_reset": "earliest",
            "enable_auto_commit": False,
            "isolation_level": os.environ.get("CLIENT_ISOLATION", "read_uncommitted"),
            "fetch_max_wait_ms": 50,
            "heartbeat_interval_ms": 200,
        }
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.call("connect")

    def call(self, verb, *arguments):
        result = super().call(verb, *arguments)
        if asyncio.iscoroutine(result):
            return asyncio.run_coroutine_threadsafe(result, self.loop).result()
        return result

    async def connect(self):
        self.admin = AIOKafkaAdminClient(**self.common)
        await self.admin.start()

    async def create(self, topic, count, name, value):
        new = NewTopic(topic, int(count), 1, topic_configs={name: value})
        check((await self.admin.create_topics([new])).topic_errors[0][1])

    async def grow(self, topic, count):
        await self.admin.create_partitions({topic: NewPartitions(int(count))})

    async def delete(self, topic):
        check((await self.admin.delete_topics([topic])).topic_error_codes[0][1])

    async def partitions(self, topic):
        listed = await self.admin.describe_topics()
        return sum(len(each["partitions"]) for each in listed if each["topic"] == topic)

    async def config(self, topic, name):
        (response,) = await self.admin.describe_configs([ConfigResource("topic", topic)])
        return [entry[1] for entry in response.resources[0][4] if entry[0] == name]

    async def alter(self, topic, name, value):
        (response,) = await self.admin.alter_configs(
            [ConfigResource("topic", topic, {name: value})]
        )
        check(response.resources[0][0])

    async def produce(self, topic, codec, mode, *records):
        settings = {
            "compression_type": None if codec == "none" else codec,
            "enable_idempotence": mode == "idempotent",
        }
        async with AIOKafkaProducer(**self.common, **settings) as producer:
            sent = [await producer.send(topic, **parse(text)) for text in records]
            return [(await each).offset for each in sent]

    async def read(self, topic, last):
        place, found = TopicPartition(topic, 0), []
        async with AIOKafkaConsumer(**self.reading) as consumer:
            consumer.assign([place])
            while await consumer.position(place) <= int(last):
                found.extend(map(show, (await consumer.getmany(timeout_ms=50)).get(place, [])))
        return found

    async def offset(self, topic, timestamp):
        place = TopicPartition(topic, 0)
        async with AIOKafkaConsumer(**self.reading) as consumer:
            if end := {"-1": consumer.end_offsets, "-2": consumer.beginning_offsets}.get(timestamp):
                return (await end([place]))[place]
            return (await consumer.offsets_for_times({place: int(timestamp)}))[place].offset

    async def trim(self, topic, offset):
        await self.admin.delete_records({TopicPartition(topic, 0): RecordsToDelete(int(offset))})

    async def member(self, topic, group, number):
        async with AIOKafkaConsumer(topic, group_id=group, **self.reading) as consumer:
            while not self.leaving.is_set():
                if batches := await consumer.getmany(timeout_ms=50):
                    await consumer.commit()
                self.seen.extend(map(show, chain(*batches.values())))
                self.counts[number] = len(consumer.assignment())

    async def describe(self, group):
        (response,) = await self.admin.describe_consumer_groups([group])
        return [response.groups[0][2], len(response.groups[0][5])]

    async def committed(self, group, _topic):
        found = await self.admin.list_consumer_group_offsets(group)
        return [at.offset for _, at in sorted(found.items())]

    async def listed(self, group):
        return group in [each[0] for each in await self.admin.list_consumer_groups()]

    async def transact(self, name, timeout_ms):
        own = {"transactional_id": name, "transaction_timeout_ms": int(timeout_ms)}
        self.producer = AIOKafkaProducer(**own, **self.common)
        await self.producer.start()

    async def write(self, topic, group, offset, *records):
        await self.producer.begin_transaction()
        await asyncio.gather(*[await self.producer.send(topic, **parse(text)) for text in records])
        offsets = {TopicPartition(topic, partition): int(offset) for partition in (0, 1)}
        await self.producer.send_offsets_to_transaction(offsets, group)

    async def end(self, outcome):
        await getattr(self.producer, f"{outcome}_transaction")()


if __name__ == "__main__":
    Aiokafka(*sys.argv[1:]).serve()
