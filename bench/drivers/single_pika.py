"""pika's `BlockingConnection`, whose `basic_publish` waits for the confirm."""

from __future__ import annotations

from functools import partial

import pika

from bench.drivers.single import call_one_by_one
from bench.drivers.worker import Measure, task_of_arguments, value_of


def main() -> None:
    task = task_of_arguments()
    measure, persistent = Measure(task, "pika"), pika.BasicProperties(delivery_mode=2)
    host, *_, port = task.address.split(":")
    measure.configured({})
    with pika.BlockingConnection(pika.ConnectionParameters(host, int(port))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        publish = partial(channel.basic_publish, "", task.topic, value_of(task), persistent)
        sent = call_one_by_one(measure, publish)
        # A message that reaches no queue is confirmed too.
        if (stored := channel.queue_purge(task.topic).method.message_count) != sent:
            raise SystemExit(f"{sent} messages were confirmed, but {stored} are stored")


if __name__ == "__main__":
    main()
