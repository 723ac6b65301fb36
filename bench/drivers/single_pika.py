"""pika's `BlockingConnection`, whose `basic_publish` waits for the confirm."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

import pika
from pika.adapters.blocking_connection import BlockingChannel

from bench.drivers.single import call_one_by_one
from bench.drivers.worker import Measure, task_of_arguments, value_of
from bench.task import Task


@contextmanager
def publisher(task: Task) -> Iterator[tuple[BlockingChannel, Callable[[], None]]]:
    """A channel, and a function that publishes a persistent message and waits for its confirm."""
    host, *_, port = task.address.split(":")
    persistent = pika.BasicProperties(delivery_mode=2)
    with pika.BlockingConnection(pika.ConnectionParameters(host, int(port))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel, partial(channel.basic_publish, "", task.topic, value_of(task), persistent)


def main() -> None:
    task = task_of_arguments()
    measure = Measure(task, "pika")
    measure.configured({})
    with publisher(task) as (channel, publish):
        sent = call_one_by_one(measure, publish)
        # A message that reaches no queue is confirmed too.
        if (stored := channel.queue_purge(task.topic).method.message_count) != sent:
            raise SystemExit(f"{sent} messages were confirmed, but {stored} are stored")


if __name__ == "__main__":
    main()
