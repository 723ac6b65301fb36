"""When a topic's `compression.type` takes effect."""

from logd.metadata import AlterTopic, CreateTopic
from logd.model.compression import is_enforced, unmet_compression
from logd.model.topic_config import parse_topic_config, topic_config_entries
from tests.unit.metadata.samples import create, machine_with_nodes, refused, run, topic_id

LZ4 = {"compression.type": "lz4"}
DECLINED = {"compression.enforced": "false"}


def shown(topic):
    entries = {each.name: each for each in topic_config_entries(topic.config)}
    codec = parse_topic_config(topic.config).compression_type
    return codec, entries["compression.enforced"].value, entries["compression.type"].origin


def create_below_level_20(machine, name, config):
    created = create(machine, name, config=config | DECLINED)
    assert created.config == config
    return created


def test_a_stored_codec_takes_effect_only_when_it_is_set_again():
    machine = machine_with_nodes(1, 2)
    create_below_level_20(machine, "t", LZ4)
    topic = run(machine, AlterTopic("t", {"retention.ms": "1"}, partitions=2))
    assert shown(topic) == ("producer", "false", "topic, not enforced")
    topic = run(machine, AlterTopic("t", LZ4))
    assert shown(topic) == ("lz4", "true", "")
    assert not unmet_compression(LZ4, topic.config)
    assert is_enforced(run(machine, AlterTopic("t", {}, ("retention.ms",))).config)
    assert run(machine, AlterTopic("t", {}, ("compression.type",))).config == {}


def test_a_stored_codec_can_be_enforced_by_name():
    machine = machine_with_nodes(1, 2)
    create_below_level_20(machine, "t", LZ4)
    topic = run(machine, AlterTopic("t", {"compression.enforced": "true"}))
    assert shown(topic) == ("lz4", "true", "")


def test_a_node_s_default_applies_to_new_streams():
    machine = machine_with_nodes(1, 2, topic_defaults=LZ4)
    topics = [create_below_level_20(machine, "old", {})]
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
    assert "a queue cannot" in refused(machine_with_nodes(1, 2), command).message
