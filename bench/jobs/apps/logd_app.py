"""logd, with nothing set."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import count

from logd_client import App

from bench.jobs.apps import ADDRESS, EMAIL, QUEUE, handled

_BULK = 5_000

app = App(ADDRESS)
queue = app.queue(QUEUE)


@queue.task
def function(user_id: int, email: str) -> None:
    handled.add()


@queue.task
def with_result(user_id: int, email: str) -> int:
    handled.add()
    return user_id


def bulk() -> Iterator[int]:
    for first in count(step=_BULK):
        users = range(first, first + _BULK)
        yield len(function.send_many({"user_id": user, "email": EMAIL} for user in users))


def each() -> Iterator[int]:
    for user in count():
        function.send(user, EMAIL)
        yield 1


def results() -> Iterator[int]:
    for user in count():
        assert with_result.send(user, EMAIL).result() == user
        yield 1
