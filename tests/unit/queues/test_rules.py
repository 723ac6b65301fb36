"""Single rules of the machine, at their exact limits."""

from __future__ import annotations

import pytest
from logd_wire.errors import StaleEpochError
from logd_wire.limits import KIB, MIB

from logd.model.queue_config import Rate
from logd.model.work import JobFailure, JobRetry, WorkAttach, WorkRequest
from logd.queues.arrivals import Options
from logd.queues.decisions import BULK_MAX
from logd.queues.queue import LAZY_MS
from logd.queues.rate import START_MS
from logd.queues.steps import JobState
from logd.queues.timers import CHUNK_MAX
from tests.unit.queues.rig import Rig


def states(rig):
    return [job.state for job in rig.twin.jobs.values()]


def test_a_leave_counts_no_loss_for_jobs_that_were_on_their_way():
    rig = Rig(losses_max=1)
    session = rig.attach(1, window=2)
    rig.add({})
    received = rig.turn()[1].leases[0]
    assert rig.add({}) == rig.given()
    rig.say(session, received=received, leave=True)
    assert rig.turn()[1].ended
    assert states(rig) == ["failed", "waiting"]


@pytest.mark.parametrize(("stall_ms", "state"), [(1_000, "leased"), (1_001, "failed")])
def test_a_ttl_of_zero_survives_a_late_turn_but_not_an_outage(stall_ms, state):
    rig = Rig()
    rig.attach(1, window=1)
    rig.add({"ttl": 0})
    rig.turn(stall_ms)
    assert states(rig) == [state]


def revive(rig, offsets):
    assert rig.queue.revive(offsets, [JobState.FAILED], rig.wall_ms) == len(offsets)
    rig.turn()


@pytest.mark.parametrize(("ttl_ms", "behind"), [(5_000, "failed"), (-1, "waiting")])
def test_jobs_expire_behind_a_revived_one_if_their_queue_has_a_ttl(ttl_ms, behind):
    rig = Rig(ttl_ms=ttl_ms)
    first = rig.add({"ttl": 5_000})
    rig.turn(5_001)
    revive(rig, first)
    rig.add({"ttl": 5_000}, {"ttl": 5_000})
    end_ms = rig.now_ms + 6_001
    rig.turn()
    while 0 < (wait_ms := rig.queue.wait_ms(rig.now_ms, rig.wall_ms) or 0) <= end_ms - rig.now_ms:
        rig.turn(wait_ms)
    assert states(rig) == ["waiting", behind, behind]


@pytest.mark.parametrize(("exchange", "state"), [("x", JobState.FAILED), (None, JobState.WAITING)])
def test_a_queue_that_passes_on_what_nobody_takes_does_so_with_a_revived_job(exchange, state):
    rig = Rig(ttl_ms=0, dead_letter_exchange=exchange)
    queue, jobs = rig.queue, rig.add({}, {})
    queue.advance(rig.now_ms, rig.wall_ms + 2_000)
    assert queue.revive(jobs, [JobState.FAILED], rig.wall_ms) == 2
    rig.attach(1, window=1)
    queue.advance(rig.now_ms, rig.wall_ms + 2_000)
    assert [*map(queue.state.state_of, jobs)] == [JobState.LEASED, state]


def test_the_rate_counts_from_the_commit_if_the_worker_says_nothing():
    rig = Rig(rate=Rate(1, 100))
    rig.attach(1, window=9)
    rig.add({}, {})
    reply = rig.turn(commits=False)[1]
    assert rig.given(5_000) == []
    rig.queue.replied(reply, rig.now_ms)
    assert (rig.given(START_MS + 100), rig.given(1)) == ([], [1])


def test_the_rate_counts_from_when_the_worker_has_started():
    rig = Rig(rate=Rate(2, 100))
    session = rig.attach(1, window=9)
    rig.add({}, {}, {})
    assert (rig.given(), rig.given(30)) == ([0, 1], [])
    rig.say(session, window=9)
    assert (rig.given(100), rig.given(1)) == ([], [2])


@pytest.mark.parametrize(("broken", "lasts_ms"), [(False, 30_000), (True, 5_000)])
def test_a_session_outlives_its_stream(broken, lasts_ms):
    rig = Rig()
    session = rig.attach(1, window=1)
    rig.add({})
    rig.turn()
    rig.queue.sessions.detach(session, rig.now_ms, broken=broken)
    rig.attach(2, window=1, timeout_ms=60_000)
    assert (rig.given(lasts_ms - 1), rig.given(1)) == ([], [0])


def test_a_new_leader_refuses_an_attach_from_before_the_last_lease():
    rig = Rig()
    rig.attach(1)
    rig.attach(1, window=1)
    rig.add({})
    rig.fail_over()
    with pytest.raises(StaleEpochError):
        rig.queue.attach(WorkAttach(b"", 0, 1, 1, 1_000), WorkRequest(1), rig.now_ms, rig.wall_ms)


def test_a_repeated_answer_does_not_end_the_next_lease():
    rig = Rig()
    session = rig.attach(1, window=1)
    rig.add({})
    answer = {"received": rig.turn()[1].leases[0], "retried": (JobRetry(0),), "window": 1}
    rig.say(session, **answer)
    assert rig.given() == [0]
    rig.say(session, **answer)
    rig.attach(1, held=[0], **answer)
    reply = rig.turn()[1]
    assert (reply.lost, reply.offsets, reply.tries[0][:2]) == ((0,), [0], (1, 0))


def test_a_session_holds_one_job_on_its_last_try():
    rig = Rig(losses_max=2)
    session = rig.attach(1, window=3)
    assert rig.add({}, {}, {}) == rig.given()
    rig.say(session, leave=True)
    rig.attach(2, window=3)
    rig.attach(3, window=3)
    assert [reply.offsets for reply in rig.turn().values()] == [[], [0], [1]]


def test_a_response_names_no_lease_that_it_has_no_job_of():
    rig = Rig()
    rig.attach(1, window=3)
    rig.add({})
    reply = rig.turn()[1]
    rig.add({}, {})
    reply.absorb(rig.turn()[1])
    assert [reply.take(count, b"").lease for count in (1, 2, 0)] == [1, 2, 0]


def test_a_pull_leases_once_and_does_not_wait():
    rig = Rig()
    rig.add({})
    rig.attach(1, pull=2)
    assert rig.given() == [0]
    rig.add({})
    assert rig.given() == []


def test_plain_arrivals_wait_for_a_turn():
    queue = Rig().queue
    queue.arrive(0, Options(3), 1)
    queue.advance(1, 1)
    assert (queue.flush()[0], queue.wait_ms(1, 1)) == ([], LAZY_MS)
    queue.advance(1 + LAZY_MS, 1 + LAZY_MS)
    assert [turn.seen_end for turn in queue.flush()[0]] == [3]


def test_delayed_jobs_of_several_chunks_wait_from_their_millisecond_on():
    queue, size = Rig().queue, 3 * CHUNK_MAX + 1
    delays = [2 + 2 * (n * 389 % 700) for n in range(size)]
    queue.arrive(0, Options(size, delays), 0)
    for due_ms in sorted(set(delays)):
        queue.advance(due_ms - 1, due_ms - 1)
        queue.flush()
        assert (len(queue.state.waiting), queue.wait_ms(due_ms - 1, due_ms - 1)) == (0, 1)
        queue.advance(due_ms, due_ms)
        woken = queue.state.waiting.first(size)
        assert [delays[offset] for offset in woken] == [due_ms] * delays.count(due_ms)
        queue.discard(woken, due_ms)


def test_more_due_jobs_than_one_turn_takes_follow_at_once():
    queue = Rig().queue
    queue.arrive(0, Options(BULK_MAX + 1, [5] * (BULK_MAX + 1)), 0)
    queue.advance(5, 5)
    assert (len(queue.state.timers), queue.wait_ms(5, 5)) == (1, 0)
    queue.advance(5, 5)
    assert len(queue.state.waiting) == BULK_MAX + 1


def with_holders(*counts):
    queue, sessions = (rig := Rig()).queue, []
    queue.arrive(0, Options(sum(counts)), 0)
    for number, count in enumerate(counts, 1):
        sessions.append(rig.attach(number, pull=count))
        queue.advance(1, 1)
        queue.flush()
    return rig, sessions


def test_the_jobs_of_silent_sessions_return_in_short_turns_and_in_their_order():
    rig, _ = with_holders(BULK_MAX + 1, BULK_MAX, 1)
    queue = rig.queue
    for count in (BULK_MAX, 2 * BULK_MAX, 2 * BULK_MAX + 2):
        assert queue.wait_ms(40_000, 40_000) == 0
        queue.advance(40_000, 40_000)
        assert queue.state.waiting.first(9_999) == list(range(count))
        assert queue.state.totals.lost == count
    assert not queue.sessions.by_id


def test_a_leave_is_confirmed_when_its_last_job_has_returned():
    rig, (session,) = with_holders(2 * BULK_MAX + 2)
    rig.say(session, sequence=7, settled=(0,), leave=True)
    for expected in ((1, 0, False), (0, 7, True)):
        rig.queue.advance(1, 1)
        reply = rig.queue.flush()[1][session]
        assert (rig.queue.state.leased, reply.confirmed, reply.ended) == expected


def test_a_session_that_attaches_while_its_jobs_return_keeps_the_rest():
    rig, _ = with_holders(BULK_MAX + 1)
    rig.now_ms = 40_000
    rig.queue.advance(40_000, 40_000)
    session = rig.attach(1, held=range(BULK_MAX + 1))
    rig.queue.advance(40_000, 40_000)
    assert rig.queue.flush()[1][session].lost == tuple(range(BULK_MAX))
    assert rig.queue.state.leased == 1


def test_the_largest_ids_results_and_errors_make_turns_that_fit_a_record():
    rig = Rig()
    session = rig.attach(1, window=240)
    rig.add(*[{"id": f"{n:0255}"} for n in range(240)])
    jobs, text = rig.given(), "\N{FIRE}" * 9_000
    results = tuple(b"%02d" % n * 32 * KIB for n in range(40))
    failed = tuple(JobFailure(offset, text, text, text) for offset in jobs[40:])
    rig.say(session, settled=tuple(jobs[:40]), results=results, failed=failed)
    rig.turn()
    assert tuple(job.outcome.encode() for job in rig.twin.of("done")) == results
    assert len(rig.twin.of("failed")) == 200
    assert max(len(entry.data) for entry in rig.view.entries) < MIB
