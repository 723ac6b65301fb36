"""Prints a topic's Avro values as JSON with confluent-kafka.

Arguments: the Kafka address, the registry's URL, the topic and the number of records.
"""

from __future__ import annotations

import json
import sys
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext


def main() -> None:
    address, url, topic, count = sys.argv[1:]
    decode: Any = AvroDeserializer(SchemaRegistryClient({"url": url}))
    context = SerializationContext(topic, MessageField.VALUE)
    to_json = json.JSONEncoder(
        ensure_ascii=False, separators=(",", ":"), default=lambda time: time.isoformat()
    ).encode
    # With the default of a second, librdkafka would pause whenever its queue is full.
    settings = {"bootstrap.servers": address, "group.id": topic, "fetch.queue.backoff.ms": "10"}
    consumer = Consumer({**settings, "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    left = int(count)
    while left:
        messages = consumer.consume(min(left, 5000), 30)
        if not messages:
            raise SystemExit(f"{left} records did not come")
        lines = [to_json(decode(each.value(), context)) + "\n" for each in messages]
        sys.stdout.buffer.write("".join(lines).encode())
        left -= len(messages)
    consumer.close()


if __name__ == "__main__":
    main()
