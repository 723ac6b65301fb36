"""The one calculation of pauses."""

from logd_wire.backoff import backoff, doubled


def test_pauses_double_between_their_limits():
    assert [backoff(5, each, 30) for each in (0, 1, 2, 3, 10**9)] == [5, 10, 20, 30, 30]
    assert [doubled(each, 0.5, 3.0) for each in (0, 0.5, 1, 2, 3)] == [0.5, 1, 2, 3, 3]
