"""How a crowd counts its requests."""

from bench.crowd.tally import Tally


def tally_of(*waits):
    tally = Tally(begin=10, deadline=15, expected=100)
    for wait in waits:
        tally.note(10, 10 + wait)
    return tally


def test_a_request_without_an_answer_waits_longest():
    tally = tally_of(*[0.25] * 98)
    tally.note(9, 10)
    assert tally.quantiles_ms(98, 99) == {"p98": 250, "p99": 5_000}
    assert (tally.failed, tally.is_complete) == (2, False)


def test_a_backlog_lowers_the_rate():
    assert [tally_of(*[wait] * 100).per_second(2) for wait in (1, 4)] == [50, 25]
