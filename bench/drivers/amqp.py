"""pika: `SelectConnection` in bulk, because the blocking one cannot pipeline confirms."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import islice
from typing import Any

import pika
from pika.adapters.blocking_connection import BlockingChannel

from bench.drivers import worker
from bench.task import Figures, Task

#: Publishes without a confirm, and deliveries without an ack.
_WINDOW = 1_000
PERSISTENT = pika.BasicProperties(delivery_mode=2)
#: pika writes only between callbacks, so one callback publishes no more than this.
_SLICE = 100


def _closed(_what: object, why: BaseException) -> None:
    raise SystemExit(repr(why))


def _parameters(task: Task) -> pika.ConnectionParameters:
    host, _, port = task.address.rpartition(":")
    return pika.ConnectionParameters(host, int(port))


class _Client:
    def __init__(self, task: Task) -> None:
        self._queue = task.topic
        connection = pika.SelectConnection(_parameters(task), on_open_error_callback=_closed)
        self._loop = connection.ioloop
        self._call(connection.add_on_open_callback)
        self._channel = self._call(lambda callback: connection.channel(None, callback))
        self._channel.add_on_close_callback(_closed)
        self._call(partial(self._channel.basic_qos, prefetch_count=_WINDOW))
        self._call(partial(self._channel.confirm_delivery, self._confirmed))
        self._unconfirmed: dict[int, None] = {}
        self._tag = 0

    def _call(self, method: Callable[..., object]) -> Any:
        answers = []

        def answered(answer: object) -> None:
            answers.append(answer)
            self._loop.stop()

        method(callback=answered)
        self._loop.start()
        return answers[0]

    def _confirmed(self, frame: Any) -> None:
        ack, unconfirmed = frame.method, self._unconfirmed
        assert isinstance(ack, pika.spec.Basic.Ack), "a message is refused"
        first = next(iter(unconfirmed)) if ack.multiple else ack.delivery_tag
        for tag in range(first, ack.delivery_tag + 1):
            unconfirmed.pop(tag, None)

    def publish(self, bodies: Iterator[bytes]) -> None:
        self._loop.activate_poller()
        while True:
            for body in islice(bodies, min(_WINDOW - len(self._unconfirmed), _SLICE)):
                self._channel.basic_publish("", self._queue, body, PERSISTENT)
                self._tag += 1
                self._unconfirmed[self._tag] = None
            if not self._unconfirmed:
                break
            self._loop.poll()
            self._loop.process_timeouts()
        self._loop.deactivate_poller()

    def consume(self, count: int) -> list[bytes]:
        bodies = []

        def take(channel: Any, delivery: Any, _properties: object, body: bytes) -> None:
            bodies.append(body)
            channel.basic_ack(delivery.delivery_tag)
            if len(bodies) == count:
                self._loop.stop()

        tag = self._channel.basic_consume(self._queue, take)
        self._loop.start()
        self._call(partial(self._channel.basic_cancel, tag))
        left = self._call(partial(self._channel.queue_declare, self._queue, passive=True))
        assert left.method.message_count == 0
        return bodies


def bulk(task: Task) -> Figures:
    """Publishes a backlog, and then consumes it with an ack for each message."""
    client = _Client(task)

    def rates(seconds: float) -> Figures:
        sent: list[bytes] = []

        def bodies() -> Iterator[bytes]:
            for _ in worker.until(seconds):
                sent.append(b"%0100d" % len(sent))
                yield sent[-1]

        begin = time.monotonic()
        client.publish(bodies())
        middle = time.monotonic()
        received = client.consume(len(sent))
        end = time.monotonic()
        if sorted(received) != sent:
            raise SystemExit("the consumed messages are not the published ones")
        return {"write": len(sent) / (middle - begin), "read": len(sent) / (end - middle)}

    rates(worker.WARM_SECONDS)
    return rates(task.seconds)


@contextmanager
def confirming(task: Task) -> Iterator[BlockingChannel]:
    """A channel whose `basic_publish` waits for the confirm."""
    with pika.BlockingConnection(_parameters(task)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def lone(task: Task) -> Figures:
    with confirming(task) as channel:
        # Without `mandatory`, a message that reaches no queue is confirmed too.
        publish = partial(channel.basic_publish, mandatory=True, properties=PERSISTENT)
        figures = worker.time_calls(task, partial(publish, "", task.topic, worker.VALUE))
        channel.queue_purge(task.topic)
    return figures


if __name__ == "__main__":
    worker.serve(bulk, lone)
