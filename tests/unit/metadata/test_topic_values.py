"""Names and values of topics that Kafka allows."""

from __future__ import annotations

import pytest
from logd_wire.errors import ErrorCode

from logd.metadata import CreateTopic
from tests.unit.metadata.samples import create, machine_with_nodes, refused, run, topic_id


def test_a_value_is_stored_in_its_plain_spelling():
    machine = machine_with_nodes(1)
    config = {"min.cleanable.dirty.ratio": "1.0E-5", "max.message.bytes": "+8388608"}
    assert create(machine, "t", config=config).config == {
        "min.cleanable.dirty.ratio": "0.00001",
        "max.message.bytes": "8388608",
    }


def test_a_user_s_topic_with_two_underscores_is_not_internal():
    machine = machine_with_nodes(1)
    command = CreateTopic(topic_id("a"), "__debezium-heartbeat.shop")
    assert not run(machine, command).internal


@pytest.mark.parametrize("name", ["__consumer_offsets", "__consumer.offsets", "..consumer_offsets"])
def test_no_topic_can_stand_in_the_way_of_the_groups_topic(name):
    error = refused(machine_with_nodes(1), CreateTopic(topic_id("a"), name))
    assert error.code is ErrorCode.INVALID_TOPIC_NAME
