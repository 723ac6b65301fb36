"""A pika consumer with a prefetch of 1, from its ack to the next message of a backlog."""

from __future__ import annotations

from bench.drivers.single import call_one_by_one
from bench.drivers.single_pika import publisher
from bench.drivers.worker import STALLED_SECONDS, Measure, task_of_arguments


def main() -> None:
    task = task_of_arguments()
    measure = Measure(task, "pika")
    measure.configured({})
    with publisher(task) as (channel, publish):
        channel.queue_purge(task.topic)
        for _ in range(round(task.rate * (task.warm_seconds + task.seconds)) + 5):
            publish()
        channel.basic_qos(prefetch_count=1)
        messages = channel.consume(task.topic, inactivity_timeout=STALLED_SECONDS)

        def next_tag() -> int:
            if (method := next(messages)[0]) is None or method.delivery_tag is None:
                raise SystemExit("the next message has not come")
            return int(method.delivery_tag)

        tag = next_tag()

        def acknowledge() -> None:
            nonlocal tag
            channel.basic_ack(tag)
            tag = next_tag()

        call_one_by_one(measure, acknowledge)


if __name__ == "__main__":
    main()
