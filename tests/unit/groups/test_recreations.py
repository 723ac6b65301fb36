"""Running Kafka members begin at the start of a topic that is deleted and created again."""

from __future__ import annotations

import pytest
from logd_wire.errors import ErrorCode

from logd.groups import Commit, FetchOffsets, InTransaction, OffsetToCommit, TopicView
from tests.unit.groups.rig import GROUP, Coordinator, topic_id, topics
from tests.unit.groups.test_rewinds import holding

OLD_ID, NEW_ID = topic_id("orders"), topic_id("orders", 1)
NEW_EPOCH = 3
RECREATED = {"orders": TopicView(NEW_ID, 2, leader_epoch=NEW_EPOCH)}
AT_THE_START = {(NEW_ID, 0): 0, (NEW_ID, 1): 0}


def commit(rig, member_id, epoch, offset, leader_epoch, *, topic=NEW_ID, **more):
    asked = (OffsetToCommit(topic, 0, offset, leader_epoch),)
    request = Commit(GROUP, member_id, epoch, asked, as_given=True, **more)
    [refusal] = rig.take(rig.groups.commit(request, rig.wall_ms))
    return refusal and refusal.code


def told(rig):
    """The offsets that a Kafka client gets."""
    found = rig.groups.fetch_offsets(FetchOffsets(GROUP, as_given=True))
    return {(each.topic_id, each.partition): each.offset for each in found}


def kafka_member(**said):
    rig = Coordinator()
    rig.join("a", as_given=True, session_timeout_ms=0, **said)
    rig.settle()
    return rig


@pytest.mark.parametrize("steps", [[RECREATED], [{}, RECREATED]], ids=["at once", "in two steps"])
def test_a_classic_group_rebalances_and_resumes_at_the_start(steps):
    rig = holding({"orders": [0]})
    commit(rig, "pod.1", 1, 100, 0, topic=OLD_ID)
    for each in steps:
        rig.change_topics(each)
    assert rig.beat("pod.1", 1) is ErrorCode.REBALANCE_IN_PROGRESS
    assert rig.offsets() == AT_THE_START


def test_a_deletion_alone_disturbs_no_member():
    rig = holding({"orders": [0]})
    commit(rig, "pod.1", 1, 100, -1, topic=OLD_ID)
    rig.change_topics({})
    assert rig.beat("pod.1", 1) is None


@pytest.mark.parametrize(("leader_epoch", "stored"), [(-1, 0), (0, 0), (NEW_EPOCH, 100)])
def test_until_the_next_generation_only_a_position_from_the_new_topic_counts(leader_epoch, stored):
    rig = holding({"orders": [0]})
    rig.change_topics(RECREATED)
    assert commit(rig, "pod.1", 1, 100, leader_epoch) is None
    assert told(rig)[NEW_ID, 0] == stored
    rig.again("pod.1")
    rig.sync("pod.1", 2)
    commit(rig, "pod.1", 2, 7, leader_epoch)
    assert rig.offsets()[NEW_ID, 0] == 7


def test_a_transaction_with_an_old_position_is_refused():
    rig = holding({"orders": [0]})
    rig.change_topics(RECREATED)
    refusal = commit(rig, "", -1, 100, -1, transaction=InTransaction(None, 7, 0))
    assert refusal is ErrorCode.ILLEGAL_GENERATION


@pytest.mark.parametrize(("committed_epoch", "new_epoch"), [(-1, NEW_EPOCH), (0, 0)])
def test_classic_members_that_cannot_validate_are_removed(committed_epoch, new_epoch):
    rig = holding({"orders": [0]})
    commit(rig, "pod.1", 1, 100, committed_epoch, topic=OLD_ID)
    rig.change_topics({"orders": TopicView(NEW_ID, 2, leader_epoch=new_epoch)})
    assert rig.beat("pod.1", 1) is ErrorCode.UNKNOWN_MEMBER
    assert rig.offsets() == AT_THE_START


@pytest.mark.parametrize("said", [{}, {"instance_id": "pod"}, {"topics": (), "pattern": "ord.*"}])
@pytest.mark.parametrize(("committed_epoch", "stored"), [(0, 300), (-1, 0)])
def test_what_a_member_has_read_before_its_new_assignment_counts_if_it_validates(
    committed_epoch, stored, said
):
    rig = kafka_member(**said)
    commit(rig, "a", rig.member("a").member_epoch, 100, committed_epoch, topic=OLD_ID)
    rig.change_topics(RECREATED)
    revoking = rig.stay("a").member_epoch
    commit(rig, "a", revoking, 100, 0)
    assert rig.offsets() == AT_THE_START
    commit(rig, "a", revoking, 300, NEW_EPOCH)
    assert rig.offsets()[NEW_ID, 0] == stored
    rig.settle()
    commit(rig, "a", rig.member("a").member_epoch, 7, -1)
    assert rig.offsets()[NEW_ID, 0] == 7


def test_the_next_coordinator_ignores_an_old_position_too():
    rig = kafka_member()
    commit(rig, "a", rig.member("a").member_epoch, 100, 0, topic=OLD_ID)
    rig.change_topics(RECREATED)
    rig = rig.failed_over()
    commit(rig, "a", rig.member("a").member_epoch, 100, 0)
    assert rig.offsets() == AT_THE_START


def test_other_groups_get_no_offsets():
    rig = Coordinator(topics(orders=1, other=1))
    rig.join("own", group="logd")
    rig.join("b", "other", group="elsewhere", as_given=True, session_timeout_ms=0)
    left = rig.join("c", as_given=True, session_timeout_ms=0)
    rig.change_topics(topics(other=1))
    rig.heartbeat(left.member_id, -1)
    rig.change_topics(topics(other=1) | RECREATED)
    assert not any(map(rig.offsets, ("logd", "elsewhere", GROUP)))


@pytest.mark.parametrize("make", [kafka_member, lambda: holding({"orders": [0]})])
def test_a_group_that_never_commits_begins_at_the_start_and_keeps_no_offsets(make):
    rig = make()
    rig.change_topics(RECREATED)
    assert told(rig) == AT_THE_START
    assert not rig.offsets()


def test_later_members_of_a_group_that_never_commits_follow_their_reset_policy():
    rig = kafka_member()
    rig.change_topics(RECREATED)
    rig.heartbeat("a", -1)
    assert not told(rig)
    rig.join("b", as_given=True, session_timeout_ms=0)
    assert not told(rig)


def test_a_late_rebalance_of_a_group_that_never_commits_replays_nothing():
    rig = kafka_member()
    rig.change_topics(RECREATED)
    for _ in range(300):
        assert told(rig) == AT_THE_START
        rig.settle(1)
        rig.after(1_000)
    assert (len(rig.members()), told(rig)) == (1, {})


def test_a_mirror_brings_its_own_offsets():
    rig = kafka_member()
    rig.change_topics({"orders": TopicView(NEW_ID, 2, is_mirrored=True)})
    assert not told(rig)
