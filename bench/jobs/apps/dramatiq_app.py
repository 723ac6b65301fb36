"""dramatiq, on the broker that the address names. Only Redis keeps results."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend

from bench.jobs.apps import ADDRESS, EMAIL, QUEUE, handled

_RESULT_MS = 60_000


def function(user_id: int, email: str) -> None:
    handled.add()


def with_result(user_id: int, email: str) -> int:
    handled.add()
    return user_id


if ADDRESS.startswith("redis"):
    dramatiq.set_broker(RedisBroker(url=ADDRESS))
    dramatiq.get_broker().add_middleware(Results(backend=RedisBackend(url=ADDRESS)))
    answering = dramatiq.actor(with_result, queue_name=QUEUE, store_results=True)
else:
    dramatiq.set_broker(RabbitmqBroker(url=ADDRESS))
actor = dramatiq.actor(function, queue_name=QUEUE)


def each() -> Iterator[int]:
    for user in count():
        actor.send(user, EMAIL)
        yield 1


#: dramatiq has no call for many jobs.
bulk = each


def results() -> Iterator[int]:
    for user in count():
        assert answering.send(user, EMAIL).get_result(block=True, timeout=_RESULT_MS) == user
        yield 1
