"""Positions and outboxes in a database after `logd backup restore --topic`."""

import pytest
from logd_client import Admin
from logd_client.sql import HistoryError, Outbox, OutboxDivergedError

from logd.testing import serve
from tests.integration.sql.restores import backup, dump, load, names, send
from tests.integration.sql.scenes import drain, effects, is_drained, query, relaying, until, values
from tests.integration.sql.test_consuming import running
from tests.integration.sql.test_history import consume, member, only_sqlite
from tests.integration.sql.test_relay_copies import add


class Site:
    """A node with the topic `t`, and its backups."""

    def __init__(self, node, folder):
        self.node, self.folder, self.address = node, folder, node.grpc

    def send(self, era, count):
        send(self.address, "t", era, count)

    def apply(self, db, era, count, **options):
        self.send(era, count)
        consume(self.address, "t", db, names(era, count)[-1], **options)

    def save(self):
        backup(self.node, "create", self.folder)

    def restore(self, *options):
        return backup(self.node, "restore", self.folder, "--topic", "t", *options)

    def delete_and_restore(self, *options):
        with Admin(self.address) as admin:
            admin.delete_topic("t")
        return self.restore(*options)


@pytest.fixture
def site(tmp_path):
    with serve({"auto.create.topics.enable": False}) as node:
        with Admin(node.grpc) as admin:
            admin.create_topic("t", partitions=1)
        yield Site(node, tmp_path / "backup")


@only_sqlite
@pytest.mark.parametrize("commits", [True, False])
def test_a_position_outlasts_restores_that_its_consumer_has_not_seen(db, site, commits):
    site.apply(db, "a", 2, enable_auto_commit=commits)
    for era in "bc":
        site.send(era, 1)
        site.save()
        site.delete_and_restore()
    site.apply(db, "d", 1, enable_auto_commit=commits)
    assert effects(db) == ["a0", "a1", "b0", "c0", "d0"]


@only_sqlite
def test_an_older_dump_gets_the_missing_records(db, site):
    site.apply(db, "a", 1)
    saved = dump(db)
    site.apply(db, "b", 1)
    site.save()
    site.delete_and_restore()
    load(db, saved)
    site.apply(db, "c", 1)
    assert effects(db) == ["a0", "b0", "c0"]


@pytest.mark.parametrize("cure", ["command", "update"])
@pytest.mark.each_value
def test_a_database_that_is_ahead_stops_until_it_is_rewound(db, database_url, site, cure):
    site.apply(db, "a", 1)
    site.save()
    site.apply(db, "lost", 2)
    site.delete_and_restore()
    with pytest.raises(HistoryError, match="the log ends at 1"):
        consume(site.address, "t", db, None)
    with pytest.raises(HistoryError, match=r"another record.*--topic NAME --database"):
        site.apply(db, "b", 3)
    site.save()
    if cure == "command":
        assert site.restore("--database", database_url)["rewound"] == 1
    else:
        query(db, "UPDATE logd_offsets SET next = 1 WHERE topic = 't' AND partition = 0")
    site.apply(db, "c", 1)
    assert site.restore("--database", database_url)["rewound"] == 0
    assert query(db, "SELECT next FROM logd_offsets WHERE partition = 0") == [(5,)]
    assert effects(db) == ["a0", "b0", "b1", "b2", "c0", "lost0", "lost1"]


@only_sqlite
def test_a_running_consumer_goes_on_and_stops_only_when_it_is_ahead(db, site):
    def restore_twice():
        with running(member(site.address, "t"), db) as run:
            site.send("a", 1)
            until(lambda: run.done() or "a0" in effects(db))
            site.save()
            site.delete_and_restore()
            site.send("b", 1)
            until(lambda: run.done() or "b0" in effects(db))
            site.delete_and_restore()
            site.send("c", 2)
            until(lambda: run.done() or "c1" in effects(db))

    with pytest.raises(HistoryError, match="the restored topic has gone back"):
        restore_twice()
    assert effects(db) == ["a0", "b0"]


@only_sqlite
def test_a_whole_restore_from_before_that_of_the_topic_finds_the_position(db, database_url, site):
    site.apply(db, "a", 1)
    site.save()
    site.delete_and_restore("--database", database_url)
    site.apply(db, "lost", 1)
    with serve() as new:
        backup(new, "restore", site.folder)
        site.save()
        send(new.grpc, "t", "b", 2)
        assert backup(new, "restore", site.folder, "--database", database_url)["rewound"] == 1
        consume(new.grpc, "t", db, "b1")
    assert effects(db) == ["a0", "b0", "b1", "lost0"]


@only_sqlite
def test_a_running_relay_goes_on_and_notices_a_later_loss_of_the_cluster(db, site):
    with relaying(Outbox(db), site.address):
        add(db, "t", "a")
        until(lambda: is_drained(db))
        site.save()
        site.delete_and_restore()
        add(db, "t", "b")
        until(lambda: is_drained(db))
    assert values(site.address, "t") == ["a", "b"]
    with serve() as new:
        backup(new, "restore", site.folder)
        add(db, "t", "c")
        with pytest.raises(OutboxDivergedError, match="logd outbox resume"):
            drain(db, Outbox(db), new.grpc)
