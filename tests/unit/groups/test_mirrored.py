"""A mirror's offsets are stored until the group has moved here."""

from __future__ import annotations

from dataclasses import replace

import pytest
from logd_wire.errors import RebalanceError, UnknownTopicError

from logd.groups import OffsetToCommit
from logd.groups.mirrored import MirrorOffsets, MirrorStep
from logd.groups.records import key_of
from logd.runtime.groups.codec import decode_group_record, encode_group_record
from tests.unit.groups.classic_rig import Classic
from tests.unit.groups.rig import GROUP, SETTINGS, parts, topic_id, topics
from tests.unit.groups.test_pending import ANN, ONE, ZERO, end, joined, send

FINISHED = topics(orders=2, refunds=2)
MIRRORED = {name: replace(view, is_mirrored=True) for name, view in FINISHED.items()}
(REFUNDS,) = parts("refunds", 0)
WEEK_MS = SETTINGS.offsets_retention_ms


def mirror(rig, *offsets, step=MirrorStep.COPY, topic="orders", metadata=""):
    asked = (OffsetToCommit(topic_id(topic), *each, -1, metadata) for each in enumerate(offsets))
    request = MirrorOffsets(step, GROUP, topic_id(topic), tuple(asked))
    return rig.take(rig.groups.mirror_offsets(request, rig.now_ms, rig.wall_ms))


def reloaded(rig):
    """The next coordinator, from the bytes of the compacted log."""
    newest = {key_of(record): encode_group_record(record) for record in rig.log}
    return Classic(known=rig.topics, log=[decode_group_record(*it) for it in newest.values()])


@pytest.fixture
def rig():
    rig = Classic(known=MIRRORED)
    mirror(rig, 5, 6)
    return rig


def test_only_changes_are_written_also_after_a_failover(rig):
    rig = reloaded(rig)
    assert not mirror(rig, 5, 6).moved
    mirror(rig, 9, 9, step=MirrorStep.COMPARE)
    mirror(rig, 5, 2)
    mirror(rig, 5, metadata="é")
    assert [(it.partition, it.offset, it.metadata) for it in rig.log[2:]] == [
        (1, 2, ""),
        (0, 5, "é"),
    ]


MOVES = {
    "a member": lambda rig: rig.join("ann"),
    "a member with a pattern": lambda rig: rig.join("ann", topics=(), pattern="ord.*"),
    "a Kafka member": lambda rig: rig.join("ann", as_given=True),
    "a classic member": lambda rig: (rig.enter("a"), rig.after(500), rig.sync("a", 1, "a")),
    "a member that left": lambda rig: (rig.commit(*joined(rig, "a"), 5), rig.heartbeat("a", -1)),
    "a seek to the same offset": lambda rig: rig.commit("", -1, 5),
    "a Kafka client without membership": lambda rig: send(rig, None, 5, as_given=True),
    "an open transaction": lambda rig: send(rig, ANN, 5),
    "a committed transaction": lambda rig: (send(rig, ANN, 5), end(rig, ANN)),
}


@pytest.mark.parametrize("move", MOVES)
def test_a_moved_group_keeps_its_offsets_and_gets_those_of_other_topics(rig, move):
    MOVES[move](rig)
    for each in (rig, reloaded(rig)):
        assert mirror(each, 50, 60).moved
        assert not mirror(each, 7, topic="refunds").moved
        assert each.offsets() == {ZERO: 5, ONE: 6, REFUNDS: 7}


def test_deleting_a_moved_group_lets_the_mirror_write_again(rig):
    rig.commit("", -1, 1)
    rig.take(rig.groups.delete_group(GROUP))
    mirror(rig, 8)
    assert rig.offsets() == {ZERO: 8}


def test_a_commit_may_be_ahead_of_the_copy(rig):
    assert rig.commit("", -1, 9, ends={ZERO: 3}) == (None,)


def test_retention_begins_when_the_mirror_ends(rig):
    rig.commit("", -1, 1, REFUNDS)
    rig.after(5 * WEEK_MS)
    assert mirror(rig, topic="refunds", step=MirrorStep.SETTLE).moved
    mirror(rig, step=MirrorStep.SETTLE)
    assert not mirror(rig, 5, 6).moved
    rig.change_topics(FINISHED)
    rig.after(WEEK_MS - 1)
    assert rig.offsets() == {ZERO: 5, ONE: 6, REFUNDS: 1}
    rig.after(SETTINGS.expiry_interval_ms)
    assert rig.offsets() == {}


def test_a_finished_topic_takes_no_offsets(rig):
    rig.change_topics(FINISHED)
    with pytest.raises(UnknownTopicError):
        mirror(rig, 9)


def test_a_running_mirror_cannot_raise_what_was_lowered(rig):
    mirror(rig, 3, 10, step=MirrorStep.SETTLE)
    mirror(rig, 5, 6)
    assert rig.offsets() == {ZERO: 3, ONE: 6}


def test_lowering_removes_readers_and_reaches_open_transactions(rig):
    ann = joined(rig, "ann")
    send(rig, ANN, 5)
    mirror(rig, 3, 4, step=MirrorStep.SETTLE)
    end(rig, ANN)
    with pytest.raises(RebalanceError):
        rig.commit(*ann, 5)
    assert rig.offsets() == {ZERO: 3, ONE: 4}


@pytest.mark.parametrize(("reads", "ends"), [("orders", (5, 6)), ("refunds", (0, 0))])
def test_members_stay_unless_their_positions_go_back(rig, reads, ends):
    rig.join("ann", reads)
    mirror(rig, *ends, step=MirrorStep.SETTLE)
    assert rig.names() == ["ann"]


def test_a_repair_replaces_only_copied_offsets(rig):
    rig.change_topics(FINISHED)
    rig.commit("", -1, 1)
    mirror(rig, 8, 9, step=MirrorStep.REPAIR)
    assert rig.offsets() == {ZERO: 1, ONE: 9}
