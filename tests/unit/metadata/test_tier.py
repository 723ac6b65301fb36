"""The controller's decisions about tiered topics."""

import pytest
from logd_wire.errors import InvalidConfigError, InvalidRequestError, NotLeaderError

from logd.metadata import (
    AlterTopic,
    ClusterImage,
    CreateTopic,
    DeleteTopic,
    FormCluster,
    Member,
    MetadataMachine,
    MetadataSettings,
    RegisterNode,
    UnfenceNode,
    image_records,
    replay,
)
from logd.metadata.restore import is_portable
from logd.metadata.tier import ClaimTier, MoveTier, RetireTier
from logd.metadata.tier_records import TierClaimed, TierPointer, TierRetired

ON = {"remote.storage.enable": "true"}
OFF = {"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}
TOPIC_ID, NODE = b"t" * 16, b"n" * 16
FIRST = TierPointer(0, 10, 100, 7)


def run(machine, command):
    outcome = machine.handle(command, 1_000)
    machine.replay(*outcome.records)
    assert replay(ClusterImage(), image_records(machine.image)) == machine.image
    return outcome.reply


def cluster(location="s3://a"):
    machine = MetadataMachine(MetadataSettings(tier_location=location))
    run(machine, FormCluster(b"c" * 16))
    run(machine, RegisterNode(1, NODE, NODE, "host:1"))
    run(machine, UnfenceNode(1, NODE))
    return machine


def tiered():
    run(machine := cluster(), CreateTopic(TOPIC_ID, "t", config=ON))
    return machine


def move(before, after, *, generation=1_000, epoch=0):
    return MoveTier(TOPIC_ID, 0, generation, Member(1, 1), epoch, before, after)


@pytest.mark.parametrize(
    ("config", "words"),
    [
        ({"queue": "true"}, "a queue cannot"),
        ({"cleanup.policy": "compact,delete"}, "a compacted"),
        ({"local.retention.ms": "8d"}, "keeps more than retention.ms"),
        ({"local.retention.bytes": "-1", "retention.bytes": "1GiB"}, "keeps more"),
        ({"local.retention.ms": "1h", "remote.log.copy.disable": "true"}, "must equal"),
    ],
)
def test_kafka_s_rules_hold_for_a_tiered_topic_only(config, words):
    with pytest.raises(InvalidConfigError, match=words):
        run(cluster(), CreateTopic(TOPIC_ID, "t", config=ON | config, validate_only=True))
    run(machine := cluster(), CreateTopic(TOPIC_ID, "t", config=config))
    assert not machine.image.tier.is_used


def test_it_needs_a_location():
    with pytest.raises(InvalidConfigError, match="needs a bucket"):
        run(cluster(""), CreateTopic(TOPIC_ID, "t", config=ON))


def test_the_location_changes_only_while_no_topic_is_tiered():
    machine = MetadataMachine(MetadataSettings(tier_location="s3://b"), tiered().image)
    with pytest.raises(InvalidConfigError, match="cannot change"):
        run(machine, CreateTopic(b"u" * 16, "u", config=ON))
    run(machine, DeleteTopic("t"))
    run(machine, CreateTopic(b"u" * 16, "u", config=ON))
    assert (machine.image.tier.claim.location, dict(machine.image.tier.retired)) == ("s3://b", {})


def test_a_claim_moves_only_an_empty_tier_and_ends_its_uploads():
    def claim(*fields):
        return run(machine, ClaimTier(machine.image.tier.claim, TierClaimed(*fields))).changed

    machine = tiered()
    assert claim("s3://a", ("token",)) and claim("s3://b") and claim("s3://b", ("token",))
    assert not run(machine, move(TierPointer(), FIRST)).changed and not machine.image.tier.retired
    assert run(machine, move(TierPointer(), FIRST, generation=1_001)).changed
    assert not claim("s3://c")


def test_a_pointer_moves_only_forward_from_what_its_leader_has_seen():
    machine = tiered()
    with pytest.raises(NotLeaderError):
        run(machine, move(TierPointer(), FIRST, epoch=1))
    assert run(machine, move(TierPointer(), FIRST)).changed
    assert not run(machine, move(TierPointer(), FIRST._replace(last_id=8))).changed
    for wrong in ({"end_offset": 9}, {"start_offset": 11}, {"marked_start": 1}, {"marked_end": 11}):
        with pytest.raises(InvalidRequestError):
            run(machine, move(FIRST, FIRST._replace(**wrong)))
    assert [*machine.image.tier.pointers.values()] == [FIRST]
    assert not any(map(is_portable, machine.image.tier.records()))


def test_a_late_commit_of_a_retired_generation_changes_nothing():
    machine = tiered()
    run(machine, move(TierPointer(), FIRST))
    run(machine, AlterTopic("t", OFF))
    run(machine, AlterTopic("t", ON))
    assert not run(machine, move(TierPointer(), FIRST)).changed
    assert not machine.image.tier.pointers
    assert run(machine, RetireTier(TierRetired(TOPIC_ID, 1_000, since_ms=5))).changed
    assert not run(machine, RetireTier(TierRetired(TOPIC_ID, 1_000, since_ms=1))).changed
    assert not run(machine, RetireTier(TierRetired(TOPIC_ID, 1_001, 5, emptied=True))).changed
    assert run(machine, RetireTier(TierRetired(TOPIC_ID, 1_000, 5, emptied=True))).changed
    assert (dict(machine.image.tier.generations), len(machine.image.tier.retired)) == (
        {TOPIC_ID: 1_001},
        0,
    )


def test_of_two_claims_one_succeeds():
    machine = tiered()
    before = machine.image.tier.claim
    claims = [ClaimTier(before, TierClaimed("s3://a", (token,))) for token in "ab"]
    assert [run(machine, each).changed for each in claims] == [True, False]
