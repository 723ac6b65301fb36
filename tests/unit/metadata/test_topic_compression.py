"""When a topic's `compression.type` takes effect."""

import pytest

from logd.metadata import AlterTopic, CreateTopic
from logd.metadata.commands import RaiseLevel, ReportVersion
from logd.model.compression import is_enforced, unmet_compression
from logd.model.topic_config import parse_topic_config, topic_config_entries
from tests.unit.metadata.samples import create, fence, machine_with_nodes, refused, run, topic_id

LZ4 = {"compression.type": "lz4"}


def report(machine, *versions):
    for node, version in zip(machine.image.nodes.values(), versions, strict=True):
        run(machine, ReportVersion(node.node_id, node.incarnation_id, version))


def at_level_19(*versions, **settings):
    machine = machine_with_nodes(1, 2, **settings)
    report(machine, *versions)
    run(machine, RaiseLevel(19))
    return machine


def shown(topic):
    entries = {each.name: each for each in topic_config_entries(topic.config)}
    codec = parse_topic_config(topic.config).compression_type
    return codec, entries["compression.enforced"].value, entries["compression.type"].origin


def test_a_stored_codec_takes_effect_only_when_it_is_set_again():
    machine = at_level_19(19, 19)
    create(machine, "t", config=LZ4)
    report(machine, 20, 20)
    run(machine, RaiseLevel(20))
    topic = run(machine, AlterTopic("t", {"retention.ms": "1"}, partitions=2))
    assert (machine.image.level, *shown(topic)) == (20, "producer", "false", "topic, not enforced")
    topic = run(machine, AlterTopic("t", LZ4))
    assert (machine.image.level, *shown(topic)) == (20, "lz4", "true", "")
    assert not unmet_compression(LZ4, topic.config)
    assert is_enforced(run(machine, AlterTopic("t", {}, ("retention.ms",))).config)
    assert run(machine, AlterTopic("t", {}, ("compression.type",))).config == {}


@pytest.mark.parametrize(("version", "down"), [(19, ()), (20, (2,))])
def test_an_older_or_absent_node_does_not_make_the_setting_fail(version, down):
    machine = at_level_19(20, version)
    fence(machine, *down)
    for topic in (create(machine, "t", config=LZ4), run(machine, AlterTopic("t", LZ4))):
        assert (topic.config, machine.image.level) == (LZ4, 19)
        assert "below cluster level 20" in unmet_compression(LZ4, topic.config)
    assert "node 2" in refused(machine, AlterTopic("t", {"compression.enforced": "true"})).message


def test_only_enforcing_a_codec_by_name_raises_the_level():
    machine = at_level_19(20, 20)
    for topic in (create(machine, "t", config=LZ4), run(machine, AlterTopic("t", LZ4))):
        assert (topic.config, machine.image.level) == (LZ4, 19)
        assert "set compression.enforced=true" in unmet_compression(LZ4, topic.config)
    topic = run(machine, AlterTopic("t", {"compression.enforced": "true"}))
    assert (machine.image.level, *shown(topic)) == (20, "lz4", "true", "")


def test_declining_it_needs_no_level():
    machine = at_level_19(20, 20)
    assert create(machine, "t", config=LZ4 | {"compression.enforced": "false"}).config == LZ4
    assert machine.image.level == 19


def test_a_node_s_default_applies_to_streams_that_are_created_at_the_level():
    machine = at_level_19(20, 20, topic_defaults=LZ4)
    topics = [create(machine, "old")]
    run(machine, RaiseLevel(20))
    topics += [
        run(machine, AlterTopic("old", {}, ("compression.type",))),
        create(machine, "__internal", internal=True),
        create(machine, "queue", config={"queue": "true"}),
        create(machine, "new"),
    ]
    codecs = [parse_topic_config(each.config, defaults=LZ4).compression_type for each in topics]
    assert codecs == ["producer"] * 4 + ["lz4"]


def test_a_queue_cannot_enforce_a_codec():
    config = LZ4 | {"queue": "true", "compression.enforced": "true"}
    command = CreateTopic(topic_id("q"), "q", config=config)
    assert "a queue cannot" in refused(at_level_19(20, 20), command).message
