"""The plan of `logd cluster balance`."""

from __future__ import annotations

import random
import sys
from collections import Counter
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_wire.errors import InvalidRequestError
from logd_wire.limits import MIB

from logd.reports.balance import balance_document, parts_of, plan_balance
from tests.unit.reports.test_draining import member, part, topic

NOTHING = ({}, {}, [])


def nodes(count, racks=1):
    return [member(number, f"r{number % racks}") for number in range(count)]


def made(shapes, on, rng=None, size=lambda: 0):
    """Topics of (partitions, factor) on the first `on` nodes: at random, or by turns."""

    def placed(number, factor):
        factor = min(factor, on)
        turns = [(number + step) % on for step in range(factor)]
        chosen = rng.sample(range(on), factor) if rng else turns
        return replace(part(number, *chosen), size_bytes=size())

    return [
        topic(*(placed(number, factor) for number in range(count)), name=f"t{index}")
        for index, (count, factor) in enumerate(shapes)
    ]


def after(topics, plan):
    def moved(key, p):
        replicas, leader = plan.moves.get(key, p.replicas), plan.leaders.get(key, p.leader)
        return replace(p, replicas=replicas, leader=leader)

    return [
        replace(each, partitions=[moved((each.name, p.partition), p) for p in each.partitions])
        for each in topics
    ]


def document(topics, members, replicas=1):
    return balance_document(topics, members, plan_balance(topics, members, replicas), dry_run=True)


def gap(held, members):
    counts = Counter(held)
    return max(counts[each.id] for each in members) - min(counts[each.id] for each in members)


@st.composite
def clusters(draw, racks="abc"):
    named = draw(st.lists(st.sampled_from(racks), min_size=1, max_size=8))
    shapes = draw(st.lists(st.tuples(st.integers(1, 14), st.integers(1, 4)), max_size=8))
    rng = random.Random(draw(st.integers(0, 2**32)))
    topics = made(shapes, rng.randint(1, len(named)), rng, lambda: rng.randrange(9) ** 3 * MIB)
    return topics, list(map(member, range(8), named)), min(rng.choice([1, 1, 2, 3]), len(named))


@given(clusters())
def test_partitions_get_their_replicas_and_racks_and_a_second_plan_is_empty(cluster):
    topics, members, replicas = cluster
    balanced = after(topics, plan_balance(*cluster))
    for was, now in zip(parts_of(topics).values(), parts_of(balanced).values(), strict=True):
        factor = max(len(was.replicas), replicas)
        assert len(now.replicas) == len(set(now.replicas)) == factor
        racks = {members[node].rack for node in now.replicas}
        assert len(racks) == min(factor, len({each.rack for each in members}))
        assert now.leader == now.replicas[0]
    assert plan_balance(balanced, members, replicas) == NOTHING


@given(clusters(racks="a"))
def test_nodes_get_equal_numbers_of_each_topic_and_of_all(cluster):
    topics, members, _ = cluster
    balanced = after(topics, plan_balance(*cluster))
    everything = parts_of(balanced).values()
    for parts in (everything, *(each.partitions for each in balanced)):
        assert gap((node for p in parts for node in p.replicas), members) <= 1
    assert gap((p.leader for p in everything), members) <= 2


@given(clusters())
def test_no_chain_of_transfers_would_make_leaders_more_even(cluster):
    parts = parts_of(after(cluster[0], plan_balance(*cluster))).values()
    led = Counter(p.leader for p in parts)
    for first in led:
        reached = {first}
        for _ in cluster[1]:
            reached |= {node for p in parts if p.leader in reached for node in p.replicas}
        assert led[first] - min(led[node] for node in reached) <= 1


@given(st.lists(st.integers(1, 30), max_size=8), st.sampled_from([1, 3]), st.integers(3, 9))
def test_growth_copies_no_more_than_the_old_nodes_have_to_give(counts, old, new):
    found = document(made([(count, old) for count in counts], old), nodes(new))
    share, rest = divmod(sum(counts) * old, new)
    assert found["copies"] == sum(counts) * old - (share * old + min(rest, old))


def test_new_nodes_lead_their_share_of_each_topic():
    topics, members = made([(16, 3), (16, 3), (10, 3)], 3), nodes(5)
    for each in after(topics, plan_balance(topics, members)):
        assert gap((p.leader for p in each.partitions), members) <= 1


def test_sole_replicas_are_spread_so_that_leaders_can_be():
    placed = [(0,)] * 9 + [(1, 2)] * 9
    topics = [topic(part(0, *on), name=f"t{index}") for index, on in enumerate(placed)]
    assert [each["leaders"] for each in document(topics, nodes(3))["nodes"]] == [6, 6, 6]


@pytest.mark.parametrize(("large", "copies", "held"), [(1000, 4, [2200] * 2), (115, 0, [460, 400])])
def test_large_replicas_are_traded_for_small_ones_beyond_a_tolerance(large, copies, held):
    sizes = iter([large * MIB, 100 * MIB] * 4)
    found = document(made([(8, 1)], 2, size=sizes.__next__), nodes(2))
    assert (found["copies"], [each["bytes"] // MIB for each in found["nodes"]]) == (copies, held)


def test_a_partition_on_its_way_counts_where_it_goes():
    topics = [topic(part(0, 0), part(1, 0, 1, adding=(1,), target=(1,)))]
    assert plan_balance(topics, nodes(2)) == ({}, {("t", 1): 1}, [])


@pytest.mark.parametrize(
    ("racks", "replicas", "added"),
    [
        ("aaa", 1, []),
        ("aa", 2, []),
        ("aaa", 2, [1, 2]),
        ("aabbc", 3, [2, 4]),
        ("a" * 6, 5, [1, 2, 3, 4]),
    ],
)
def test_voters_are_added_for_replicas_and_by_rack(racks, replicas, added):
    members = [replace(member(at, rack), voter=at == 0) for at, rack in enumerate(racks)]
    found = document([], members, replicas)
    assert (found["new_voters"], "three voters" in str(found["notes"])) == (added, not added)


@pytest.mark.parametrize(("own", "said"), [(1, ["alone may"]), (2, []), (3, ["stops its writes"])])
def test_a_topics_own_min_insync_replicas_is_pointed_out(own, said):
    topics = [replace(topic(part(0, 0)), config={"min.insync.replicas": str(own)})]
    notes = document(topics, nodes(3), 3)["notes"]
    assert all(words in note for words, note in zip(said, notes, strict=True))


def test_a_node_out_of_service_gets_nothing_and_may_hold_nothing():
    members = [*nodes(2), member(2, fenced=True)]
    found = document(made([(6, 2)], 2), members)
    assert (found["moves"], found["notes"]) == ([], ["node 2 is fenced, and gets nothing"])
    with pytest.raises(InvalidRequestError, match="3 replicas with 2 nodes in service"):
        plan_balance([], members, 3)
    with pytest.raises(InvalidRequestError, match="node 2 has replicas and is fenced"):
        plan_balance(made([(6, 2)], 3), members)


@pytest.mark.parametrize("per_topic", [1, 30, 1500])
def test_the_work_grows_as_the_partitions_do(per_topic):
    def calls(count):
        rng, seen = random.Random(1), Counter()
        shapes = [(min(per_topic, count), 3)] * max(count // per_topic, 1)
        topics = made(shapes, 4, rng, lambda: rng.randrange(9) ** 3 * MIB)

        def note(_frame, event, _argument):
            seen[event] += 1

        sys.setprofile(note)
        try:
            plan_balance(topics, nodes(8, racks=3))
        finally:
            sys.setprofile(None)
        return seen["call"]

    assert calls(1500) < 20 * calls(150)
