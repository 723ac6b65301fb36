"""Annotations with names that only a type checker knows. `.ci/newest-python` runs these too."""

import inspect
import subprocess
import sys
from types import ModuleType

import pytest
from logd_client import SerializationError, on_error
from logd_client._sql.offsets import _takes_one_argument
from logd_client.schemas._models import member_hints
from logd_client.sql import Database, idempotent

from tests.integration.jobs.scenes import in_memory
from tests.support.nodes import environment

#: From 3.14 on, annotations are lazy without this line, and are objects instead of texts.
LAZY = "from __future__ import annotations\n" * (sys.version_info < (3, 14))
SHOP = """
from dataclasses import dataclass
from typing import NamedTuple, TypedDict

seen = []

@dataclass
class Order:
    customer: str

@dataclass
class Note:
    text: Hidden

class Line(TypedDict):
    count: int
    note: Hidden

class Pair(NamedTuple):
    count: int
    note: Hidden

def ship(order: Order, note: Note, tags: list[tools.Tag], *, job: Job | None) -> Hidden:
    return [order.customer, note.text, tags, job.key.decode()]

def before(job: Job) -> None:
    seen.append("before")

def around(job: Job) -> Iterator[None]:
    seen.append("around")
    yield

def after(job: Job, error: Hidden | None) -> None:
    seen.append(error)

def start() -> Hidden:
    seen.append("start")

def handle(record: Record) -> None:
    raise KeyError(record.value)

def book(tx: Cursor, record: Record) -> Hidden:
    return record

class Policy:
    def decide(self, failures: int, error: Hidden) -> Action:
        seen.append(error.args)
        return Skip()
"""
#: Before 3.14, a class has to be above the task that names it.
TASK = """
@app.queue("q").task
def double(parcels: list[Parcel], **others: Parcel) -> Parcel:
    return Parcel(2 * sum(each.grams for each in [*parcels, *others.values()]))
"""
PARCEL = """
@dataclass
class Parcel:
    grams: int
"""
DJANGO = """
import django
from django.conf import settings

settings.configure(TASKS={"default": {"BACKEND": "logd_client.django.Backend"}})
django.setup()
from types import SimpleNamespace
from logd_client.django import _api, _backend, _keys, _schedules

def greet(context: TaskContext, user: Hidden) -> Hidden: ...

task = SimpleNamespace(func=greet, takes_context=True, module_path="greet")
assert _keys.TaskKeys(task, {"key_from": "user"}).key_of({"args": [7]}) == b"7"
assert _schedules._data(task, {"args": [7]}) == {"args": [7], "kwargs": {}}
assert _backend._named_arguments(SimpleNamespace(task=task, args=[7], kwargs={})) == {"user": 7}
"""


@pytest.fixture
def shop(monkeypatch):
    module = ModuleType("shop_with_lazy_annotations")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    module.Skip = on_error.Skip
    exec(LAZY + SHOP, vars(module))
    return module


@in_memory
async def test_tasks_and_hooks_run_and_known_types_are_still_checked(cluster, shop):
    app = cluster.app()
    ship = app.queue("q").task(key_from="order.customer")(shop.ship)
    app.before_job(shop.before)
    app.around_job(shop.around)
    app.after_job(shop.after)
    app.on_start(shop.start)
    with pytest.raises(SerializationError, match="order"):
        ship.job("no order", shop.Note("hi"), [])
    async with cluster.worker(app):
        added = await ship.send(shop.Order("ann"), shop.Note("hi"), ["red"])
        assert await added.result() == ["ann", "hi", ["red"], "ann"]
    assert set(shop.seen) == {"start", "before", "around", None}


@in_memory
async def test_a_task_converts_a_class_wherever_python_lets_it_stand(cluster, shop):
    shop.app = cluster.app()
    exec(TASK + PARCEL if sys.version_info >= (3, 14) else PARCEL + TASK, vars(shop))
    with pytest.raises(SerializationError, match="parcels"):
        shop.double.job([{"grams": 1}])
    async with cluster.worker(shop.app):
        added = await shop.double.send([shop.Parcel(1)], gift=shop.Parcel(2))
        assert await added.result() == shop.Parcel(6)


@pytest.mark.parametrize("is_method", [True, False])
@in_memory
async def test_a_policy_gets_the_error(cluster, shop, is_method):
    await cluster.create_topic("t")
    await cluster.producer().send_and_wait("t", "tea")
    policy = shop.Policy()
    if not is_method:
        policy.decide = staticmethod(policy.decide)
    consumer = cluster.strict_consumer("t", auto_offset_reset="earliest")
    await consumer.run(shop.handle, on_error=policy, until_end=True)
    assert set(shop.seen) == {(b"tea",)}


def test_handlers_with_a_database_are_inspected(shop, tmp_path):
    assert _takes_one_argument(shop.handle)
    with Database(f"sqlite:///{tmp_path}/a.db") as database:
        book = idempotent(database, key=str, name="once")(shop.book)
        assert list(inspect.signature(book).parameters) == ["record"]
        assert [book("tea"), book("tea")] == ["tea", None]


def test_the_members_of_a_schemas_model_are_found(shop):
    for kind in (shop.Line, shop.Pair):
        assert list(member_hints(kind)) == ["count", "note"]


def test_tasks_of_django_are_inspected():
    subprocess.run([sys.executable, "-c", LAZY + DJANGO], env=environment(), check=True)
