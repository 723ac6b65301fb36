"""Large groups and many groups make no decision long. Work is counted in lines of Python."""

from random import Random

import pytest

from logd.groups import GroupSettings
from logd.groups.assignors import ASSIGNORS, Subscriber, uniform
from logd.groups.upkeep import TICK_WORK
from tests.unit.groups.rig import GROUP, SESSION_MS, Coordinator, parts, topics
from tests.unit.groups.test_assignors import check_whole, held_of, readers
from tests.unit.metadata.test_large_topics import lines_of

SHAPES = {
    "equal": lambda names, at: names,
    "ring": lambda names, at: [names[at - 1], names[at]],
    "random": lambda names, at: Random(at).sample(names, 4),
    "one is out of reach": lambda names, at: names if at != 1 else ["none"],
}


@pytest.mark.parametrize("assignor", ASSIGNORS)
def test_a_second_member_costs_the_same_for_each_partition(assignor):
    def cost(partitions):
        there = Coordinator(topics(orders=partitions))
        there.join("a", assignor=assignor)
        lines = lines_of(lambda: (there.join("b", assignor=assignor), there.settle()))
        assert there.counts() == {"a": partitions // 2, "b": partitions // 2}
        return lines

    assert cost(1_000) < 11 * cost(100)


@pytest.mark.parametrize("shape", SHAPES)
@pytest.mark.parametrize("assignor", ASSIGNORS)
def test_assigning_is_near_linear_in_the_size_of_the_group(assignor, shape):
    def cost(size):
        known, assign = topics(**{f"t{at}": 10 for at in range(size)}), ASSIGNORS[assignor]
        members = {
            f"m{at}": Subscriber(frozenset(SHAPES[shape](list(known), at))) for at in range(size)
        }
        steps = [{}]

        def start_leave_and_join():
            for present in (members, dict(list(members.items())[1:]), members):
                steps.append(assign(present, known, {}, steps[-1]))

        lines = lines_of(start_leave_and_join)
        check_whole(known, members, steps[-1])
        return lines

    assert cost(200) < 15 * cost(20)


def test_targets_count_before_holders_and_may_overlap():
    """A decision that a failover has cut leaves old targets beside new ones."""
    known, members = topics(orders=4), readers(2, "orders")
    earlier = {"m00": parts("orders", 2, 3, 9), "m01": parts("orders", 1, 2)}
    held = held_of({"m01": parts("orders", 0, 3)})
    found = uniform(members, known, held, earlier)
    assert found == {"m00": parts("orders", 2, 3), "m01": parts("orders", 0, 1)}


def test_a_step_concerns_only_those_who_get_what_it_gave_up():
    there = Coordinator(topics(orders=2, letters=1))
    there.join("a")
    there.join("b")
    there.join("c", "letters")
    kept = there.stay("a").assignment
    assert there.groups.heirs(GROUP) == []
    there.stay("a", owned=kept)
    assert there.groups.heirs(GROUP) == ["b"]


def test_a_topic_costs_the_same_beside_many_topics_and_groups():
    def cost(count):
        known = topics(**{f"t{at}": 1 for at in range(count)})
        there = Coordinator(known)
        for name in known:
            there.commit("", -1, 1, *parts(name, 0), group=name)
            there.join("a", name, group=name, pattern="other.*")

        def create_grow_and_delete():
            for more in (topics(new=1), topics(new=2), {}):
                there.take(there.groups.topics_changed(known | more, 0, {"new"}))

        return lines_of(create_grow_and_delete)

    assert cost(200) == cost(2)


def ticks_until_calm(there):
    """The records of each tick."""
    ticks = []
    while there.groups.next_deadline_ms() <= there.now_ms:
        before = len(there.log)
        there.tick()
        ticks.append(there.log[before:])
        assert len(ticks) < 100
    return ticks


@pytest.mark.parametrize("fails_over", [False, True])
def test_offsets_of_a_deleted_topic_vanish_at_once_and_leave_the_log_in_steps(fails_over):
    there = Coordinator(topics(orders=50), settings=GroupSettings(forgotten_max=200))
    for group in range(20):
        there.commit("", -1, 1, *parts("orders", *range(50)), group=str(group))
    there.change_topics({})
    assert len(there.log) <= 1_000 + 200
    there = there.failed_over() if fails_over else there
    assert there.offsets("19") == {}
    assert list(there.groups.stored_offsets("19")) == []
    assert max(map(len, ticks_until_calm(there))) == 200
    assert there.groups.listing() == ()


def test_many_groups_take_turns_when_their_topic_grows_and_when_their_sessions_end():
    there, groups, count = Coordinator(topics(orders=1)), "uvwxyz", TICK_WORK // 2
    for group in groups:
        there.join("a", group=group)
    there.change_topics(topics(orders=count))
    assert [len({each.group_id for each in tick}) for tick in ticks_until_calm(there)] == [2] * 3
    assert {len(there.member("a", group).target) for group in groups} == {count}
    there.now_ms += SESSION_MS
    for left in (4, 2, 0):
        assert there.groups.next_deadline_ms() <= there.now_ms
        there.tick()
        assert sum(each.members for each in there.groups.listing()) == left


def test_expiry_does_not_look_at_offsets_that_are_not_due():
    def cost(partitions):
        there = Coordinator(topics(orders=partitions), wall_ms=10**12)
        there.commit("", -1, 1, *parts("orders", *range(partitions)))
        return lines_of(lambda: there.after(there.settings.expiry_interval_ms))

    assert cost(500) == cost(1)
