"""Tasks outside of `tasks.py`, and a record of the signals."""

import asyncio
import json
import os
import sys
import time

from django.db import connection
from logd_client.django import current_job

from shop.api import signals, tasks

task = tasks.task


class Declined(Exception):
    pass


@task
def echo(*args, **kwargs):
    return args, kwargs


@task(queue_name="idle", takes_context=True)
def once(context, user):
    pass


@task
def hidden_coroutine():
    async def name():
        return current_job().name

    return name()


@task
def generator():
    yield


@task(backend="immediate")
def elsewhere():
    return {1: b"one"}


@task(takes_context=True)
async def flaky(context, failures):
    if context.attempt <= failures:
        raise Declined(f"attempt {context.attempt}\nos.Declined: forged")
    result = context.task_result
    assert [error.exception_class for error in result.errors] == [Declined] * failures
    assert (result.started_at < result.last_attempted_at) == bool(failures)
    assert all(result.worker_ids)
    return result.id


@task
async def slow():
    await asyncio.sleep(3600)


@task(queue_name="emails")
def tick():
    pass


@task
def unstorable():
    return object()


@task
def query_and_break():
    with connection.cursor() as cursor:
        cursor.execute("select 1")
    connection.connection.close()


@task(takes_context=True)
def in_a_process(context):
    return os.getpid(), context.attempt


@task
def overrun(looks):
    job = current_job()
    while not (job.cancelled if looks else job._worker.now_ms() >= job._run.stop_ms):
        time.sleep(0.01)


def note(signal, task_result, **_):
    name = next(name for name, each in vars(signals).items() if each is signal)
    error = sys.exc_info()[0]
    value = task_result.return_value if task_result.status == "SUCCESSFUL" else None
    line = [task_result.id, name, task_result.status, error and error.__name__, value]
    with open("signals", "a") as file:
        file.write(json.dumps(line) + "\n")


for each in (signals.task_enqueued, signals.task_started, signals.task_finished):
    each.connect(note)
