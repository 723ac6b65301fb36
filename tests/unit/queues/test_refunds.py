"""A job that never started uses neither `rate` nor `rate_per_key`."""

import pytest

from logd.model.queue_config import Rate
from logd.model.work import JobRetry
from tests.unit.queues.rig import Rig

HOUR_MS = 3_600_000


@pytest.fixture(params=["rate", "rate_per_key"])
def rig(request):
    rig = Rig(**{request.param: Rate(2, HOUR_MS)})
    rig.add(*[{"key": b"k"}] * 5)
    return rig


def unstarted(*offsets):
    return tuple(JobRetry(offset, counts=False, unstarted=True) for offset in offsets)


def leasing_two(rig):
    session = rig.attach(1, window=9, timeout_ms=3 * HOUR_MS)
    assert rig.given() == [0, 1]
    return session


@pytest.mark.parametrize("after_ms", [0, 5_000])
def test_only_the_unstarted_job_is_refunded(rig, after_ms):
    session = leasing_two(rig)
    for _ in range(3):
        rig.turn(after_ms)
        rig.say(session, window=9, retried=unstarted(1, 1, 4))
        assert rig.given() == [1]
    rig.say(session, window=9, retried=(JobRetry(0, counts=False),))
    assert rig.given() == []
    assert rig.given(HOUR_MS + 1) == [0, 2]


def test_a_refund_leaves_the_times_of_other_starts(rig):
    session = rig.attach(1, window=1, timeout_ms=3 * HOUR_MS)
    assert rig.given() == [0]
    rig.say(session, window=2)
    assert rig.given(HOUR_MS // 2) == [1]
    rig.say(session, window=9, retried=unstarted(0))
    assert rig.given() == [0]
    assert rig.given(HOUR_MS - 1) == []
    assert rig.given(2_000) == [2, 3]


def test_a_lease_that_outlasts_its_period_refunds_no_later_start(rig):
    session = leasing_two(rig)
    assert rig.given(HOUR_MS + 2_000) == [2, 3]
    rig.say(session, window=9, retried=unstarted(0, 1))
    assert rig.given() == []


def test_jobs_that_never_reached_their_worker_are_refunded(rig):
    leasing_two(rig)
    rig.attach(1, window=9, received=0)
    assert rig.given() == [0, 1]


def test_the_jobs_of_a_lost_worker_may_have_started(rig):
    rig.say(leasing_two(rig), leave=True)
    rig.attach(2, window=9)
    assert rig.given() == []


def test_a_job_that_is_cancelled_before_its_start_is_refunded(rig):
    session = leasing_two(rig)
    rig.queue.cancel([1], rig.wall_ms)
    rig.say(session, window=9, retried=unstarted(1))
    assert rig.given() == [2]


@pytest.mark.parametrize("checkpoints", [False, True])
def test_refunds_hold_before_and_after_a_failover(rig, checkpoints):
    session = leasing_two(rig)
    rig.turn(checkpoints=checkpoints)
    rig.say(session, retried=unstarted(1))
    rig.fail_over()
    session = rig.attach(1, held=[0], window=9)
    assert rig.given() == [1]
    rig.say(session, window=9, retried=unstarted(0))
    assert rig.given() == [0]


def test_a_lease_from_an_older_checkpoint_stays_counted(rig):
    session = leasing_two(rig)
    rig.queue.state.charges.clear()
    rig.say(session, window=9, retried=unstarted(0, 1))
    assert rig.given() == []
