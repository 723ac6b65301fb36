"""Names and settings that older releases would misread wait for all nodes to be upgraded."""

from __future__ import annotations

import pytest
from logd_wire.errors import ErrorCode, LogdError

from logd.metadata import AlterTopic, CreateTopic, ReportVersion
from logd.metadata.commands import Outcome
from logd.metadata.levels import within_level
from logd.metadata.records import LevelRaised, MemoryQueueDeclared, TopicConfigured, TopicCreated
from logd.model.ids import NodeId
from logd.model.levels import BASE_LEVEL
from logd.model.topic_config import ALL_TOPIC_SETTINGS
from tests.unit.metadata.samples import NOW_MS, create, machine_with_nodes, refused, run, topic_id


def upgrade(machine):
    run(machine, ReportVersion(NodeId(1), machine.image.nodes[1].incarnation_id, 11))


@pytest.mark.parametrize(
    "setting",
    [
        "compression.type=lz4",
        "file.delete.delay.ms=366d",
        "max.message.bytes=60",
        "max.message.bytes=8388609",
        "message.timestamp.before.max.ms=1",
        "message.timestamp.type=LogAppendTime",
        "min.cleanable.dirty.ratio=1e-7",
        "min.compaction.lag.ms=8d",
        "min.insync.replicas=2",
        "retention.bytes=-2",
        "segment.jitter.ms=0",
    ],
)
def test_a_new_value_raises_the_level(setting):
    config = dict([setting.split("=")])
    for plan in (True, False):
        for command in (
            CreateTopic(topic_id("u"), "u", config=config, validate_only=plan),
            AlterTopic("t", config, validate_only=plan),
        ):
            machine = machine_with_nodes(1)
            create(machine, "t")
            assert refused(machine, command).code is ErrorCode.UNSUPPORTED_VERSION
            upgrade(machine)
            run(machine, command)
            assert machine.image.level == (6 if plan else 11)


def test_a_new_spelling_of_an_old_value_does_not():
    machine = machine_with_nodes(1)
    config = {"min.cleanable.dirty.ratio": "1.0E-5", "max.message.bytes": "+8388608"}
    assert create(machine, "t", config=config).config == {
        "min.cleanable.dirty.ratio": "0.00001",
        "max.message.bytes": "8388608",
    }


def test_a_user_s_topic_with_two_underscores_raises_the_level():
    machine = machine_with_nodes(1)
    command = CreateTopic(topic_id("a"), "__debezium-heartbeat.shop")
    assert refused(machine, command).code is ErrorCode.UNSUPPORTED_VERSION
    upgrade(machine)
    assert not run(machine, command).internal
    assert machine.image.level == 11


@pytest.mark.parametrize("name", ["__consumer_offsets", "__consumer.offsets", "..consumer_offsets"])
def test_no_topic_can_stand_in_the_way_of_the_groups_topic(name):
    error = refused(machine_with_nodes(1), CreateTopic(topic_id("a"), name))
    assert error.code is ErrorCode.INVALID_TOPIC_NAME


def machine_that_reads(level):
    machine = machine_with_nodes(1)
    run(machine, ReportVersion(NodeId(1), machine.image.nodes[1].incarnation_id, level))
    return machine


def test_every_record_with_a_setting_waits_for_the_level_of_that_setting():
    for each in (each for each in ALL_TOPIC_SETTINGS if each.level > BASE_LEVEL):
        overrides = ((each.name, each.default),)
        for record in (
            TopicCreated(topic_id("t"), "t", (), overrides),
            TopicConfigured(topic_id("t"), overrides),
            MemoryQueueDeclared(topic_id("t"), "t", NodeId(1), overrides),
        ):
            outcome = Outcome((record,), None)
            with pytest.raises(LogdError, match=f"needs cluster level {each.level}.*node 1 reads"):
                within_level(machine_that_reads(each.level - 1).image, outcome)
            raised = within_level(machine_that_reads(each.level).image, outcome)
            assert raised.records == (LevelRaised(each.level), record)


def test_a_name_and_a_setting_raise_the_level_once():
    machine = machine_that_reads(18)
    command = CreateTopic(topic_id("a"), "__a", config={"deletion.protection": "true"})
    records = machine.handle(command, NOW_MS).records
    assert [each for each in records if isinstance(each, LevelRaised)] == [LevelRaised(17)]
