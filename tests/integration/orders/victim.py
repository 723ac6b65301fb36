"""`python -m tests.integration.orders.victim SCENE` kills a program at every step.

Each step gets new input and a child that is killed there. The steps are before and after each
commit of the shop. At most one call of a provider lies between two of them, so a kill anywhere else
leaves the same state as one of these. It prints the inputs of each kind as JSON.
"""

import contextvars
import functools
import itertools
import json
import os
import signal
import sys
import threading
import traceback

import demo
import providers
import saga
from logd_client import Producer
from logd_client._sql.connection import PooledConnection
from logd_client.sql import Database

from tests.integration.orders.scenes import recipes
from tests.integration.sql.scenes import query

ORDERS = {"paid": ("tea", 450), "declined": ("piano", 900_000), "sold-out": ("cake", 300)}
#: In a child, the client replaces `os._exit` with one that closes everything first.
EXIT = os._exit
#: False in the relay, inside of a provider, and in the jobs that earlier children have left.
counts = contextvars.ContextVar("counts", default=False)


def die_at(step):
    steps = itertools.count(1)
    commit, request = PooledConnection.commit, providers._request

    def reach():
        if counts.get() and next(steps) == step:
            os.kill(os.getpid(), signal.SIGKILL)

    async def counted_commit(self):
        reach()
        await commit(self)
        reach()

    PooledConnection.commit = counted_commit
    providers._request = lambda *arguments: contextvars.Context().run(request, *arguments)
    counts.set(True)


def order(kind, name):
    @saga.app.before_job
    def count(job):
        counts.set(job.data["order_id"] == name)

    @saga.app.after_job
    def end(job, error):
        if counts.get():
            counts.set(False)
            [(status,)] = query(saga.db, "SELECT status FROM orders WHERE id = %s", (name,))
            if error:
                traceback.print_exception(error)
            if error or status in ("COMPLETED", "FAILED"):
                EXIT(bool(error))

    saga.place(name, name, *ORDERS[kind])
    counts.set(False)
    threading.Thread(target=saga.outbox.relay, args=[Producer()]).start()
    saga.app.run(concurrency=1)


def survives(kind, step):
    if (pid := os.fork()) == 0:
        try:
            signal.alarm(100)  # so that it cannot outlive the test for long
            die_at(step)
            SCENES[kind](f"{kind}-{step}")
            EXIT(0)
        finally:
            traceback.print_exc()
            EXIT(1)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert code in (0, -signal.SIGKILL)
    return code == 0


def check_stock():
    """Each item is in stock or belongs to an order, at every moment."""
    with Database(os.environ["DATABASE_URL"]) as db:
        held = "SELECT COUNT(*) FROM orders o WHERE o.item = s.item AND status IN (%s, %s)"
        totals = f"SELECT item, available + ({held}) FROM stock s"
        found = dict(query(db, totals, ("RESERVED", "COMPLETED")))
    assert found == {"tea": 100, "piano": 100, "cake": 0}


if sys.argv[1] == "saga":
    SCENES = {kind: functools.partial(order, kind) for kind in ORDERS}
    demo.open_shop()
    query(saga.db, "UPDATE stock SET available = 100 WHERE item <> 'cake'")
else:
    SCENES = recipes(os.environ["DATABASE_URL"], providers)["deliver"]
inputs = {kind: [] for kind in SCENES}
for kind in SCENES:
    for step in itertools.count(1):
        inputs[kind].append(f"{kind}-{step}")
        if survives(kind, step):
            break
        if kind in ORDERS:
            check_stock()
print(json.dumps(inputs))
