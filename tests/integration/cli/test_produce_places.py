"""`logd produce` keeps a record's partition, and deletes a key wherever it is."""

import json

import pytest
from logd_client import Consumer, Producer
from logd_wire import partition_for_key
from logd_wire.errors import AuthError

from logd.cli.input import lines


@pytest.fixture
def topic(node, request):
    name = "".join(filter(str.isalnum, request.node.name))[:200]
    node.out("topic", "create", name, "-p", "4")
    return name


def away(key, steps=1):
    """A partition in which logd's producers would not put the key."""
    return (partition_for_key(key.encode(), 4) + steps) % 4


def put(node, topic, *places, **options):
    with Producer(node.environ["LOGD_BOOTSTRAP"]) as producer:
        for key, partition in places:
            producer.send(topic, "v", key=key, partition=partition, **options)


def stored(node, topic, *, tombstones=False):
    found = map(json.loads, node.out("consume", topic, "-e", "-J").splitlines())
    return sorted(
        (it["key"], it["partition"]) for it in found if (it["payload"] is None) is tombstones
    )


@pytest.mark.parametrize(
    ("flags", "line"),
    [
        ("-k ann -Z", b"\n"),
        ("-K : -Z --transactional-id t", b"ann:\r\n"),
        ("-f %k=%v -Z", b"ann=\n"),
        ("-J", b'{"key": "ann", "payload": null}'),
    ],
    ids=range(4),
)
def test_a_tombstone_goes_to_each_partition_of_its_key(node, topic, flags, line):
    places = sorted(("ann", away("ann", steps)) for steps in (1, 2))
    put(node, topic, *places, ("bob", away("ann", 3)))
    node.out("produce", topic, *flags.split(), stdin=line)
    assert stored(node, topic, tombstones=True) == places
    assert node.run("get", topic, "ann").returncode == 4


@pytest.mark.parametrize("chunk_bytes", [1, 1000])
def test_later_lines_delete_other_keys_and_those_just_written(
    node, topic, monkeypatch, chunk_bytes
):
    monkeypatch.setattr(lines, "_READ_BYTES", chunk_bytes)
    put(node, topic, *((key, away(key)) for key in "abc"))
    node.out("produce", topic, "-K", ":", "-Z", stdin=b"a:\nb:\nc:new\nc:\nd:\n")
    expected = [(key, away(key)) for key in "abc"] + [(key, away(key, 0)) for key in "cd"]
    assert stored(node, topic, tombstones=True) == sorted(expected)


def test_without_the_permission_to_read_every_partition_gets_it(node, topic, monkeypatch):
    def denied(*_):
        raise AuthError("may not READ")

    with monkeypatch.context() as patch:
        patch.setattr(Consumer, "beginning_offsets", denied)
        node.out("produce", topic, "-k", "ann", "-Z", stdin=b"\n")
    assert stored(node, topic, tombstones=True) == [("ann", number) for number in range(4)]


def test_a_key_with_a_schema_is_deleted_as_it_was_spelled(node, topic):
    subject = f"{topic}-key"
    schema_id = int(node.out("schema", "add", subject, "-", "--type", "json", stdin=b"{}"))
    key = b"\0" + schema_id.to_bytes(4) + b'{ "id" : 7 }'
    put(node, topic, (key, 3))
    node.out("produce", topic, "--key-schema", subject, "-k", '{"id":7}', "-Z", stdin=b"\n")
    assert stored(node, topic, tombstones=True) == [(key.decode(), 3)]


def test_a_copy_keeps_its_partitions_or_is_refused(node, topic):
    places = [(key, away(key)) for key in "abcdef"]
    put(node, topic, *places)
    printed = node.out("consume", topic, "-e", "-J")
    node.out("produce", topic, "-J", stdin=printed)
    assert stored(node, topic) == sorted(2 * places)

    node.out("topic", "create", "narrow", "-p", "2")
    done = node.run("produce", "narrow", "-J", stdin=printed)
    assert (done.returncode, stored(node, "narrow")) == (1, [])
    assert b"narrow has 2 partitions" in done.stderr and b"--repartition" in done.stderr
    node.out("produce", "narrow", "-J", "--repartition", stdin=printed)
    assert stored(node, "narrow") == [(k, partition_for_key(k.encode(), 2)) for k in "abcdef"]


@pytest.mark.parametrize("prefix", ["logd-dlq-", "__dlq.errors."])
def test_a_dead_letter_returns_to_the_partition_in_which_it_failed(node, topic, prefix):
    dead = f"{topic}.dead"
    node.out("topic", "create", dead, "-p", "4")
    origin = {f"{prefix}topic": topic, f"{prefix}partition": str(away("ann"))}
    put(node, dead, ("ann", away("ann", 2)), headers=origin)
    node.out("produce", topic, "-J", stdin=node.out("consume", dead, "-e", "-J"))
    assert stored(node, topic) == [("ann", away("ann"))]


def test_an_empty_input_does_not_pass_for_the_deletion_of_a_key(node, topic):
    done = node.run("produce", topic, "-k", "ann", "-Z")
    assert (done.returncode, b"the key stays" in done.stderr) == (2, True)
