"""pika's `SelectConnection`; its blocking one cannot pipeline confirms."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from itertools import islice
from typing import Any

import pika

from bench.amqp.workload import QUEUE, WINDOW, main
from tools.processes import HOST

#: pika writes only between callbacks, so one callback publishes no more than this.
_SLICE = 100


def _closed(_what: object, why: BaseException) -> None:
    raise SystemExit(repr(why))


class PikaClient:
    def __init__(self, port: int) -> None:
        connection = pika.SelectConnection(
            pika.ConnectionParameters(HOST, port), on_open_error_callback=_closed
        )
        self._loop = connection.ioloop
        self._call(connection.add_on_open_callback)
        self._channel = self._call(lambda callback: connection.channel(None, callback))
        self._channel.add_on_close_callback(_closed)
        self._call(partial(self._channel.basic_qos, prefetch_count=WINDOW))
        self._call(partial(self._channel.confirm_delivery, self._confirmed))
        self._persistent = pika.BasicProperties(delivery_mode=2)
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

    def publish(self, bodies: Iterator[bytes], window: int) -> None:
        self._loop.activate_poller()
        while True:
            for body in islice(bodies, min(window - len(self._unconfirmed), _SLICE)):
                self._channel.basic_publish("", QUEUE, body, self._persistent)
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

        tag = self._channel.basic_consume(QUEUE, take)
        self._loop.start()
        self._call(partial(self._channel.basic_cancel, tag))
        left = self._call(partial(self._channel.queue_declare, QUEUE, passive=True))
        assert left.method.message_count == 0
        return bodies


if __name__ == "__main__":
    main(PikaClient)
