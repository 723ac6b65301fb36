"""The windows of a worker whose queues have limits of their own."""

from logd_client._core.jobs.work_session import WorkSession
from logd_client._core.jobs.work_shares import Shares


def shared():
    shares, sessions = Shares(), [WorkSession(1, 30_000, name) for name in ("free", "a", "b")]
    for session in sessions:
        shares.add(session)
    for name in "ab":
        shares.limit(name, "processes", 2)

    def windows(*held):
        for session, count in zip(sessions, held, strict=True):
            session.held = dict.fromkeys(range(count))
        shares.deal(10, sum(held), 0)
        return [session.window for session in sessions]

    return shares, sessions, windows


def test_queues_of_a_share_divide_it_within_the_whole():
    _, _, windows = shared()
    assert windows(0, 0, 0) == [10, 2, 2]
    assert windows(0, 2, 0)[1:] == [2, 0]
    assert windows(10, 0, 0) == [10, 0, 0]


def test_the_smallest_share_holds_until_it_is_lifted():
    shares, _, windows = shared()
    shares.limit("a", "breaker", 0)
    assert windows(0, 0, 0) == [10, 0, 2]
    shares.limit("a", "breaker", None)
    shares.limit("b", "processes", None)
    assert windows(0, 0, 0) == [10, 2, 10]


def test_a_session_that_was_passed_over_gets_the_next_handler_alone():
    shares, (free, limited, _), windows = shared()
    shares.of(limited).passed_over(limited)
    assert windows(9, 0, 0) == [9, 1, 0]
    shares.of(free).passed_over(free)
    assert windows(9, 0, 0) == [10, 0, 0]
