"""This project's blocking client: `send_and_wait`, a transaction, or a job's `send`."""

from __future__ import annotations

from functools import partial

from logd_client import App, Producer

from bench.drivers.single import call_one_by_one
from bench.drivers.worker import Measure, task_of_arguments, value_of
from bench.task import Task


def send_records(task: Task, measure: Measure) -> None:
    producer: Producer[bytes, bytes] = Producer(task.address, **measure.configured({}))
    with producer:
        call_one_by_one(measure, partial(producer.send_and_wait, task.topic, value_of(task)))


def send_transactions(task: Task, measure: Measure) -> None:
    value = value_of(task)
    producer: Producer[bytes, bytes] = Producer(
        task.address, **measure.configured({"transactional_id": task.topic})
    )

    def call() -> None:
        with producer.transaction():
            producer.send(task.topic, value)

    with producer:
        call_one_by_one(measure, call)


def send_jobs(task: Task, measure: Measure) -> None:
    with App(task.address, **measure.configured({})) as app:

        @app.queue(f"{task.topic}-0").task
        def probe(text: str) -> None:
            """No worker runs it."""

        call_one_by_one(measure, partial(probe.send, value_of(task).hex()[: task.size]))


def main() -> None:
    task = task_of_arguments()
    senders = {"job": send_jobs, "transaction": send_transactions}
    senders.get(task.api, send_records)(task, Measure(task))


if __name__ == "__main__":
    main()
