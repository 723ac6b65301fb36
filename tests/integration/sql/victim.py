"""`python -m tests.integration.sql.victim SCENE URL ADDRESS TOPIC` kills a program at every step.

For each step there is new input, a child that is killed before that step, and a child that does
the rest. A step is a write to the database or to the node. It prints the number of inputs.
"""

import itertools
import os
import signal
import sys
import traceback

from logd_client import App, Consumer, Producer, TopicPartition
from logd_client._engine.jobs.planned_jobs import JobSender
from logd_client._engine.transactional import TransactionalEngine
from logd_client._sql.connection import PooledConnection
from logd_client._sql.link import Link
from logd_client._sql.store import Store
from logd_client.sql import Database, Outbox, idempotent

from tests.integration.sql.scenes import effect, query

SCENE, URL, ADDRESS, TOPIC = sys.argv[1:]


def die_at(step):
    steps = itertools.count(1)

    def counted(owner, name, flushes=False):
        method = getattr(owner, name)

        async def wrapper(self, *arguments):
            if flushes:
                await self.flush()
            only_reads = name == "execute" and arguments[0].split()[0] in ("SELECT", "WITH", "SET")
            if not only_reads and next(steps) == step:
                os.kill(os.getpid(), signal.SIGKILL)
            return await method(self, *arguments)

        setattr(owner, name, wrapper)

    counted(Link, "execute")
    counted(PooledConnection, "_call_driver")
    counted(TransactionalEngine, "commit", flushes=True)
    counted(JobSender, "_produce")


def add(db, number):
    names = [f"{number}.{index}" for index in range(2)]
    if SCENE in ("run", "idempotent"):
        with Producer(ADDRESS) as producer:
            producer.send_many(TOPIC, names)
        return
    with db.transaction() as tx:
        for name in names:
            if SCENE == "records":
                Outbox(db).add(tx, TOPIC, name)
            else:
                App(ADDRESS).queue(TOPIC, keep_done=0).add("work", {"name": name}, tx=tx)


def relay(db):
    outbox, waiting = Outbox(db), Store.waiting

    async def until_empty(self):
        if not (names := await waiting(self)):
            outbox.close()
        return names

    Store.waiting = until_empty
    outbox.relay(Producer(ADDRESS))
    Store.waiting = waiting


def consume(db, number):
    partition = TopicPartition(TOPIC, 0)
    consumer = Consumer(
        bootstrap_servers=ADDRESS,
        group_id=TOPIC,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
    )
    consumer.assign([partition])

    def apply(tx, record):
        effect(tx, record.value.decode())
        if record.offset == 2 * number - 1:
            consumer.wakeup()

    with consumer:
        if SCENE == "idempotent":
            once = idempotent(db, name="once")(apply)
            consumer.seek(partition, 2 * number - 2)
            for _ in range(2):
                once(consumer.getone(timeout=60))
        elif not query(db, "SELECT 1 FROM logd_offsets WHERE next = %s", (2 * number,)):
            consumer.run(apply, database=db)


def program(number, *, adds=False, step=None):
    with Database(URL) as db:
        if adds:
            add(db, number)
        if step:
            die_at(step)
        relay(db) if SCENE in ("records", "jobs") else consume(db, number)


def child(number, **options):
    """Whether it has ended by itself."""
    if (pid := os.fork()) == 0:
        try:
            program(number, **options)
            os._exit(0)
        finally:
            traceback.print_exc()
            os._exit(1)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert code in (0, -signal.SIGKILL)
    return code == 0


# The children inherit what this imports.
program(1, adds=True)
for number in itertools.count(2):
    if child(number, adds=True, step=number - 1):
        break
    assert child(number)
print(number)
