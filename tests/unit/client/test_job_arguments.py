"""What an App refuses before it connects."""

from __future__ import annotations

import json
import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Annotated, Literal, NewType, NotRequired, TypedDict
from uuid import UUID

import pytest
from logd_client import App, ConfigError, Retry, SerializationError, exponential, fixed


class Order(TypedDict):
    cents: int
    parts: NotRequired[list[Order]]


class Size(Enum):
    SMALL = "s"


@dataclass
class Charge:
    amount: Decimal
    then: Charge | None = None


@dataclass
class Refund(Charge): ...


@dataclass
class Blob:
    data: bytes


@pytest.fixture
def queue():
    return App("unused.invalid:1").queue("q")


def taking(queue, annotation):
    def handler(value): ...

    handler.__annotations__["value"] = annotation
    return queue.task(handler)


@pytest.mark.parametrize(
    ("annotation", "good", "bad"),
    [
        (int, 1, True),
        (float, 1, "1"),
        ("str | None", None, 1),
        (Annotated[NewType("Id", str), "doc"], "a", 1),
        (Literal[1, "a"], 1, True),
        (Sequence[int], (1, 2), [1, "2"]),
        (Mapping[str, list[bool]], {"a": [True]}, {"a": [1]}),
        (Order, {"cents": 1}, {"cents": 1, "parts": [{}]}),
        ("OnlyForTypeCheckers", [1], b"bytes"),
    ],
)
def test_arguments_are_checked_against_annotations(queue, annotation, good, bad):
    task = taking(queue, annotation)
    assert task.job(good) == queue.job("handler", {"value": good})
    with pytest.raises(SerializationError, match="do not fit task 'handler'"):
        task.job(bad)


@pytest.mark.parametrize(
    "annotation", [bytes | None, Blob, bytes, set[int], list[bytes], dict[int, str]]
)
def test_a_parameter_that_json_cannot_fill_is_refused_at_once(queue, annotation):
    with pytest.raises(ConfigError, match="which JSON cannot hold"):
        taking(queue, annotation)


@pytest.mark.parametrize(
    ("arguments", "named", "reason"),
    [
        ((), {}, "'a' is missing"),
        ((1, 2), {}, "1 positional arguments, not 2"),
        ((1,), {"a": 1}, "'a' is given twice"),
        ((1,), {"job": 1}, "'job' is unknown; it takes a, b"),
    ],
)
def test_a_call_must_fit_the_signature(queue, arguments, named, reason):
    task = queue.task(lambda job, a, *, b=0: None)
    with pytest.raises(SerializationError, match=reason):
        task.job(*arguments, **named)


@pytest.mark.parametrize(
    ("mistake", "words"),
    [
        (lambda queue: queue.job("t", id="é" * 128), "1 to 255 bytes"),
        (lambda queue: queue.job("t", delay=float("nan")), "delay is nan"),
        (lambda queue: queue.job("t", priority=-1), "priority is -1"),
        (lambda queue: queue.job("t", backoff=2), "use fixed"),
        (lambda queue: queue.job("t", countdown=2), "no option 'countdown'"),
        (lambda queue: queue.task("name"), "not a function"),
        (lambda queue: queue.task(lambda *rest: None), "named arguments only"),
        (lambda queue: [queue.task(lambda: None) for _ in "ab"], "already"),
        (lambda queue: queue.add_many([{}]), "make it with job"),
        (lambda queue: queue._app.queue("q", per_key=1), "declared already"),
        (lambda queue: queue._app.queue("r", rate=50), "50/s"),
        (lambda queue: queue._app.run(), "no tasks"),
        (lambda queue: queue.task(lambda self, a: None), "method of an instance"),
        (lambda queue: queue.task(repeat="0 8 * * *")(lambda: None), "task.schedule"),
        (lambda _: fixed(1, jitter=2), "jitter is 2"),
        (lambda _: Retry("later"), "after is 'later'"),
    ],
)
def test_a_wrong_option_is_named(queue, mistake, words):
    with pytest.raises(ConfigError, match=words):
        mistake(queue)


def test_an_exponential_backoff_stops_at_its_maximum():
    backoff = exponential(2, max=5)
    waits = [backoff.delay_ms(failures, random.Random(0)) for failures in (0, 1, 2, 10**9)]
    assert waits == [2000, 4000, 5000, 5000]


@pytest.mark.parametrize(
    ("annotation", "value", "plain", "bad"),
    [
        (datetime | None, datetime(2026, 1, 2, tzinfo=UTC), "2026-01-02T00:00:00+00:00", "soon"),
        (list[date], [date(2026, 1, 2)], ["2026-01-02"], [1]),
        (timedelta, timedelta(minutes=1), 60, 1e300),
        (dict[UUID, Size], {UUID(int=0): Size.SMALL}, {str(UUID(int=0)): "s"}, {"a": "s"}),
        (tuple[Path, Literal[Size.SMALL]], (Path("a"), Size.SMALL), ["a", "s"], ["a"]),
        (tuple[int, ...], (1, 2), [1, 2], "12"),
        (
            "Charge",
            Charge(Decimal("1.10"), Charge(Decimal(2))),
            {"amount": "1.10", "then": {"amount": "2", "then": None}},
            {"amount": "much"},
        ),
    ],
)
def test_annotations_convert_arguments_both_ways(queue, annotation, value, plain, bad):
    task = taking(queue, annotation)
    convert, sent = task._handler.signature.convert, json.loads(task.job(value).value)
    assert convert(sent, "read") == {"value": value}
    assert sent == {"value": plain}
    with pytest.raises(TypeError, match="argument 'value'"):
        convert({"value": bad}, "read")


@pytest.mark.parametrize(
    ("annotation", "value", "reason"),
    [
        (Charge | Refund, Refund(Decimal(1)), "would arrive as a Charge"),
        (Charge, Refund(Decimal(1)), "not .*Charge"),
        (Charge, Charge(1.1), "amount: wrong type"),
        (date, datetime(2026, 1, 2, tzinfo=UTC), "not datetime.date"),
        (dict, {"at": date(2026, 1, 2)}, "no annotation converts it"),
    ],
)
def test_a_value_that_would_arrive_changed_is_refused(queue, annotation, value, reason):
    with pytest.raises(SerializationError, match=reason):
        taking(queue, annotation).job(value)


def test_a_default_of_none_may_be_passed(queue):
    @queue.task
    def greet(name: str = None): ...  # noqa: RUF013

    assert greet.job(None).value == b'{"name":null}'


def test_the_calls_of_other_libraries_name_the_cure(queue):
    task = taking(queue, int)
    tried = [(task, "delay", "use send"), (task, "s", "after")]
    for owner, name, cure in [*tried, (queue._app, "task", "app.queue")]:
        with pytest.raises(AttributeError, match=cure):
            getattr(owner, name)


def test_a_cell_that_runs_again_replaces_its_task_and_schedule(queue):
    notebook = {"__name__": "__main__", "queue": queue}
    for run, options in enumerate(["every=5", "every=5", "every=7", ""]):
        exec("\n" * run + f"@queue.task({options})\ndef f(): return {run}", notebook)
        assert queue._handlers.by_name[b"f"].function() == run
        assert len(queue._schedules) == bool(options)
    with pytest.raises(ConfigError, match="has a task 'f' already"):
        exec("@queue.task(name='f')\ndef other(): ...", notebook)


@pytest.mark.parametrize(
    "source", ["@queue.task\ndef f(): ...\n" * 2, "for _ in 'ab':\n @queue.task\n def f(): ..."]
)
def test_a_file_cannot_define_a_task_twice(queue, source):
    with pytest.raises(ConfigError, match="has a task 'f' already"):
        exec(compile(source, "shop.py", "exec"), {"__file__": "shop.py", "queue": queue})


def test_a_rate_without_a_period_is_shown_its_form():
    with pytest.raises(ConfigError, match=r'rate_per_key is 2.*"50/s"'):
        App("127.0.0.1:1").queue("q", rate_per_key=2)
