"""When a leader says that what was trimmed stays gone, whoever leads next."""

from __future__ import annotations

from logd.replication import HighWatermarkMoved, OwnStart, Tick
from logd.replication.effects import TrimHolds
from tests.unit.replication.rig import assigned, at, leading, proposal, proposals


def test_it_holds_once_every_replica_in_sync_starts_there() -> None:
    leader = leading(high_watermark=10)
    leader.handle(at(2, 10))
    leader.handle(at(3, 10))
    assert leader.handle(OwnStart(7)) == []
    assert leader.handle(at(2, 10, start=7)) == []
    assert leader.handle(at(3, 10, start=5)) == [TrimHolds(5)]
    assert leader.handle(at(3, 10, start=9)) == [TrimHolds(7)]
    assert leader.trimmed_end == 7
    assert leader.handle(at(3, 10, start=7)) == []


def test_a_sole_replica_needs_nobody() -> None:
    assert leading((1,), min_isr=1, high_watermark=10).handle(OwnStart(7)) == [TrimHolds(7)]


def test_it_waits_for_whoever_did_not_say_or_is_proposed() -> None:
    leader = leading((1, 2), high_watermark=10)
    assert proposals(leader.handle(at(3, 10))) == [proposal(1, 2, 3)]
    leader.handle(OwnStart(7))
    leader.handle(at(2, 10, start=-1))
    assert leader.handle(at(3, 10, start=7)) == []
    assert leader.handle(at(2, 10, start=7)) == [TrimHolds(7)]


def test_below_the_least_number_in_sync_others_may_lead_next() -> None:
    leader = leading((1,), high_watermark=10)
    assert leader.handle(OwnStart(7)) == []
    leader.handle(at(2, 10, start=7))
    assert leader.handle(assigned((1, 2), 1)) == [TrimHolds(7)]


def test_it_holds_without_those_that_went_out_of_sync() -> None:
    leader = leading(high_watermark=5)
    leader.handle(OwnStart(4))
    assert leader.handle(at(2, 10, start=4)) == []
    assert leader.handle(assigned((1, 2), 1)) == [TrimHolds(4), HighWatermarkMoved(10)]


def test_nobody_comes_in_sync_with_what_was_trimmed() -> None:
    leader = leading((1, 2), high_watermark=10)
    leader.handle(OwnStart(7))
    leader.handle(at(2, 10, start=7))
    assert leader.handle(at(3, 10, start=6)) == []
    assert leader.handle(Tick(1)) == []
    assert leader.handle(at(3, 10, 2, start=7)) == [proposal(1, 2, 3)]


def test_a_follower_that_never_says_where_it_starts_comes_in_sync() -> None:
    leader = leading((1, 2), high_watermark=10)
    leader.handle(OwnStart(7))
    assert leader.handle(at(3, 10, start=-1)) == [proposal(1, 2, 3)]
