"""What the tests of databases share."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

from logd_client import Consumer, Producer


def until(condition, seconds=60):
    deadline = time.monotonic() + seconds
    while not (found := condition()):
        assert time.monotonic() < deadline, "the condition has not come true"
        time.sleep(0.01)
    return found


def query(db, statement, parameters=None):
    with db.transaction() as tx:
        return tx.execute(statement, parameters).fetchall()


def effect(tx, what):
    tx.execute("INSERT INTO effects VALUES (%s)", (what,))


def effects(db):
    return sorted(what for (what,) in query(db, "SELECT what FROM effects"))


def is_drained(db):
    return not query(db, "SELECT 1 FROM logd_outbox WHERE failed = 0 LIMIT 1")


def records(address, topic):
    """All that is committed to a topic that no other producer writes to."""
    with Producer(address) as producer:
        producer.send_and_wait(topic, b"the end")
    found = []
    with Consumer(topic, bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        while (record := consumer.getone(timeout=60)).value != b"the end":
            found.append(record)
    return found


def values(address, topic):
    return [record.value.decode() for record in records(address, topic)]


@contextlib.contextmanager
def relaying(outbox, address, *, standby=False, **options):
    """A relay in a thread. Yields its future; what it raises is raised unless that was asked."""
    with ThreadPoolExecutor(1) as threads:
        with Producer(address, **options) as producer:
            running = threads.submit(outbox.relay, producer, standby=standby)
            running.expects_error = False
            yield running
        if not running.expects_error:
            running.result()


def drain(db, outbox, address, **options):
    with relaying(outbox, address, **options) as running:
        until(lambda: running.done() or is_drained(db))
