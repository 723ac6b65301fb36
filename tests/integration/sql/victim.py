"""`python -m tests.integration.sql.victim SCENE URL ADDRESS TOPIC` kills a program at every step.

For each step there is new input, a child that is killed before that step, and a child that does
the rest. A step is an SQL statement or a write to the node. It prints the number of inputs.
"""

import itertools
import os
import signal
import sys
import traceback

from logd_client import App, Consumer, Producer, TopicPartition
from logd_client._engine.planned_jobs import JobSender
from logd_client._engine.transactional import TransactionalEngine
from logd_client._sql.link import Link
from logd_client._sql.store import Store
from logd_client.sql import Database, Outbox, idempotent

from tests.integration.sql.scenes import effect

SCENE, URL, ADDRESS, TOPIC = sys.argv[1:]


def die_at(step):
    steps = itertools.count(1)

    def counted(owner, name, flushes=False):
        method = getattr(owner, name)

        async def wrapper(self, *arguments):
            if flushes:
                await self.flush()
            if next(steps) == step:
                os.kill(os.getpid(), signal.SIGKILL)
            return await method(self, *arguments)

        setattr(owner, name, wrapper)

    counted(Link, "execute")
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

    if SCENE == "run":
        with db.transaction() as tx:
            if tx.execute("SELECT 1 FROM logd_offsets WHERE next = %s", (2 * number,)).fetchone():
                return
        consumer.run(apply, database=db)
    else:
        once = idempotent(db)(apply)
        consumer.seek(partition, 2 * number - 2)
        for _ in range(2):
            once(consumer.getone(timeout=60))


def child(number, *, adds=False, step=None):
    """Whether it has ended by itself."""
    if (pid := os.fork()) == 0:
        try:
            db = Database(URL)
            if adds:
                add(db, number)
            if step:
                die_at(step)
            relay(db) if SCENE in ("records", "jobs") else consume(db, number)
            os._exit(0)
        finally:
            traceback.print_exc()
            os._exit(1)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert code in (0, -signal.SIGKILL)
    return code == 0


if "postgres" in URL:
    __import__("psycopg")
for number in itertools.count(1):
    if child(number, adds=True, step=number):
        break
    assert child(number)
print(number)
