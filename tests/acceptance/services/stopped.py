"""A program that prints `busy` in the middle of its work, and is stopped there.

Its argument has the options as JSON. SIGUSR1 makes it cancel its task or its scope.
"""

import asyncio
import contextlib
import itertools
import json
import os
import signal
import sys
import time
from importlib import import_module
from types import SimpleNamespace

from logd_client import on_error

options = SimpleNamespace(**json.loads(sys.argv[1]))
package = "logd_client" if options.is_blocking else "logd_client.aio"
client = import_module(package)
OUTPUT = f"{options.name}.out"
#: A cancellation must not need the timeout.
stop_timeout = 0.2 if options.stop == "sigterm" or options.is_blocking else None
producer = client.Producer()


@contextlib.contextmanager
def busy():
    try:
        print("busy", flush=True)
        yield
    finally:
        if options.cleanup_raises:
            raise ConnectionError("the cleanup has failed")


@contextlib.contextmanager
def flood():
    """Inputs without end, so that some are buffered at the stop. The last one may not be sent."""
    numbers = itertools.count()
    with busy():
        try:
            yield numbers
        finally:
            print("taken", next(numbers), flush=True)


def forward(number):
    if number == options.hangs_at:
        with busy():
            # A signal that comes just before a sleep does not end it.
            while True:
                time.sleep(0.05)
    producer.send(OUTPUT, str(number))


async def forward_async(number: int):
    if number == options.hangs_at:
        with busy():
            await asyncio.Event().wait()
    sent = producer.send(OUTPUT, str(number))
    if not options.is_blocking:
        await sent


def consume(consumer):
    is_concurrent = options.client == "concurrent"
    handle = forward if options.is_blocking and not is_concurrent else forward_async
    return consumer.run(
        lambda record: handle(int(record.value)),
        concurrency=4 if is_concurrent else 1,
        on_error=on_error.dead_letter(f"{options.name}.dead"),
        stop_timeout=stop_timeout,
    )


def work(app):
    app.queue(options.name).task(name="forward", attempts=1)(forward_async)
    return app.run(stop_timeout=stop_timeout)


def relay(database):
    return import_module(f"{package}.sql").Outbox(database).relay(producer)


def new_service():
    """A client, the function that runs it, and a block around that."""
    if options.client == "worker":
        return client.App(), work, contextlib.nullcontext()
    if options.client == "relay":
        return import_module(f"{package}.sql").Database(options.database), relay, busy()
    consumer = client.Consumer(options.name, group_id=options.name, auto_offset_reset="earliest")
    return consumer, consume, contextlib.nullcontext()


def main():
    with producer:
        if options.client == "producer":
            producer.partitions_for(OUTPUT)
            with flood() as numbers:
                for number in numbers:
                    producer.send(OUTPUT, str(number))
        service, run, block = new_service()
        with service, block:
            run(service)


async def main_async():
    async with producer:
        if options.client == "producer":
            await producer.partitions_for(OUTPUT)
            with flood() as numbers:
                for number in numbers:
                    await producer.send(OUTPUT, str(number))
        service, run, block = new_service()
        async with service:
            with block:
                await run(service)


async def cancel_task():
    task = asyncio.create_task(main_async())
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, task.cancel)
    await asyncio.wait([task])
    if not task.cancelled():
        task.result()


async def cancel_scope():
    async with import_module("anyio").create_task_group() as tasks:
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, tasks.cancel_scope.cancel)
        tasks.start_soon(main_async)


async def end_after(cancelling):
    """Like uvicorn after SIGTERM, it runs no `atexit` function that could make up for a close."""
    try:
        await cancelling()
    except* ConnectionError:
        os._exit(1)
    os._exit(0)


signal.signal(signal.SIGINT, signal.default_int_handler)
if options.client == "producer":
    # Without a run, logd leaves the signal to the program.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
if options.is_blocking:
    main()
elif cancelling := {"asyncio": cancel_task, "anyio": cancel_scope}.get(options.stop):
    asyncio.run(end_after(cancelling))
else:
    asyncio.run(main_async())
