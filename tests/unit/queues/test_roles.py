"""The times of schedules, and what a batch with schedules or flows has to be."""

from __future__ import annotations

from datetime import datetime

import pytest
from logd_wire.errors import InvalidRecordError

from logd.model.queue_config import QueueConfig
from logd.queues.arrivals import Options
from logd.queues.schedules import Schedule
from logd.runtime.messages.forwarder import _Outgoing, _ready
from logd.runtime.queues.fields import CHECKED_AT_ONCE, Fields
from logd.runtime.queues.flows import Address
from logd.runtime.queues.roles import check_produced, produced_roles, stored_options
from logd.runtime.queues.schedules import LATE_MS, next_tick, timing_of
from tests.support.flows import adoption, batch_of, flow, node, open_flow, record, schedule
from tests.unit.queues.flow_twin import PLACE

ROOT, X, Y = flow(node("q/0/p", node("q/0/x"), node("other/1/y")))


def ms(text):
    return int(datetime.fromisoformat(text).timestamp() * 1000)


def chain(depth):
    job = node("q/0/1")
    for number in range(2, depth + 1):
        job = node(f"q/0/{number}", job)
    return flow(job)


@pytest.mark.parametrize(
    ("now", "tick"),
    [
        ("2027-03-28T01:00+01:00", "2027-03-28T03:00+02:00"),
        ("2027-10-31T01:00+02:00", "2027-10-31T02:30+02:00"),
        ("2027-10-31T02:30+02:00", "2027-11-01T02:30+01:00"),
        ("2027-10-31T02:10+01:00", "2027-11-01T02:30+01:00"),
    ],
)
def test_a_local_time_that_is_skipped_or_repeated_ticks_once(now, tick):
    timing = timing_of(Fields(schedule(cron="30 2 * * *", tz="Europe/Berlin")))
    assert timing.after(ms(now)) == ms(tick)


@pytest.mark.parametrize("timing", [{"every": 1_000}, {"cron": "* * * * * *"}])
@pytest.mark.parametrize(
    ("terms", "led_ms", "now_ms", "ticks"),
    [
        ({}, 0, 5_000 + LATE_MS, (5_000, 6_000)),
        ({}, 0, 5_001 + LATE_MS, (5_000 + LATE_MS, 6_000 + LATE_MS)),
        ({}, 9_000, 9_000, (8_000, 9_000)),
        ({"missed": "skip"}, 9_001, 9_500, (0, 10_000)),
        ({"end": 7_500}, 9_000, 9_000, (7_000, 0)),
        ({"limit": 3}, 0, 5_000, (5_000, 0)),
        ({"limit": 3, "missed": "skip"}, 9_000, 9_000, (0, 9_000)),
    ],
)
def test_which_tick_is_due_and_which_follows(timing, terms, led_ms, now_ms, ticks):
    found = timing_of(Fields(schedule(**timing, **terms)))
    assert next_tick(0, Schedule(b"s", 0, 5_000, 2), found, led_ms, now_ms)[1:] == ticks


REFUSED = {
    "lacks the child b'y'": lambda: [ROOT, X],
    "does not follow its parent": lambda: [record(), X],
    "is not a child that its flow lists": lambda: [ROOT, X, X, Y],
    "not a child that its flow lists and still lacks": lambda: [
        ROOT,
        X,
        flow(node("q/0/p", node("q/0/x"), node("other/1/y")), "another")[2],
    ],
    "logd-parent takes the job that lists it": lambda: flow(
        node("q/0/p", node("q/0/x", parent="other/0/p"))
    ),
    "logd-index takes": lambda: flow(node("q/0/p", node("q/0/x", index=1))),
    "logd-on-failure takes fail, ignore": lambda: flow(
        node("q/0/p", node("q/0/x", on_failure="no"))
    ),
    "lists the id b'p' a second time": lambda: flow(node("q/0/p", node("q/0/p"))),
    "lacks the header logd-flow": lambda: flow(node("q/0/p", node("q/0/x")), None),
    "logd-children takes QUEUE/PARTITION/ID": lambda: [record(id="p", flow="t", children="q/x")],
    "deeper than 100": lambda: chain(101),
    "101 queues, more than 100": lambda: flow(
        node("q/0/p", *(node(f"q{n}/0/x") for n in range(101)))
    ),
    "10001 jobs, more than 10000": lambda: [ROOT, *[X] * 10_000],
    "fewer children": lambda: flow(node("q/0/p", *(node(f"q/0/{n:0250}") for n in range(256)))),
    "differs from its root in logd-open": lambda: flow(node("q/0/p", node("q/0/x"), open=1)),
    "cannot have the header logd-join": lambda: flow(node("q/0/p", node("q/0/x", join="j"))),
    "cannot have the header logd-adopter": lambda: open_flow(
        node("q/0/p", node("q/0/x", adopter=0))
    ),
    "logd-adopter takes decimal": lambda: adoption(node("q/0/p", node("q/0/x")), "x"),
    "lacks the header logd-children": lambda: [record(id="p", open=1, adopter=0)],
    "logd-join takes 1 to 1024": lambda: open_flow(node("q/0/p", node("q/0/x", join="j" * 1025))),
    "only nodes write": lambda: [record(kind="report")],
    "a child that a node has sent on": lambda: [record(**{"from": "q/0/0"})],
    "logd-kind takes": lambda: [record(kind="other")],
    "is no schedule": lambda: [record(cron="* * * * *")],
    "without one timing": lambda: [schedule(cron="* * * * *", every=1_000)],
    "logd-id takes 1 to 200": lambda: [schedule("n" * 201, every=1_000)],
    "logd-end takes": lambda: [schedule(every=1_000, start=2, end=1)],
    "logd-missed takes once, skip": lambda: [schedule(every=1_000, missed="all")],
    "'Europe'.*unknown": lambda: [schedule(cron="* * * * *", tz="Europe")],
}


@pytest.mark.parametrize("text", REFUSED)
def test_a_malformed_batch_is_refused_before_it_is_admitted(text):
    with pytest.raises(InvalidRecordError, match=text):
        produced_roles(batch_of(REFUSED[text]()), PLACE, pytest.fail)


def test_a_batch_may_mix_flows_schedules_and_plain_jobs():
    demands = {}
    records = [record(), ROOT, X, Y, schedule(every=1_000), *chain(100), record()]
    roles = produced_roles(batch_of(records), PLACE, demands.update)
    assert list(roles) == list(range(1, 105))
    assert {name: each.partition for name, each in demands.items()} == {"q": 0, "other": 1}


@pytest.mark.parametrize("make", [flow, open_flow])
def test_a_large_flow_is_admitted_at_once_and_checked_in_steps(make):
    children = (node(f"other/{n % 2}/{n}") for n in range(3 * CHECKED_AT_ONCE))
    records, asked = make(node("q/0/p", *children)), []
    batch, options = batch_of(records), Options(len(records))
    steps = check_produced(batch, options, PLACE, lambda *terms: asked.append(terms))
    roles = produced_roles(batch, PLACE, lambda *terms: asked.append(terms))
    assert asked[0] == asked[1] and options.roles is None
    assert len(list(steps)) >= 3 and options.roles == roles


def test_what_an_older_node_has_stored_stays_a_plain_job():
    assert stored_options(batch_of([ROOT, X, Y]), QueueConfig(), PLACE).roles
    assert not stored_options(batch_of([ROOT, X, Y]), QueueConfig(), PLACE, 11).roles
    assert not stored_options(batch_of([ROOT, X]), QueueConfig(), PLACE).roles


def test_a_child_shares_a_move_with_its_parent_only_in_the_same_batch():
    root, b1, b2, c1, c2, d1 = (
        Address(name[0], 0, name.encode()) for name in ("a0", "b1", "b2", "c1", "c2", "d1")
    )
    pairs = [(b1, root), (b2, b1), (c1, b1), (c2, c1), (d1, root)]
    made = {at: _Outgoing(to, record(), parent) for at, (to, parent) in enumerate(pairs)}
    assert list(_ready(made)) == [0, 1, 4]
