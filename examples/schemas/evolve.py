"""Three releases of one class: the registry takes the second, and refuses the third."""

from __future__ import annotations

import sys
from dataclasses import dataclass
from itertools import islice

from logd_client import Consumer, Producer
from logd_client.schemas import (
    AvroSerializer,
    IncompatibleSchemaError,
    SchemaDeserializer,
    SchemaRegistry,
)

TOPIC = "customers"


class First:
    @dataclass
    class Customer:
        name: str


class Second:
    @dataclass
    class Customer:
        name: str
        plan: str = "free"


class Third:
    @dataclass
    class Customer:
        name: str
        country: str
        plan: str = "free"


def write(registry: SchemaRegistry, customer: object) -> None:
    serializer = AvroSerializer(registry, f"{TOPIC}-value", type(customer))
    # This registers the schema, so a release that would break its readers fails at its start.
    serializer.prepare()
    with Producer(value_serializer=serializer) as producer:
        producer.send(TOPIC, customer, key="shop")


def read(registry: SchemaRegistry, release: type) -> None:
    deserializer: SchemaDeserializer[object] = SchemaDeserializer(registry, into=release)
    with Consumer(TOPIC, auto_offset_reset="earliest", value_deserializer=deserializer) as consumer:
        for record in islice(consumer, 2):
            print(record.value)


def main(url: str = "http://localhost:8081") -> None:
    registry = SchemaRegistry(url)
    write(registry, First.Customer("Ann"))
    write(registry, Second.Customer("Bob", plan="pro"))
    read(registry, Second.Customer)
    read(registry, First.Customer)
    try:
        write(registry, Third.Customer("Cy", country="NZ"))
    except IncompatibleSchemaError as refusal:
        print(f"Refused: {refusal}", file=sys.stderr)


if __name__ == "__main__":
    main(*sys.argv[1:])
