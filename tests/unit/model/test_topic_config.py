from __future__ import annotations

import dataclasses
import random
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_wire import Compression, WireRecord, encode_batch
from logd_wire.errors import InvalidConfigError
from logd_wire.limits import BASE_RECORD_BYTES_MAX, BATCH_BYTES_MAX, HEADERS_MAX

from logd.model.settings import FlushMode, FlushPolicy, format_value
from logd.model.topic_config import (
    TOPIC_SETTINGS,
    TopicConfig,
    canonical_topic_config,
    decided_topic_config,
    durability_in_words,
    parse_topic_config,
    topic_config_entries,
)

DEFAULTS = TopicConfig(
    cleanup_policy="delete",
    compression_type="producer",
    delete_retention_ms=86_400_000,
    file_delete_delay_ms=60_000,
    flush=FlushPolicy(FlushMode.BATCH),
    index_interval_bytes=4_096,
    max_compaction_lag_ms=604_800_000,
    max_message_bytes=1_064_960,
    message_timestamp_after_max_ms=3_600_000,
    message_timestamp_before_max_ms=2**63 - 1,
    message_timestamp_type="CreateTime",
    min_cleanable_dirty_ratio=0.5,
    min_compaction_lag_ms=0,
    min_insync_replicas=1,
    retention_bytes=-1,
    retention_ms=604_800_000,
    retention_records=-1,
    segment_bytes=67_108_864,
    segment_ms=604_800_000,
    validate="header",
)


def test_the_defaults() -> None:
    assert parse_topic_config({}) == DEFAULTS
    assert DEFAULTS.deletes


@pytest.mark.parametrize("compression", sorted(set(Compression) - {Compression.SNAPPY}))
def test_the_largest_record_fits_a_topic_as_it_is_made(compression: Compression) -> None:
    """However it is compressed: what does not compress grows."""
    headers = (("name", b""),) * HEADERS_MAX
    size = BASE_RECORD_BYTES_MAX - sum(len(name) for name, _ in headers)
    value = random.Random(1).randbytes(size)
    batch = encode_batch([WireRecord(0, 0, None, value, headers)], compression=compression)
    assert BASE_RECORD_BYTES_MAX < len(batch) <= DEFAULTS.max_message_bytes


def test_the_table_and_the_attributes_are_the_same() -> None:
    names = [setting.name for setting in TOPIC_SETTINGS]
    fields = [field.name for field in dataclasses.fields(TopicConfig)]
    assert fields.pop() == "tier", "it has a table of its own"
    assert fields.pop() == "refuses_writes"
    assert fields.pop() == "is_mirrored"
    assert fields.pop() == "is_restoring"
    assert fields.pop() == "sets_retention_ms"
    assert fields.pop() == "queue", "it has a table of its own"
    assert fields.pop() == "sets_message_bytes"
    assert [name.replace(".", "_") for name in names] == fields == sorted(fields)


def test_own_settings_go_before_the_node_s_and_those_before_the_table_s() -> None:
    node = {"retention.ms": "1d", "segment.bytes": "1MiB"}
    config = parse_topic_config({"retention.ms": "2h"}, defaults=node)
    assert config.retention_ms == 7_200_000
    assert config.segment_bytes == 2**20
    entries = topic_config_entries({"retention.ms": "2h"}, defaults=node)
    shown = {entry.name: (entry.value, entry.source) for entry in entries}
    assert shown["retention.ms"] == ("7200000", "topic")
    assert shown["segment.bytes"] == ("1048576", "node")
    assert shown["flush"] == ("batch", "default")
    assert [entry.name for entry in entries] == [setting.name for setting in TOPIC_SETTINGS]
    assert all(entry.doc and entry.dynamic for entry in entries)


@pytest.mark.parametrize(
    ("text", "policy"),
    [
        ("batch", FlushPolicy(FlushMode.BATCH)),
        (" none ", FlushPolicy(FlushMode.NONE)),
        ("interval:10ms", FlushPolicy(FlushMode.INTERVAL, 10)),
        ("interval:1h", FlushPolicy(FlushMode.INTERVAL, 3_600_000)),
    ],
)
def test_flush(text: str, policy: FlushPolicy) -> None:
    flush = parse_topic_config({"flush": text}).flush
    assert flush == policy
    assert flush.acks_after_sync is (text == "batch")
    assert parse_topic_config({"flush": str(flush)}).flush == policy


@pytest.mark.parametrize(
    ("name", "text", "words"),
    [
        ("retention.mss", "1", "did you mean retention.ms"),
        ("segment", "1", "did you mean segment.ms"),
        ("xyzzy", "1", "docs/reference/settings.md"),
        ("", "1", "unknown topic setting"),
        ("retention.ms", "soon", "retention.ms: 'soon' is not a duration"),
        ("retention.ms", "-2", "too small .*the least is -1"),
        ("retention.bytes", "", "is not a size"),
        ("segment.bytes", "1023", "the least is 1KiB"),
        ("segment.bytes", "2GiB", "too large"),
        ("segment.ms", "0", "too small"),
        ("max.message.bytes", "2GiB", "too large"),
        ("max.message.bytes", "-1", "too small"),
        ("min.insync.replicas", "0", "too small"),
        ("flush", "sometimes", "interval:10ms"),
        ("flush", "interval:0", "from 1ms"),
        ("flush", "interval:2h", "to 1h"),
        ("flush", "interval:-1", "from 1ms"),
        ("flush.messages", "0", "too small"),
        ("cleanup.policy", "shred", "choose from: delete, "),
        ("cleanup.policy", "compact,shred", "choose from: delete, "),
        ("min.cleanable.dirty.ratio", "1.1", "not a share .*0.5"),
        ("min.cleanable.dirty.ratio", "-0.1", "not a share"),
        ("min.cleanable.dirty.ratio", "nan", "not a share"),
        ("max.compaction.lag.ms", "0", "too small"),
        ("delete.retention.ms", "-1", "too small"),
        ("retention.records", "-2", "too small"),
        ("validate", "keys", "choose from: header, records"),
        ("compression.type", "none", "choose from: producer, uncompressed"),
        ("message.timestamp.difference.max.ms", "1", "before.max.ms and .*after.max.ms"),
        ("retention.ms", "9" * 5_000, "characters are too many"),
    ],
)
def test_refusals_say_what_and_why(name: str, text: str, words: str) -> None:
    with pytest.raises(InvalidConfigError, match=words):
        parse_topic_config({name: text})
    with pytest.raises(InvalidConfigError):
        canonical_topic_config({name: text})


@pytest.mark.parametrize(
    ("text", "deletes", "compacts"),
    [
        ("delete", True, False),
        ("compact", False, True),
        ("compact,delete", True, True),
        ("delete, compact", True, True),
        ("", False, False),
    ],
)
def test_cleanup_policies(text: str, deletes: bool, compacts: bool) -> None:
    config = parse_topic_config({"cleanup.policy": text})
    assert (config.deletes, config.compacts) == (deletes, compacts)
    assert config.validates_records is compacts, "null keys are refused at the door"
    assert parse_topic_config({"validate": "records"}).validates_records
    assert canonical_topic_config({"cleanup.policy": "delete, compact,delete"}) == (
        ("cleanup.policy", "delete,compact"),
    )


def test_a_share_in_plain_form() -> None:
    assert (
        parse_topic_config({"min.cleanable.dirty.ratio": "0.25"}).min_cleanable_dirty_ratio == 0.25
    )
    for text in ("0", "1", "0.5"):
        plain = canonical_topic_config({"min.cleanable.dirty.ratio": text})
        assert plain == (("min.cleanable.dirty.ratio", text),)


def test_an_empty_cleanup_policy_keeps_everything() -> None:
    assert not parse_topic_config({"cleanup.policy": ""}).deletes


@pytest.mark.parametrize(
    ("own", "of_the_node", "least_ms", "most_ms"),
    [
        ({"min.compaction.lag.ms": "900000000"}, {}, 900_000_000, 900_000_000),
        ({"min.compaction.lag.ms": "20"}, {"max.compaction.lag.ms": "10"}, 20, 20),
        ({"max.compaction.lag.ms": "10"}, {"min.compaction.lag.ms": "20"}, 10, 10),
        ({"min.compaction.lag.ms": "10"}, {"max.compaction.lag.ms": "20"}, 10, 20),
    ],
)
def test_a_default_gives_way_to_what_a_topic_says_that_is_there(
    own: dict[str, str], of_the_node: dict[str, str], least_ms: int, most_ms: int
) -> None:
    found = decided_topic_config(own, defaults=of_the_node, replication_factor=1)
    assert (found.min_compaction_lag_ms, found.max_compaction_lag_ms) == (least_ms, most_ms)
    assert parse_topic_config(own, defaults=of_the_node) == found
    shown = {each.name: each.value for each in topic_config_entries(own, defaults=of_the_node)}
    assert shown["min.compaction.lag.ms"] == str(least_ms)
    assert shown["max.compaction.lag.ms"] == str(most_ms)


def test_lags_from_one_source_may_not_contradict_each_other() -> None:
    lags = {"min.compaction.lag.ms": "6", "max.compaction.lag.ms": "5"}
    for own, of_the_node in ((lags, {}), ({}, lags)):
        with pytest.raises(InvalidConfigError, match=r"larger than max\.compaction"):
            parse_topic_config(own, defaults=of_the_node)


def test_a_larger_batch_limit_than_the_protocol_s_means_that_limit() -> None:
    config = parse_topic_config({"max.message.bytes": str(2**31 - 1)})
    assert (config.max_message_bytes, config.sets_message_bytes) == (BATCH_BYTES_MAX, True)


@pytest.mark.parametrize(
    ("own", "policy"),
    [
        ({"flush.ms": "50"}, "batch"),
        ({"flush": "none", "flush.messages": "100"}, "batch"),
        ({"flush": "none", "flush.ms": "0"}, "batch"),
        ({"flush": "none", "flush.ms": "50"}, "interval:50ms"),
        ({"flush": "none", "flush.ms": "1d"}, "interval:1h"),
        ({"flush": "interval:10ms", "flush.ms": "50"}, "interval:10ms"),
        ({"flush": "none", "flush.ms": str(2**63 - 1)}, "none"),
    ],
)
def test_kafka_s_flush_settings_only_add_syncs(own: dict[str, str], policy: str) -> None:
    assert str(parse_topic_config(own).flush) == policy


@pytest.mark.parametrize(("factor", "least"), [(1, 1), (2, 1), (3, 2), (5, 2)])
def test_two_replicas_have_to_be_in_sync_where_there_are_three(factor: int, least: int) -> None:
    assert parse_topic_config({}, replication_factor=factor).min_insync_replicas == least


def test_more_replicas_in_sync_than_there_are() -> None:
    own = {"min.insync.replicas": "2"}
    assert parse_topic_config(own, replication_factor=1).min_insync_replicas == 1
    assert parse_topic_config(own, replication_factor=2).min_insync_replicas == 2
    assert parse_topic_config({}, defaults=own, replication_factor=1).min_insync_replicas == 1
    assert parse_topic_config({}, defaults=own, replication_factor=3).min_insync_replicas == 2


def test_plain_form() -> None:
    given_texts = {"retention.ms": "7d", "flush": "interval:1s", "segment.bytes": "64 MiB"}
    plain = canonical_topic_config(given_texts)
    assert plain == (
        ("flush", "interval:1s"),
        ("retention.ms", "604800000"),
        ("segment.bytes", "67108864"),
    )
    assert canonical_topic_config(dict(plain)) == plain
    assert parse_topic_config(dict(plain)) == parse_topic_config(given_texts)


def test_the_plain_form_of_every_default_means_the_same() -> None:
    for setting in TOPIC_SETTINGS:
        value = setting.parse(setting.default)
        assert setting.parse(format_value(value)) == value


@given(
    st.dictionaries(
        st.sampled_from([setting.name for setting in TOPIC_SETTINGS]) | st.text(max_size=12),
        st.sampled_from(["1", "-1", "0", "7d", "64KiB", "batch", "delete", ""])
        | st.text(max_size=12),
        max_size=3,
    ),
    st.integers(1, 5),
)
def test_any_texts_make_a_configuration_or_are_refused(texts: dict[str, str], factor: int) -> None:
    try:
        config = parse_topic_config(texts, replication_factor=factor)
    except InvalidConfigError as error:
        assert error.message
    else:
        assert 1 <= config.min_insync_replicas <= factor
        plain = dict(canonical_topic_config(texts))
        assert parse_topic_config(plain, replication_factor=factor) == config


@pytest.mark.parametrize(
    ("flush", "factor", "words"),
    [
        ("batch", 1, "1 replica; synced before it is acknowledged.*not the loss of its disk"),
        ("batch", 3, "3 replicas; synced on at least 2.*loss of 1 disk$"),
        ("interval:10ms", 1, "within 10ms after it is acknowledged"),
        ("none", 1, "never synced on purpose"),
    ],
)
def test_durability_is_said_in_words(flush: str, factor: int, words: str) -> None:
    config = parse_topic_config({"flush": flush}, replication_factor=factor)
    text = durability_in_words(config, factor)
    assert re.search(words, text)
