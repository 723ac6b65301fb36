"""Offsets in transactions, for members of both protocols."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_wire.errors import ErrorCode, GroupNotEmptyError, LogdError

from logd.groups import Commit, FetchOffsets, InTransaction, OffsetToCommit
from logd.groups.records import key_of
from logd.model.transactions import Marker, Transactional
from tests.unit.groups.classic_rig import Classic
from tests.unit.groups.rig import GROUP, SESSION_MS, SETTINGS, Coordinator, parts, topics

(ZERO,) = parts("orders", 0)
(ONE,) = parts("orders", 1)
ANN, BOB = (7, 0), (8, 0)


def send(there, producer, offset, partition=ZERO, member=("", -1), **said):
    """The code of the refusal, or None. Without a producer it is an ordinary commit."""
    inside = producer and InTransaction(Transactional("billing"), *producer)
    offsets = (OffsetToCommit(*partition, offset),)
    request = Commit(GROUP, *member, offsets, transaction=inside, **said)
    try:
        (outcome,) = there.take(there.groups.commit(request, there.wall_ms))
    except LogdError as error:
        return error.code
    return outcome and outcome.code


def end(there, producer, *, commit=True):
    there.take(there.groups.end_transaction(Marker(ZERO, *producer, producer[1] + 1, commit)))


def fetch(there, *partitions):
    """The numbers of the stable partitions that have an offset, and of the unstable ones."""
    request = FetchOffsets(GROUP, partitions=partitions or None)
    found = there.groups.fetch_stable_offsets(request, lambda _offset: True)
    return tuple([each.partition for each in offsets] for offsets in found)


def compacted(there):
    newest = {key_of(record): index for index, record in enumerate(there.log)}
    return there.failed_over(there.log[index] for index in sorted(newest.values()))


def joined(there, name):
    there.join(name)
    there.settle()
    return name, there.member(name).member_epoch


@pytest.mark.parametrize(("commit", "offset"), [(True, 9), (False, 3)])
def test_an_offset_is_pending_until_its_marker(commit, offset):
    there = Coordinator()
    send(there, None, 3)
    send(there, None, 4, ONE)
    send(there, ANN, 9)
    there = compacted(there)
    assert there.offsets() == {ZERO: 3, ONE: 4}
    assert (fetch(there), fetch(there, ONE)) == (([1], [0]), ([1], []))
    end(there, ANN, commit=commit)
    assert there.offsets() == {ZERO: offset, ONE: 4}
    assert fetch(there) == ([0, 1], [])


def test_a_repeated_marker_leaves_the_next_epoch_pending():
    there = Coordinator()
    send(there, ANN, 1)
    end(there, ANN)
    send(there, (7, 1), 2)
    end(there, ANN)
    assert (there.offsets(), fetch(there)) == ({ZERO: 1}, ([], [0]))


def test_a_repeated_marker_completes_any_part_of_its_decision():
    there = Coordinator()
    send(there, BOB, 1)
    send(there, ANN, 2)
    send(there, ANN, 3, ONE)
    before = len(there.log)
    end(there, ANN)
    for length in range(before, len(there.log) + 1):
        later = there.failed_over(there.log[:length])
        end(later, ANN)
        end(later, BOB)
        assert later.offsets() == {ZERO: 2, ONE: 3}


producers = st.sampled_from([ANN, BOB, (7, 1)])
steps = st.one_of(
    st.tuples(st.just("send"), st.none() | producers, st.sampled_from([ZERO, ONE])),
    st.tuples(st.just("end"), producers, st.booleans()),
    st.just(("fail over", None, None)),
)


@given(st.lists(steps, min_size=12, max_size=40))
def test_the_last_commit_that_has_taken_effect_counts(history):
    there, expected, undecided = Coordinator(), {}, {}
    for number, (step, producer, what) in enumerate(history):
        effects = {}
        if step == "send":
            send(there, producer, number, what)
            (undecided.setdefault(producer, {}) if producer else effects)[what] = number
        elif step == "end":
            end(there, producer, commit=what)
            sent = undecided.pop(producer, {})
            effects = sent if what else {}
        else:
            there = compacted(there)
        expected |= {at: max(offset, expected.get(at, 0)) for at, offset in effects.items()}
        assert there.offsets() == expected
        unstable = {
            at.partition
            for sent in undecided.values()
            for at, offset in sent.items()
            if offset > expected.get(at, -1)
        }
        assert fetch(there)[1] == sorted(unstable)


def test_a_member_is_checked_as_in_any_commit():
    there = Coordinator()
    old = joined(there, "a")
    joined(there, "b")
    new = ("a", there.member("a").member_epoch)
    theirs = min(there.holds()["b"])
    assert send(there, ANN, 1, member=old) == ErrorCode.STALE_MEMBER_EPOCH
    assert send(there, ANN, 1, theirs, new) == ErrorCode.STALE_MEMBER_EPOCH
    assert send(there, ANN, 1, member=("gone", 1)) == ErrorCode.UNKNOWN_MEMBER
    # A Kafka member that has left says -1. It is not a producer without a member.
    assert send(there, ANN, 1, member=("gone", -1), as_given=True) == ErrorCode.GROUP_NOT_EMPTY
    assert fetch(there) == ([], [])
    assert send(there, ANN, 1, min(there.holds()["a"]), new) is None


def test_an_earlier_epoch_does_not_count_once_a_later_one_has_an_offset_pending():
    there = Coordinator()
    old = joined(there, "a")
    other = joined(there, "b")
    moved = min(there.holds()["b"])
    assert send(there, BOB, 5, moved, other) is None
    there.heartbeat("b", -1)
    there.settle()
    assert send(there, ANN, 1, moved, old, as_given=True) == ErrorCode.STALE_MEMBER_EPOCH
    end(there, BOB, commit=False)
    assert send(there, ANN, 1, moved, old, as_given=True) is None


def test_a_classic_member_is_checked_by_its_generation_even_during_a_rebalance():
    there = Classic()
    there.enter("a")
    there.after(SESSION_MS - 1)
    assert there.store("a", 1) == ErrorCode.REBALANCE_IN_PROGRESS
    assert send(there, ANN, 1, member=("a", 0), as_given=True) == ErrorCode.ILLEGAL_GENERATION
    assert send(there, ANN, 1, member=("b", 1), as_given=True) == ErrorCode.UNKNOWN_MEMBER
    assert send(there, ANN, 1, member=("a", 1), as_given=True) is None


@pytest.mark.parametrize("as_given", [False, True])
@pytest.mark.parametrize("enter", [Classic.enter, Classic.join])
def test_only_a_transaction_commits_beside_the_members(enter, as_given):
    there = Classic()
    enter(there, "a")
    assert send(there, None, 1, as_given=as_given) is not None
    assert send(there, ANN, 2, as_given=as_given) is None
    end(there, ANN)
    assert there.offsets() == {ZERO: 2}


@pytest.mark.parametrize("producer", [ANN, None])
def test_a_late_commit_leaves_the_newer_pending_offset(producer):
    there = Coordinator()
    member = joined(there, "a")
    send(there, ANN, 9, member=member, sequence=2)
    send(there, producer, 3, member=member, sequence=1)
    end(there, ANN)
    assert there.offsets() == {ZERO: 9}


def test_a_group_with_a_pending_offset_neither_expires_nor_is_deleted():
    there = Coordinator()
    send(there, None, 3)
    send(there, ANN, 9)
    there.after(2 * SETTINGS.offsets_retention_ms)
    assert (there.offsets(), fetch(there)) == ({ZERO: 3}, ([], [0]))
    with pytest.raises(GroupNotEmptyError, match="offsets in an open transaction"):
        there.groups.delete_group(GROUP)


@pytest.mark.parametrize(
    "delete",
    [
        lambda there: there.change_topics(topics(other=1)),
        lambda there: there.take(there.groups.delete_offsets(GROUP, [ZERO])),
    ],
    ids=["topic", "offset"],
)
def test_a_marker_does_not_bring_back_what_was_deleted(delete):
    there = Coordinator()
    send(there, ANN, 9)
    assert [each.group_id for each in there.groups.listing()] == [GROUP]
    delete(there)
    end(there, ANN)
    assert (there.groups.listing(), list(there.groups.pending.transactions())) == ((), [])
