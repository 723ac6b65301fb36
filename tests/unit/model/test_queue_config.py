"""The settings of queues: their forms, defaults and refusals."""

import pytest
from logd_wire.errors import InvalidConfigError

from logd.model.queue_config import Keep, QueueConfig, Rate
from logd.model.topic_config import canonical_topic_config, parse_topic_config, topic_config_entries

QUEUE = {"queue": "true"}


def test_a_queue_has_its_own_defaults():
    config = parse_topic_config(QUEUE, defaults={"cleanup.policy": "compact"})
    assert config.queue == QueueConfig()
    assert (config.retention_ms, config.cleanup_policy) == (86_400_000, "delete")
    assert config.validates_records
    assert ("queue.keep_done", "1000", "default") in [e[:3] for e in topic_config_entries(QUEUE)]


def test_a_plain_topic_neither_stores_nor_shows_queue_settings():
    assert parse_topic_config({}).queue is None
    assert canonical_topic_config({"queue": "False"}) == ()
    assert not [entry for entry in topic_config_entries({}) if "queue" in entry.name]


@pytest.mark.parametrize(
    ("name", "text", "plain", "value"),
    [
        ("rate", "50/s", "50/s", Rate(50, 1000)),
        ("rate", "100/60s", "100/m", Rate(100, 60_000)),
        ("rate", "10/15s", "10/15s", Rate(10, 15_000)),
        ("rate", "-1", "-1", None),
        ("keep_done", "0", "0", Keep(jobs=0)),
        ("keep_done", "-1", "-1", Keep()),
        ("keep_failed", "60m", "1h", Keep(age_ms=3_600_000)),
        ("ttl.ms", "2s", "2000", 2000),
        ("per_key", " 1", "1", 1),
        ("fair", "True", "true", True),
        ("rate_per_key", "2/1000ms", "2/s", Rate(2, 1000)),
        ("rate_per_key", "-1", "-1", None),
    ],
)
def test_a_value_survives_its_plain_form(name, text, plain, value):
    stored = dict(canonical_topic_config(QUEUE | {f"queue.{name}": text}))
    assert stored[f"queue.{name}"] == plain
    assert getattr(parse_topic_config(stored).queue, name.replace(".", "_")) == value


@pytest.mark.parametrize(
    ("name", "texts"),
    [
        ("queue.rate", ["50", "0/s", "5/0s", "5/x", "5/100", "1000001/s", ""]),
        ("queue.keep_done", ["-2", "some", "1.5", "", "9999d"]),
        ("queue.concurrency", ["0", "-2", "1s"]),
        ("cleanup.policy", ["compact", "delete,compact"]),
    ],
)
def test_a_bad_value_is_refused_by_name(name, texts):
    for text in texts:
        with pytest.raises(InvalidConfigError, match=name):
            parse_topic_config(QUEUE | {name: text})


def test_a_plain_topic_refuses_queue_settings():
    with pytest.raises(InvalidConfigError, match="applies only to queues"):
        parse_topic_config({"queue.rate": "5/s"})
