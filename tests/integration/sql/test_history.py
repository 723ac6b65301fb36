"""`run(database=)` where the cluster or the database has gone back in time."""

import contextlib
import shutil
import socket

import pytest
from logd_client import Consumer, Producer, TopicPartition
from logd_client.sql import HistoryError

from logd.testing import serve
from tests.integration.sql.restores import backup, dump, load, names, send
from tests.integration.sql.scenes import effects, query, until
from tests.integration.sql.test_consuming import apply, running

only_sqlite = pytest.mark.parametrize("database_url", ["sqlite"], indirect=True)


def member(address, topic, **options):
    options = {"auto_offset_reset": "earliest", **options}
    return Consumer(topic, bootstrap_servers=address, group_id=topic, **options)


def consume(address, topic, db, last, **options):
    """Run until the database has this record."""
    with running(member(address, topic, **options), db) as run:
        until(lambda: run.done() or last in effects(db), 20)


def as_an_older_client_left_it(db):
    query(db, "DELETE FROM logd_offsets WHERE partition < 0")


# ---- the cluster goes back -----------------------------------------------------------------------


@pytest.mark.parametrize("config", [{}, {"cluster.id": "ab" * 16}], ids=["new id", "fixed id"])
@pytest.mark.each_value
def test_a_restored_cluster_stops_a_database_that_is_ahead_until_it_is_rewound(
    db, database_url, tmp_path, config
):
    folder = tmp_path / "backup"
    with serve(config) as old:
        send(old.grpc, "t", "saved", 3)
        consume(old.grpc, "t", db, "saved2")
        backup(old, "create", folder)
        send(old.grpc, "t", "lost", 2)
        consume(old.grpc, "t", db, "lost1")
    expected = names("saved", 3) + names("lost", 2)
    for era, count in (("first", 4), ("second", 6)):
        with serve(config) as new:
            backup(new, "restore", folder)
            with pytest.raises(HistoryError, match=r"t\[0\].*the log ends at 3"):
                consume(new.grpc, "t", db, None)
            send(new.grpc, "t", era, count)
            with pytest.raises(HistoryError, match=r"another record.*--database"):
                consume(new.grpc, "t", db, None)
            assert backup(new, "restore", folder, "--database", database_url)["rewound"] == 1
            expected += names(era, count)
            consume(new.grpc, "t", db, expected[-1])
            assert backup(new, "restore", folder, "--database", database_url)["rewound"] == 0
        assert effects(db) == sorted(expected)


@only_sqlite
def test_rows_of_an_older_client_go_on_unless_they_are_beyond_the_backup(db, tmp_path):
    with serve() as old:
        send(old.grpc, "t", "a", 2)
        consume(old.grpc, "t", db, "a1")
        as_an_older_client_left_it(db)
        early = dump(db)
        backup(old, "create", tmp_path / "backup")
        send(old.grpc, "t", "lost", 2)
        consume(old.grpc, "t", db, "lost1")
        as_an_older_client_left_it(db)
    with serve() as new:
        backup(new, "restore", tmp_path / "backup")
        send(new.grpc, "t", "b", 3)
        with pytest.raises(HistoryError, match="restored cluster"):
            consume(new.grpc, "t", db, "b2")
        load(db, early)
        consume(new.grpc, "t", db, "b2")
        as_an_older_client_left_it(db)
        send(new.grpc, "t", "c", 1)
        consume(new.grpc, "t", db, "c0")
    assert effects(db) == ["a0", "a1", "b0", "b1", "b2", "c0"]


@only_sqlite
def test_records_in_the_place_of_lost_markers_arrive_after_a_restore_of_a_restore(db, tmp_path):
    with serve() as old, Producer(old.grpc, transactional_id="p") as producer:
        send(old.grpc, "t", "a", 1)
        backup(old, "create", tmp_path / "1")
        with contextlib.suppress(KeyError), producer.transaction():
            producer.send_and_wait("t", "aborted")
            raise KeyError
        with member(old.grpc, "t") as reader:
            until(lambda: reader.end_offsets([TopicPartition("t", 0)]) == {("t", 0): 3})
        consume(old.grpc, "t", db, "a0")
    # Whether a position passes the markers behind its record depends on how frames are cut.
    query(db, "UPDATE logd_offsets SET topic = replace(topic, ':1:0:', ':3:0:')")
    query(db, "UPDATE logd_offsets SET next = 3 WHERE partition = 0")
    with serve() as second:
        backup(second, "restore", tmp_path / "1")
        send(second.grpc, "t", "b", 3)
        backup(second, "create", tmp_path / "2")
    with serve() as third:
        backup(third, "restore", tmp_path / "2")
        consume(third.grpc, "t", db, "b2")
    assert effects(db) == ["a0", "b0", "b1", "b2"]


@only_sqlite
@pytest.mark.parametrize("others", [0, 4])
def test_a_running_consumer_notices_an_older_data_directory(db, tmp_path, others):
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"

    def node(name):
        return serve({"node.data_dir": tmp_path / name, "listeners.grpc": address})

    with node("live"):
        send(address, "t", "a", 2)
    shutil.copytree(tmp_path / "live", tmp_path / "copy")
    with node("copy"):
        send(address, "t", "other", others)
    consumer = Consumer(
        bootstrap_servers=address,
        group_id="t",
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )

    def go_back():
        with contextlib.ExitStack() as stack:
            with node("live"):
                consumer.assign([TopicPartition("t", 0)])
                run = stack.enter_context(running(consumer, db))
                send(address, "t", "lost", 2)
                until(lambda: run.done() or "lost1" in effects(db))
            with node("copy"):
                until(lambda: run.done() or len(effects(db)) > 4, 20)

    with pytest.raises(HistoryError, match="the cluster has gone back"):
        go_back()
    assert effects(db) == ["a0", "a1", "lost0", "lost1"]


# ---- the database goes back ----------------------------------------------------------------------


@pytest.mark.parametrize("commits", [True, False])
def test_a_partition_that_was_empty_at_the_dump_comes_again(db, address, topic, commits):
    options = {"auto_offset_reset": "latest", "enable_auto_commit": commits}
    with running(member(address, topic, **options), db):
        until(lambda: query(db, "SELECT 1 FROM logd_offsets"), 20)
        saved = dump(db)
        send(address, topic, "a", 2)
        until(lambda: "a1" in effects(db))
    load(db, saved)
    consume(address, topic, db, "a1", **options)
    assert effects(db) == ["a0", "a1"]


@pytest.mark.parametrize("change", ["grown", "recreated"])
def test_a_partition_that_is_younger_than_the_dump_comes_again(db, address, admin, topic, change):
    send(address, topic, "a", 1)
    consume(address, topic, db, "a0")
    saved = dump(db)
    if change == "grown":
        admin.add_partitions(topic, 2)
    else:
        admin.delete_topic(topic)
        admin.create_topic(topic, partitions=2)
    send(address, topic, "b", 2, partition=1)
    consume(address, topic, db, "b1")
    load(db, saved)
    send(address, topic, "c", 1, partition=1)
    consume(address, topic, db, "c0")
    assert effects(db) == ["a0", "b0", "b1", "c0"]


def test_a_dump_from_before_the_first_run_needs_a_seek(db, address, admin, topic):
    saved = dump(db)
    send(address, topic, "a", 2)
    consume(address, topic, db, "a1")
    load(db, saved)
    for _ in range(2):
        with pytest.raises(HistoryError, match="logd group seek"):
            consume(address, topic, db, None)
    admin.alter_group_offsets(topic, {TopicPartition(topic, 0): 1}, dry_run=False)
    consume(address, topic, db, "a1")
    assert effects(db) == ["a1"]


def test_a_dump_that_retention_has_passed_is_refused(db, address, admin, topic):
    send(address, topic, "a", 1)
    consume(address, topic, db, "a0")
    saved = dump(db)
    send(address, topic, "b", 3)
    consume(address, topic, db, "b2")
    admin.delete_records(topic, {0: 3})
    load(db, saved)
    with pytest.raises(HistoryError, match="from offset 4 to 1, and the records below 3"):
        consume(address, topic, db, "b2")
    query(db, "UPDATE logd_offsets SET next = 3 WHERE partition = 0")
    consume(address, topic, db, "b2")
    assert effects(db) == ["a0", "b2"]


def test_a_database_that_goes_back_under_a_consumer_gets_every_partition(db, address, admin, topic):
    admin.add_partitions(topic, 2)
    with running(member(address, topic), db):
        until(lambda: query(db, "SELECT 1 FROM logd_offsets"))
        saved = dump(db)
        send(address, topic, "busy", 1)
        send(address, topic, "quiet", 1, partition=1)
        until(lambda: len(effects(db)) == 2)
        load(db, saved)
        send(address, topic, "later", 1)
        until(lambda: len(effects(db)) >= 3, 20)
    assert effects(db) == ["busy0", "later0", "quiet0"]


# ---- neither does --------------------------------------------------------------------------------


def test_a_position_that_an_older_client_has_moved_counts(db, address, topic):
    send(address, topic, "a", 1)
    consume(address, topic, db, "a0")
    send(address, topic, "b", 3)
    query(db, "UPDATE logd_offsets SET next = 3 WHERE group_id = %s", (topic,))
    consume(address, topic, db, "b2")
    assert effects(db) == ["a0", "b2"]


@only_sqlite
def test_a_seek_of_the_handler_outlasts_a_restart(db, address, topic):
    def jump(tx, record):
        apply(tx, record)
        consumer.seek(record.topic_partition, 2)
        consumer.wakeup()

    send(address, topic, "a", 3)
    with member(address, topic) as consumer:
        consumer.run(jump, database=db)
    consume(address, topic, db, "a2")
    assert effects(db) == ["a0", "a2"]
