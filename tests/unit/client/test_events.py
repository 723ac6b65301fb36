"""The event on which callers wait for the I/O thread."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

from logd_client import _threads


def test_an_event_stays_set_however_often_it_is_set_or_waited_for():
    event = _threads.event()
    assert (event.is_set(), event.wait(0), event.wait(-1)) == (False, False, False)
    event.set()
    event.set()
    assert (event.is_set(), event.wait(0), event.wait()) == (True, True, True)


def test_an_event_ends_the_wait_of_every_thread():
    event = _threads.event()
    with ThreadPoolExecutor(8) as pool:
        waits = [pool.submit(event.wait, 20) for _ in range(8)]
        event.set()
        assert all(wait.result(10) for wait in waits)
