"""What `consume`, `get` and `topic describe` show, also of topics that gain partitions."""

from __future__ import annotations

import json
from itertools import chain, islice

import pytest
from logd_client import Consumer, TopicPartition
from logd_wire import partition_for_key

from logd.cli.actions.range_reader import Range, follow_topics
from logd.cli.input.profile_file import Profiles, config_path, save_profiles
from tests.integration.cli.conftest import Shell


def test_added_partitions_are_followed_from_their_start(node: Shell) -> None:
    node.out("produce", "grows", stdin=b"a0\na1\n")
    options = ["-o", "1", "--grep", "a", "-n", "3", "-X", "metadata.max.age.ms=200"]
    with node.start("consume", "grows", *options, "--timeout", "30") as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"a1\n"
        node.out("topic", "alter", "grows", "-p", "2")
        node.out("produce", "grows", "-p", "1", stdin=b"a2\nb\na3\n")
        assert process.communicate() == (b"a2\na3\n", b"")


def test_a_partition_added_before_the_first_read_is_followed(node: Shell) -> None:
    node.out("topic", "create", "early", "-p", "2")
    node.out("produce", "early", "-p", "1", stdin=b"x\n")
    planned = {TopicPartition("early", 0): Range(0, 0, None, 0)}
    with Consumer("early", bootstrap_servers=node.environ["LOGD_BOOTSTRAP"]) as consumer:
        polls = islice(follow_topics(consumer, planned, None), 60)
        assert next(chain.from_iterable(polls)).value == b"x"


def test_get_takes_the_newest_record_of_all_partitions(node: Shell) -> None:
    def put(partition: int, ts: int, value: str | None) -> None:
        line = json.dumps({"key": key, "payload": value, "ts": ts}).encode()
        node.out("produce", "keys", "-J", "-p", str(partition), stdin=line)

    key = next(key for key in "abcdefghijk" if partition_for_key(key.encode(), 3) == 1)
    node.out("topic", "create", "keys", "-p", "1", "-c", "cleanup.policy=compact")
    put(0, 90, "replaced despite its timestamp")
    put(0, 10, "old")
    node.out("topic", "alter", "keys", "-p", "3")
    assert node.out("get", "keys", key) == b"old\n"
    for partition, ts, value, expected in [
        (1, 20, "home", (0, b"home\n")),
        (2, 20, "tie", (0, b"home\n")),
        (2, 30, "placed", (0, b"placed\n")),
        (1, 40, None, (0, b"placed\n")),
        (2, 41, None, (0, b"old\n")),
        (0, 42, None, (4, b"")),
        (0, 50, "back", (0, b"back\n")),
    ]:
        put(partition, ts, value)
        done = node.run("get", "keys", key)
        assert (done.returncode, done.stdout) == expected
        assert b"the key is in partitions 0, 1" in done.stderr
    assert node.out("get", "keys", key, "-p", "0") == b"back\n"


def test_earliest_and_latest_are_places(node: Shell) -> None:
    node.out("produce", "words", stdin=b"x\n")
    for place, printed in [("earliest", b"x\n"), ("latest", b""), ("@-1h:latest", b"x\n")]:
        assert node.out("consume", "words", "-e", "-o", place) == printed
    assert node.out("consume", "words", "-n", "1", "-g", "words", "-o", "earliest") == b"x\n"
    assert node.out("group", "seek", "words", "--to", "earliest").endswith(b"\t1\t0\n")
    assert node.out("group", "seek", "words", "--to", "latest").endswith(b"\t1\t1\n")


def test_a_template_without_a_field(node: Shell) -> None:
    node.out("produce", "fields", stdin=b"x\ny\n")
    for template, expected in [("json", (2, b"")), (".", (0, b".."))]:
        done = node.run("consume", "fields", "-e", "-f", template)
        assert (done.returncode, done.stdout) == expected
        assert b"names no field such as %k or %v (for JSON: -J)" in done.stderr


def test_default_settings_are_described_on_request(node: Shell) -> None:
    node.out("topic", "create", "set", "-c", "retention.ms=1h")
    short = node.out("topic", "describe", "set")
    assert b"\nretention.ms\t" in short and b"max.message.bytes" not in short
    for option in ("-c", "-Fwide", "-Fjson", "-Fyaml"):
        assert b"max.message.bytes" in node.out("topic", "describe", "set", option)


@pytest.mark.parametrize(
    "flag", [("-b", ""), ("-b", " "), ("--profile", ""), ("-X", "bootstrap.servers=")]
)
def test_an_empty_flag_does_not_mean_another_cluster(node: Shell, flag: tuple[str, str]) -> None:
    done = node.run("topic", "list", *flag)
    assert (done.returncode, done.stdout) == (2, b"")
    assert flag[0].encode() in done.stderr and b"is empty" in done.stderr


def test_an_empty_variable_is_named_once(node: Shell, shell: Shell) -> None:
    node.out("produce", "there", stdin=b"x\n")
    address = node.environ["LOGD_BOOTSTRAP"]
    save_profiles(
        config_path(shell.environ), Profiles(current="a", profiles={"a": {"bootstrap": address}})
    )
    shell.environ["LOGD_PROFILE"] = ""
    done = shell.run("consume", "there", "-e")
    assert done.stderr.decode() == f"LOGD_PROFILE is empty: using {address} (profile a)\n"
    assert shell.run("consume", "there", "-e", "-b", address).stderr == b""
