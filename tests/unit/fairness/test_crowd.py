"""Only many independent producers wait for each other."""

import pytest

from logd.fairness.crowd import CENSUS_MS, SENDERS_MIN, Crowd


def counted(senders, batches, took_ms=CENSUS_MS):
    crowd = Crowd(0)
    crowd.count(took_ms, senders, batches)
    return crowd


def test_nothing_waits_before_the_first_census():
    crowd = Crowd(1_000)
    assert crowd.pause_ms(2, 0) == 0
    assert not crowd.is_due(999 + CENSUS_MS) and crowd.is_due(1_000 + CENSUS_MS)


@pytest.mark.parametrize(("senders", "pause_ms"), [(1, 0), (SENDERS_MIN - 1, 0), (SENDERS_MIN, 2)])
def test_a_few_producers_never_wait(senders, pause_ms):
    assert counted(senders, 300).pause_ms(2, 0) == pause_ms


@pytest.mark.parametrize(("unanswered", "pause_ms"), [(49, 2), (50, 0)])
def test_nothing_waits_while_half_of_the_producers_do(unanswered, pause_ms):
    assert counted(100, 500).pause_ms(2, unanswered) == pause_ms


@pytest.mark.parametrize(("batches", "pause_ms"), [(0, 0), (199, 0), (200, 2)])
def test_a_pause_must_collect_several_batches(batches, pause_ms):
    assert counted(100, batches).pause_ms(2, 0) == pause_ms


@pytest.mark.parametrize(("batches", "pause_ms"), [(99, 0), (100, 2)])
def test_fewer_batches_are_enough_before_a_delay(batches, pause_ms):
    assert counted(100, batches).pause_ms(2, 0, before_delay=True) == pause_ms


@pytest.mark.parametrize(("batches", "pause_ms"), [(500, 5), (2_500, 1), (2_600, 0)])
def test_a_pause_is_at_most_a_quarter_of_a_producers_gap(batches, pause_ms):
    assert counted(100, batches).pause_ms(50, 0) == pause_ms


def test_a_setting_of_zero_turns_it_off():
    assert counted(100, 500).pause_ms(0, 0) == 0


def test_each_census_stands_alone():
    crowd = counted(100, 500)
    crowd.count(2 * CENSUS_MS, 100, 510)
    assert crowd.pause_ms(2, 0) == 0
    crowd.count(3 * CENSUS_MS, 100, 1_010)
    assert crowd.pause_ms(2, 0) == 2


def test_producers_of_long_ago_are_no_crowd():
    assert counted(100, 5_000, took_ms=10 * CENSUS_MS).pause_ms(2, 0) == 0
