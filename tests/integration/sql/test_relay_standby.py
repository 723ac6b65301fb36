"""Two relays of one database, their admin port, and outboxes that must not wait for each other."""

import contextlib
import http.client
import signal
import subprocess
import sys
import threading

import pytest
from logd_client import App, TimeoutError
from logd_client._engine.transactional import TransactionalEngine
from logd_client._sql import claim, relay, store
from logd_client._sql.destination import Destination
from logd_client._sql.link import Link
from logd_client._sql.modes import finish
from logd_client._sql.record_publisher import RecordPublisher
from logd_client._sql.store import Overtaken, Store
from logd_client.sql import Database, Outbox

from tests.integration.sql.scenes import is_drained, query, relaying, until, values


def add(db, topic, text, outbox="default"):
    with db.transaction() as tx:
        Outbox(db, outbox).add(tx, topic, text)


def state(db):
    return finish(Store(db._pool).state("default"))


@contextlib.contextmanager
def stuck_round(monkeypatch):
    """The next round stands still after its note, until the block ends."""
    note, reached, released = RecordPublisher._note, threading.Event(), threading.Event()

    async def stuck(*arguments):
        monkeypatch.setattr(RecordPublisher, "_note", note)
        noted = await note(*arguments)
        reached.set()
        released.wait()
        return noted

    monkeypatch.setattr(RecordPublisher, "_note", stuck)
    try:
        yield reached
    finally:
        released.set()


def test_a_stuck_outbox_holds_up_no_other(db, address, topic, producer, monkeypatch):
    stop = threading.Event()
    running = relay.OutboxRelay(db._pool, None, producer, stop.is_set)
    (thread := threading.Thread(target=finish, args=[running.run()])).start()
    try:
        with stuck_round(monkeypatch) as reached:
            add(db, topic, "late")
            assert reached.wait(60)
            add(db, topic, "early", "other")
            with db.transaction() as tx:
                App(address).queue(f"{topic}-q").add("work", 1, tx=tx)
            until(lambda: query(db, "SELECT outbox FROM logd_outbox") == [("default",)])
        until(lambda: is_drained(db))
    finally:
        stop.set()
        thread.join()
    assert values(address, topic) == ["early", "late"]


def test_an_offline_topic_holds_only_its_own_rows(address, admin, topic, monkeypatch):
    commit, offline = TransactionalEngine.commit, [clicks := f"{topic}-clicks"]

    async def unacknowledged(engine, progress):
        monkeypatch.setattr(TransactionalEngine, "commit", commit)
        engine._fail(progress, TimeoutError("no leader has answered"))
        await commit(engine, progress)

    async def leaderless(_, topics):
        return [name for name in topics if name in offline]

    monkeypatch.setattr(TransactionalEngine, "commit", unacknowledged)
    monkeypatch.setattr(Destination, "leaderless", leaderless)
    admin.create_topic(clicks, partitions=1)
    with Database("sqlite://") as db:
        add(db, clicks, "click")
        add(db, topic, "order")
        with relaying(outbox := Outbox(db), address):
            until(lambda: outbox.pending() < 2)
            assert query(db, "SELECT topic FROM logd_outbox") == [(clicks,)]
            offline.clear()
            until(lambda: is_drained(db))
    assert values(address, clicks) + values(address, topic) == ["click", "order"]


def test_a_standby_waits_while_there_are_signs_of_life(db, address, topic, monkeypatch):
    monkeypatch.setattr(relay, "_CHECK_S", 0.05)
    monkeypatch.setattr(claim, "TAKEOVER_S", 1e-3)
    standby = claim.Claim(Store(db._pool), "default", None, standby=True)
    with relaying(outbox := Outbox(db), address) as active:
        with stuck_round(monkeypatch) as reached:
            add(db, topic, "a")
            assert reached.wait(60)
            for _ in range(3):
                assert finish(standby.state()) is None
                until(lambda before=state(db): state(db) != before)  # noqa: B008
        until(lambda: is_drained(db))
        assert [finish(standby.state()) for _ in range(20)] == [None] * 20
        outbox.close()
        active.result()
    assert finish(standby.state()).relay == standby.token


def test_of_two_standbys_one_takes_over(db):
    finish(Store(db._pool).take("default", "first", "id", -1))
    with pytest.raises(Overtaken):
        finish(Store(db._pool).take("default", "second", "id", -1))
    assert state(db).relay == "first"


@pytest.mark.parametrize("frozen_at", ['"rows"', "DELETE"])
def test_a_standby_behind_a_pooler_replaces_a_relay_frozen_in_a_transaction(
    postgres, pooler, address, topic, monkeypatch, *, caplog, frozen_at
):
    execute, frozen, thawed = Link.execute, threading.Event(), threading.Event()

    async def freezing(self, statement, parameters=None):
        result = await execute(self, statement, parameters)
        if frozen_at in f"{statement} {parameters}" and not frozen.is_set():
            frozen.set()
            thawed.wait()
        return result

    async def no_beat(*_):
        pass

    monkeypatch.setattr(Link, "execute", freezing)
    monkeypatch.setattr(Store, "beat", no_beat)
    monkeypatch.setattr(store, "_BOUND_LOCKS", store._BOUND_LOCKS.replace("8s", "1s"))
    monkeypatch.setattr(relay, "_CHECK_S", 0.05)
    monkeypatch.setattr(claim, "TAKEOVER_S", 0.5)
    url = pooler(postgres.new_database())
    with Database(url) as db, relaying(Outbox(db), address, standby=True):
        add(db, topic, "a")
        assert frozen.wait(60)
        with relaying(Outbox(db), address, standby=True):
            try:
                add(db, topic, "b")
                until(lambda: is_drained(db))
            finally:
                thawed.set()
            until(lambda: "standing by" in caplog.text)
        add(db, topic, "c")
        until(lambda: is_drained(db))
    assert values(address, topic) == list("abc")


@contextlib.contextmanager
def command(url, address):
    """Yields a function that gets a path of the relay's admin port."""
    words = ["outbox", "relay", url, "-b", address, "--standby", "--admin", "127.0.0.1:0"]

    def get(path):
        with contextlib.closing(http.client.HTTPConnection(port, timeout=60)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()

    words = [sys.executable, "-m", "logd", *words]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as process:
        try:
            port = next(line for line in process.stderr if "http://" in line).split("//")[1].strip()
            yield get
        finally:
            process.send_signal(signal.SIGTERM)
            printed = process.stderr.read()
    assert process.returncode == 0, printed


def test_both_relays_show_health_and_metrics(postgres, address, topic):
    def shows(get, name, value):
        return f'logd_{name}{{outbox="a\\"b"}} {value}.0\n' in get("/metrics")[1]

    with Database(url := postgres.new_schema()) as db, contextlib.ExitStack() as stack:
        add(db, topic, "sent", 'a"b')
        add(db, f"{topic}-missing", "held", 'a"b')
        with command(url, address) as first:
            until(lambda: shows(first, "relay_sent_rows_total", 1))
            second = stack.enter_context(command(url, address))
            until(lambda: shows(second, "relay_active", 0) and second("/readyz")[0] == 200)
            until(lambda: shows(second, "outbox_waiting_rows", 1))
            assert shows(first, "relay_active", 1)
            assert shows(first, "relay_blocked", 1)
        until(lambda: shows(second, "relay_active", 1))
        postgres.stop()
        try:
            until(lambda: "database_unreachable" in second("/readyz")[1])
            assert [second(path)[0] for path in ("/readyz", "/healthz", "/x")] == [503, 200, 404]
            assert "logd_relay_up 0.0" in second("/metrics")[1]
        finally:
            postgres.start()
