"""A group changes between the classic and the consumer protocol member by member."""

from __future__ import annotations

import pytest
from logd_wire.errors import ErrorCode, GroupNotEmptyError, InvalidRequestError

from logd.groups import GroupSettings, InTransaction
from logd.groups.classic.consumers import encode_assignment
from logd.groups.classic.requests import Sender, Sync
from tests.support.samples import sampled
from tests.unit.groups.classic_rig import Classic
from tests.unit.groups.mixed_world import Modern, Old, World, commit, numbers_in, owning, sync
from tests.unit.groups.rig import GROUP, REBALANCE_MS, SESSION_MS

REBALANCING = ErrorCode.REBALANCE_IN_PROGRESS
ALL = (0, 1, 2, 3)
TRANSACTION = InTransaction(None, 7, 0)


def classic(name="a", holds=ALL, **settings):
    rig = Classic(settings=GroupSettings(**settings))
    rig.enter(name, "r", owning(*ALL))
    rig.after(500)
    sync(rig, name, 1, {name: holds})
    return rig


def mixed(name="a", **options):
    rig = classic(name, **options)
    rig.join("new")
    return rig


def rejoin(rig, name, *owned):
    generation = rig.again(name, "r", owning(*owned)).generation
    return generation, numbers_in(sync(rig, name, generation).assignment)


@pytest.mark.parametrize("seed", sampled(range(16), first=4))
def test_no_partition_has_two_owners_while_members_change_protocol(seed):
    world = World(seed)
    for kind in (Modern, Old) * 2:
        for _ in range(12):
            world.restart(world.dice.randrange(3), world.dice.choice([Modern, Old, Old]))
            world.run(world.dice.randrange(50))
        world.settle()
        for at in range(3):
            world.restart(at, kind)
            world.run(world.dice.randrange(50))
        world.settle()
    assert min(world.changes[True], world.changes[False]) >= 2


def test_a_partition_between_two_cooperative_rounds_stays_with_its_owner():
    rig = mixed(holds=(0, 1))
    assert (rig.counts()["new"], rig.beat("a", 1)) == (0, REBALANCING)
    rejoin(rig, "a", 0, 1)
    assert len(rig.stay("new").assignment) == 2


@pytest.mark.parametrize(("holds", "generation"), [(ALL, 1), ((0, 1), 2)])
def test_a_static_member_that_restarts_between_two_rounds_begins_the_second(holds, generation):
    assert classic("pod.1", holds).enter("pod.2").generation == generation


def test_a_join_fences_open_transactions_but_not_a_commit_that_crosses_it():
    rig = mixed()
    assert not commit(rig, "a", 1, ALL, TRANSACTION)
    generation, held = rejoin(rig, "a")
    assert commit(rig, "a", 1, held, TRANSACTION) == {ErrorCode.ILLEGAL_GENERATION}
    assert commit(rig, "a", 1, ALL) == {ErrorCode.ILLEGAL_GENERATION}
    assert not commit(rig, "a", 1, held)
    assert not commit(rig, "a", generation, held, TRANSACTION)


@pytest.mark.parametrize("group", [classic, mixed])
def test_a_transaction_that_names_no_member_renews_no_session(group):
    rig = group()
    rig.after(SESSION_MS - 1)
    assert not commit(rig, "", -1, ALL, TRANSACTION)
    rig.groups.classic_handler.hear(GROUP, "", rig.now_ms)
    rig.after(1)
    assert rig.names() == []


def test_a_static_member_keeps_its_partitions_in_both_directions():
    rig = classic("pod.1")
    assert len(rig.join("pod.2", instance_id="pod").assignment) == 4
    assert rig.beat("pod.1", 1) == ErrorCode.FENCED_INSTANCE_ID
    assert rig.enter("pod.3") == ErrorCode.UNRELEASED_INSTANCE_ID
    rig.heartbeat("pod.2", -2)
    assert numbers_in(sync(rig, "pod.3", rig.enter("pod.3").generation).assignment) == set(ALL)
    assert rig.failed_over().groups.listing()[0].protocol_type == "consumer"


@pytest.mark.parametrize(
    "stall", [lambda rig: rig.beat("a", 1), lambda rig: rig.again("a", "r", owning(*ALL))]
)
def test_a_classic_member_that_gives_nothing_up_is_removed(stall):
    rig = mixed()
    for _ in range(REBALANCE_MS // 1_000):
        stall(rig)
        assert not rig.stay("new").assignment
        rig.after(1_000)
    assert len(rig.stay("new").assignment) == 4


def test_a_classic_member_that_does_not_take_its_partitions_is_removed():
    rig = mixed()
    rig.heartbeat("new", -1)
    for _ in range(REBALANCE_MS // 1_000):
        assert rig.beat("a", 1) == REBALANCING
        rig.after(1_000)
    assert rig.names() == []


def test_a_change_of_protocol_may_be_cut_anywhere():
    rig = classic()
    begin = len(rig.log)
    rig.join("new")
    rig.heartbeat("new", -1)
    rejoin(rig, "a", *ALL)
    for end in range(begin, len(rig.log) + 1):
        there = Classic(log=rig.log[:end])
        assert list(there.groups.assigned(GROUP).values()) == ["a"] * 4
        assert not there.join("other").assignment
        there = Classic(log=rig.log[:end])
        assert there.leave("a") is None
        assert "a" not in there.failed_over().names()


@pytest.mark.parametrize(
    ("assignment", "reason"),
    [
        (encode_assignment({"orders": [0]}), "shares partitions"),
        (encode_assignment({})[:-4] + b"\0\0\0\5tasks", "sends its own data"),
        (b"{}", "sends its own data"),
    ],
)
def test_a_group_with_an_assignor_that_the_node_cannot_replace_stays_classic(assignment, reason):
    rig = Classic()
    rig.enter("a")
    rig.enter("b")
    rig.after(500)
    request = Sync(Sender(GROUP, "a", "", 1), (("a", assignment), ("b", assignment)))
    rig.wait("a", rig.groups.classic_handler.sync, request)
    with pytest.raises(GroupNotEmptyError, match=reason):
        rig.join("new")
    assert (rig.beat("a", 1), rig.names()) == (None, ["a", "b"])


def test_a_mixed_group_refuses_what_a_classic_one_would():
    rig = mixed()
    assert rig.enter("b", "x") == rig.enter("b", "r", b"?") == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert rig.enter("b", "r", owning() + bytes(1 << 20)) == ErrorCode.GROUP_FULL
    assert mixed(members_max=2).enter("b") == ErrorCode.GROUP_FULL


def test_a_member_is_not_served_in_the_other_protocol():
    rig = mixed()
    epoch = rig.member("new").member_epoch
    assert {rig.again("new"), rig.beat("new", epoch), rig.leave("new")} == {
        ErrorCode.UNKNOWN_MEMBER
    }
    for each in (rig, classic()):
        with pytest.raises(InvalidRequestError, match="'a' is a classic member"):
            each.join("a")


def test_a_classic_member_is_assigned_only_topics_that_it_may_read():
    rig = mixed()
    rig.enter("b", may_read=lambda _name: False)
    assert not rig.member("b").target
