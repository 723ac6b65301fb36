"""A worker's session and its windows, frame by frame."""

import pytest
from logd_client._core.jobs.work_session import RETURNED, Failed, Retried, WorkSession
from logd_client._core.jobs.work_windows import Windows
from logd_client._engine.jobs.work_link import request_of
from logd_proto.v1.queue_pb2 import WorkResponse


def holding(*offsets, **fields):
    session = WorkSession(7, 30_000)
    session.window = 10
    session.connect()
    session.frame(0)
    response = WorkResponse(heard=1, confirmed=1, lease=4, offsets=offsets, **fields)
    return session, session.receive(response, 900)


def test_leases_are_trusted_from_when_the_heard_frame_was_sent():
    session, (early, late) = holding(1, 2)
    assert session.frame(4_999) is None
    assert session.frame(5_000).ping
    assert early.start(26_999)
    assert not late.start(27_000)
    assert session.expire(26_999) == []
    # A late `heard` does not undo the loss.
    session.receive(WorkResponse(heard=2), 27_000)
    assert session.expire(27_000) == [early, late]
    session.answer(early, b"1")
    assert session.frame(27_000).settled == {1: b"1"}


def test_jobs_that_arrive_after_a_freeze_go_back():
    session, _ = holding(1)
    assert session.receive(WorkResponse(lease=5, offsets=[2]), 60_000) == []
    assert session.frame(60_000).retried == {2: RETURNED}


def test_a_new_stream_repeats_only_unconfirmed_answers_before_its_window_opens():
    session, runs = holding(1, 2, 3)
    for run, answer in zip(runs, [b"", Retried(5)], strict=False):
        session.answer(run, answer)
        session.frame(1000)
    session.receive(WorkResponse(confirmed=2), 1000)
    session.connect()
    frame = session.frame(1000)
    assert (frame.attach.attempt, sorted(frame.attach.held), frame.received) == (2, [2, 3], 4)
    assert (frame.settled, frame.retried, frame.window) == ({}, {2: Retried(5)}, 0)
    session.receive(WorkResponse(heard=1, confirmed=1), 1000)
    assert session.frame(1000).window == 10


def test_a_lost_run_cannot_answer_for_the_next_lease_of_its_job():
    session, (old,) = holding(1)
    session.connect()
    session.frame(1000)
    (new,) = session.receive(WorkResponse(confirmed=1, lost=[1], lease=9, offsets=[1]), 1000)
    assert (old.lost, new.lost) == (True, False)
    session.report(old, b"1")
    session.answer(old, Failed("attempts"))
    session.answer(new, b"")
    frame = session.frame(1000)
    assert (frame.settled, frame.failed, frame.progress) == ({1: b""}, {}, {})


def test_a_limited_lease_is_reported_once_its_jobs_have_started():
    session, (first, second) = holding(1, 2, limited=True)
    first.start(1000)
    assert session.frame(1000) is None
    assert session.frame(5000).received == 0
    second.start(5000)
    assert session.frame(5000).received == 4


def test_an_overdue_confirmation_brings_the_ping_forward():
    session, (run,) = holding(1)
    session.report(run, b"50")
    assert session.frame(1000).progress == {1: [(b"50", False)]}
    assert session.next_ms(1000) == 1500
    assert session.frame(1500).ping
    assert session.silent_ms(2200) == 700


@pytest.mark.parametrize(
    ("count", "answer"),
    [(10_001, b""), (40, b"x" * 65_536), (300, Failed("attempts", "é" * 512, "é" * 3584))],
    ids=["many", "results", "failures"],
)
def test_all_answers_go_in_frames_of_legal_size_before_the_leave(count, answer):
    session, runs = holding(*range(count))
    for run in runs:
        session.answer(run, answer)
    session.leave()
    answered = []
    while not (frame := session.frame(1000)).leave:
        assert request_of(frame, b"", 0).ByteSize() <= 2**20
        assert len(frame.settled) <= 10_000
        answered += [*frame.settled, *frame.failed]
        session.receive(WorkResponse(confirmed=frame.sequence), 1000)
    assert answered == list(range(count))
    assert frame.received == 0


@pytest.mark.parametrize(
    ("limited", "job_bytes", "now_ms", "window"),
    [(False, 100, 99, 504), (False, 100, 100, 4), (True, 100, 0, 4), (False, 2**20, 0, 20)],
)
def test_the_window_is_the_handlers_and_what_they_just_finished(limited, job_bytes, now_ms, window):
    session, _ = holding(1, limited=limited)
    windows = Windows()
    windows.add(session)
    windows.arrived(session, 1, job_bytes)
    windows.finished(session, 500, 0)
    windows.deal(4, 1, now_ms)
    assert session.window == window


def test_a_session_that_was_passed_over_is_offered_the_next_idle_handler_alone():
    windows, sessions = Windows(), [WorkSession(1, 1000), WorkSession(2, 1000)]
    for session in sessions:
        windows.add(session)
    windows.passed_over(sessions[1])
    for unanswered, now_ms, expected in [(1, 0, [0, 0]), (0, 5000, [0, 1]), (0, 5100, [1, 1])]:
        windows.deal(1, unanswered, now_ms)
        assert [session.window for session in sessions] == expected


def lingering():
    """Has sent two settlements, the last at 1 001 ms, and holds the two runs that are returned."""
    session, runs = holding(1, 2, 3, 4, linger_ms=5)
    for now_ms in (1000, 1001):
        session.answer(runs.pop(0), b"")
        session.receive(WorkResponse(confirmed=session.frame(now_ms).sequence), now_ms)
    return session, runs


def test_settlements_in_quick_succession_wait_as_long_as_the_leader_allows():
    session, (third, fourth) = lingering()
    session.answer(third, b"")
    assert (session.frame(1005), session.next_ms(1005)) == (None, 1006)
    session.answer(fourth, b"")
    assert list(session.frame(1006).settled) == [3, 4]


def test_a_lone_settlement_begins_no_linger():
    session, (third, _) = lingering()
    session.answer(third, b"")
    assert session.frame(1011).settled
    assert not session.lingers(1011)


@pytest.mark.parametrize("cause", ["retry", "progress", "leave", "window", "leader", "stream"])
def test_a_linger_ends_early(cause):
    session, (third, fourth) = lingering()
    session.answer(third, b"")
    {
        "retry": lambda: session.answer(fourth, Retried()),
        "progress": lambda: session.report(fourth, b"1"),
        "leave": session.leave,
        "window": lambda: session.receive(
            WorkResponse(lease=5, offsets=[5, 6, 7, 8], linger_ms=5), 1002
        ),
        "leader": lambda: session.receive(WorkResponse(lease=5, offsets=[5]), 1002),
        "stream": session.connect,
    }[cause]()
    assert not session.lingers(1002)
    assert list(session.frame(1002).settled) == [3]


def test_unconfirmed_reports_are_sent_again_ahead_of_later_ones():
    session, (run,) = holding(1)
    session.report(run, b"1")
    session.frame(1000)
    session.report(run, b"two", is_log=True)
    session.connect()
    assert session.frame(1000).progress == {1: [(b"1", False), (b"two", True)]}


def test_an_answer_and_the_leave_wait_for_reports_that_fit_no_frame():
    session, runs = holding(1, 2, 3)
    for run in runs:
        for _ in range(256):
            session.report(run, bytes(1024), is_log=True)
    session.answer(runs[2], b"")
    session.leave()
    frames = []
    while frame := session.frame(1000):
        assert request_of(frame, b"", 0).ByteSize() < 2**20
        frames.append((list(frame.progress), list(frame.settled), frame.leave))
        session.receive(WorkResponse(confirmed=frame.sequence), 1000)
    assert frames == [([1], [], False), ([2], [], False), ([3], [3], False), ([], [], True)]


def test_a_ping_can_go_ahead_of_the_answers():
    session, (run,) = holding(1)
    session.answer(run, b"large")
    assert session.frame(4_999, only_ping=True) is None
    ping = session.frame(5_000, only_ping=True)
    assert (ping.ping, ping.settled) == (True, {})
    assert session.frame(5_000).settled == {1: b"large"}


def test_a_renewal_counts_from_when_it_was_sent_and_only_for_its_stream():
    session, runs = holding(1)
    session.frame(5_000)
    assert (session.needs_renewal(5_499), session.needs_renewal(5_500)) == (False, True)
    session.renewed(1, 5_500, 6_000)
    assert not session.needs_renewal(6_000)
    session.connect()
    session.renewed(1, 20_000, 20_000)
    assert session.expire(32_499) == []
    session.renewed(2, 32_000, 32_500)
    assert session.expire(32_500) == runs


def test_settlements_do_not_wait_for_confirmations_that_wait_behind_jobs():
    session, runs = holding(1, 2, 3)
    for run in runs:
        session.answer(run, b"")
        frame = session.frame(1_000)
    assert frame is None
    session.renewed(1, 1_000, 1_100)
    assert session.frame(1_100).settled == {3: b""}
