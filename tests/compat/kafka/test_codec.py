"""Two independent codecs read every served message, and write the same bytes back."""

from __future__ import annotations

import io
import random

import kafka.protocol.admin
import kafka.protocol.consumer
import kafka.protocol.metadata
import kafka.protocol.producer
import kafka.protocol.sasl
import pytest
from kio import index
from kio.serial import entity_reader, entity_writer

from logd.kafka.codec import codec_of
from logd.kafka.schema import SCHEMAS
from tests.support.kafka import sample

KAFKA_PYTHON = {
    name: value
    for module in ("admin", "consumer", "metadata", "producer", "sasl")
    for name, value in vars(getattr(kafka.protocol, module)).items()
}
#: kafka-python has no KIP-848, and no share groups.
KIO_ONLY = {name for name in SCHEMAS if name.startswith("ConsumerGroup") or "Share" in name}


def messages(name):
    schema, rng = SCHEMAS[name], random.Random(name)
    for side, struct in schema.sides.items():
        for version in [*schema.versions] * 3:
            fields = sample(struct, version, rng)
            if "api_keys" in fields:
                fields["error_code"] = 0  # An error comes in version 0.
            codec = codec_of(schema, side, version)
            data = codec.encode(fields)
            assert codec.read(data, 0) == fields
            yield side, version, fields, data


def assert_same(ours, theirs):
    """Numbers and texts, where the other codec has the same name and a plain type for them."""
    if isinstance(ours, dict):
        for name in ours.keys() & set(dir(theirs)):
            assert_same(ours[name], getattr(theirs, name))
    elif isinstance(ours, list):
        for pair in zip(ours, theirs, strict=True):
            assert_same(*pair)
    elif isinstance(theirs, int | str | bytes):
        assert ours == theirs


@pytest.mark.parametrize("name", SCHEMAS)
def test_kio_agrees(name):
    for side, version, fields, data in messages(name):
        kind = getattr(index, f"load_{side}_schema")(SCHEMAS[name].key, version)
        theirs, size = entity_reader(kind)(data, 0)
        assert_same(fields, theirs)
        entity_writer(kind)(written := io.BytesIO(), theirs)
        assert (size, written.getvalue()) == (len(data), data), (side, version)


@pytest.mark.parametrize("name", sorted(SCHEMAS.keys() - KIO_ONLY))
def test_kafka_python_agrees(name):
    for side, version, _, data in messages(name):
        theirs = KAFKA_PYTHON[name + side.title()].decode(data, version=version)
        theirs._header = None  # Its decode leaves this unset, and its encode reads it.
        assert bytes(theirs.encode()) == data, (side, version)
