"""A change of an exchange with many bindings costs what it changes."""

import tracemalloc

from hypothesis import given
from hypothesis import strategies as st

from logd.metadata.overlay import SHARED_MIN, Overlay
from logd.metadata.records import (
    BindingAdded,
    BindingRemoved,
    ExchangeDeclared,
    ExchangeDeleted,
    MemoryQueueDeclared,
    MemoryQueueDeleted,
)
from logd.metadata.topology_replay import TopologyDraft
from logd.model.routing import route
from logd.model.topology import Binding, Exchange, Topology
from tests.unit.metadata.test_large_topics import lines_of


def after(topology, *records):
    draft = TopologyDraft(topology)
    for record in records:
        draft.apply(record)
    return draft.freeze()


def bound(numbers):
    return [BindingAdded(Binding("x", "ab"[n % 2], f"{n}.*")) for n in numbers]


QUEUES = after(Topology(), *(MemoryQueueDeclared(n.encode(), n, 1, (), b"") for n in "ab"))
EMPTY = after(QUEUES, ExchangeDeclared(Exchange("x", "topic")))
COUNT = 2 * SHARED_MIN


@given(st.lists(st.tuples(st.integers(0, 5), st.none() | st.integers())))
def test_an_overlay_and_all_its_copies_equal_dicts(changes):
    versions = [(Overlay({0: 0, 1: 1, 2: 2}), {0: 0, 1: 1, 2: 2})]
    for key, value in changes:
        versions.append([each.copy() for each in versions[-1]])
        for each in versions[-1]:
            each.pop(key, None) if value is None else each.update({key: value})
    for overlay, plain in versions:
        assert (list(overlay.items()), len(overlay)) == (list(plain.items()), len(plain))
        assert [key in overlay for key in range(6)] == [key in plain for key in range(6)]


def test_one_more_binding_copies_none_of_the_others():
    large = after(EMPTY, *bound(range(COUNT)))
    tracemalloc.start()
    try:
        after(large, *bound([COUNT]))
        assert tracemalloc.get_traced_memory()[1] < 4 * COUNT
    finally:
        tracemalloc.stop()


def test_single_changes_lead_to_the_same_topology_and_leave_earlier_ones_alone():
    first = last = after(EMPTY, *bound(range(COUNT)))
    for old, new in zip(bound(range(600)), bound(range(COUNT, COUNT + 600)), strict=True):
        last = after(last, BindingRemoved(old.binding), new)
    assert first == after(EMPTY, *bound(range(COUNT)))
    assert last == after(EMPTY, *bound(range(600, COUNT + 600)))
    routes = [route(last, "x", f"{n}.z", b"\0\0") for n in (599, 600, COUNT + 599)]
    assert [[queue.name for queue in each] for each in routes] == [[], ["a"], ["b"]]
    deleted = MemoryQueueDeleted(b"b")
    assert after(last, deleted) == after(EMPTY, deleted, *bound(range(600, COUNT + 600, 2)))
    assert after(last, ExchangeDeleted("x")) == QUEUES


def test_an_exchange_takes_each_binding_along_in_a_few_lines():
    large = after(EMPTY, *bound(range(COUNT)))
    assert lines_of(lambda: after(large, ExchangeDeleted("x"))) < 10 * COUNT


def test_a_follower_compares_only_the_touched_queues():
    declared = after(QUEUES, MemoryQueueDeclared(b"c", "c", 1, (), b""))
    deleted = after(declared, MemoryQueueDeleted(b"a"))
    assert list(deleted.queues_touched_since(QUEUES)) == [b"c", b"a"]
    assert set(QUEUES.queues_touched_since(deleted)) == {b"a", b"b", b"c"}
