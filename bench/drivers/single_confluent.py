"""confluent-kafka as a blocking client: `produce`, then `poll` until the delivery report."""

from __future__ import annotations

from confluent_kafka import KafkaError, KafkaException, Producer

from bench.drivers.single import call_one_by_one
from bench.drivers.worker import Measure, task_of_arguments, value_of

_SETTINGS = {
    "acks": "all",
    "enable.idempotence": True,
    "linger.ms": 0,
    "socket.nagle.disable": True,
}


def main() -> None:
    task = task_of_arguments()
    measure, value = Measure(task, "confluent-kafka"), value_of(task)
    producer = Producer({"bootstrap.servers": task.address, **measure.configured(_SETTINGS)})
    producer.list_topics(task.topic)
    reports: list[KafkaError | None] = []

    def call() -> None:
        producer.produce(task.topic, value, on_delivery=lambda error, _: reports.append(error))
        while not reports:
            producer.poll(1.0)
        if (error := reports.pop()) is not None:
            raise KafkaException(error)

    call_one_by_one(measure, call)


if __name__ == "__main__":
    main()
