"""`logd consume --key`, `--latest` and `--order time`, and `logd get` behind a tombstone."""

import pytest
from logd_client import Admin, Consumer, Producer, Record, TopicPartition

from logd.cli.actions import key_search
from logd.cli.actions.range_reader import RECORDS_PER_POLL, Range, read_ranges

START_MS = 1_700_000_000_000
#: Partition, time, key and value.
ORDERS = [
    (0, 1, "ann", "a1"),
    (0, 4, "bob", "b4"),
    (0, 3, "ann", "a3"),
    (0, 9, "eve", "e9"),
    (1, 2, "bob", "b2"),
    (1, 5, "ann", "a5"),
    (1, 6, "bob", None),
    (2, 7, None, "n7"),
    (2, 8, "o'neil", "o8"),
    (2, 10, "o'neil", None),
]


@pytest.fixture(scope="module")
def shop(node):
    address = node.environ["LOGD_BOOTSTRAP"]
    with Admin(address) as admin, Producer(address) as producer:
        admin.create_topic("shop", partitions=4, config={"retention.ms": -1})
        for partition, at, key, value in ORDERS:
            producer.send("shop", value, key=key, partition=partition, timestamp=START_MS + at)
    return node


@pytest.mark.parametrize(
    ("options", "printed"),
    [
        ("--order time", "a1 b2 b4 a3 a5 n7 o8 e9"),
        (f"--order time -o @{START_MS + 3}:@{START_MS + 8}", "b4 a3 a5 n7"),
        ("--order time -o 1:3 -p 0,1 -n 3", "b4 a3 a5"),
        ("--order time --key ann", "a1 a3 a5"),
        ("-e --key ann --grep 3", "a3"),
        ("--latest", "a5 b4 e9"),
        ("--latest --grep [139]", "e9"),
        (f"-e --latest --key ann -o :@{START_MS + 5}", "a3"),
    ],
)
def test_what_is_printed(shop, options, printed):
    assert shop.out("consume", "shop", *options.split()).decode().split() == printed.split()


def test_latest_names_the_records_that_it_cannot_place(shop):
    assert b"leaves out 1 record without a key" in shop.run("consume", "shop", "--latest").stderr


@pytest.mark.parametrize(
    "options", ["--latest -g g", "--order time -g g", "--latest --order time", "--key-schema s"]
)
def test_contradictions_are_refused(shop, options):
    refused = shop.run("consume", "shop", *options.split())
    assert (refused.returncode, refused.stdout) == (2, b"")


def test_get_does_not_call_a_key_deleted_whose_records_stay(shop):
    done = shop.run("get", "shop", "o'neil")
    said = b" ".join(done.stderr.split())
    assert (done.returncode, done.stdout) == (4, b"")
    assert b"deleted" not in said and b"keeps 1 earlier value" in said
    assert b"logd topic erase shop --key KEY" in said


def test_latest_values_outlast_the_buffer(monkeypatch):
    monkeypatch.setattr(key_search, "BUFFER_BYTES", 4_096)
    written = [
        Record("t", 0, at, b"%02d" % (at % 50), b"%d" % at, (("h", None),), at) for at in range(125)
    ]
    with key_search.LatestValues() as latest:
        for record in written:
            latest.note([record])
            assert len(latest._buffer) < 10
        assert list(latest.values({"t": 1})) == written[100:] + written[75:100]


def test_a_full_poll_that_reaches_an_end_finishes_that_partition(node):
    """Else the records beyond its end would be polled for as long as they keep coming."""
    address, busy = node.environ["LOGD_BOOTSTRAP"], TopicPartition("busy", 0)
    with Admin(address) as admin, Producer(address, linger_ms=10_000) as producer:
        admin.create_topic("busy", partitions=1)
        for _ in range(3 * RECORDS_PER_POLL):
            producer.send("busy", b"")
    with Consumer(bootstrap_servers=address) as consumer:
        polls = list(read_ranges(consumer, {busy: Range(0, 0, RECORDS_PER_POLL, 0)}, None))
        assert [len(each) for each in polls if each] == [RECORDS_PER_POLL]
        assert consumer.position(busy) == RECORDS_PER_POLL
