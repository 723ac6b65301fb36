"""The checker's judgement of stable offsets, on histories written by hand."""

import pytest

from tests.sim.transactions.checker import Checker, Stored
from tests.sim.transactions.world import LIST, Attempt, Notes


def anomalies(asked_s, offset):
    """Two transactions commit the offsets 10 and 20: from 1 to 2 s, and from 3 to 4 s."""
    attempts = [
        Attempt("v0-0", "v0", 1.0, [], told=[True], told_s=2.0, group_offset=10),
        Attempt("v0-1", "v0", 3.0, [], told=[True], told_s=4.0, group_offset=20),
    ]
    log = [Stored(0, f"{each.name}/0/".encode(), committed=True) for each in attempts]
    notes = Notes({each.name: each for each in attempts}, fetched=[(asked_s, "v0", offset)])
    return [each.partition(":")[0] for each in Checker(notes, {(LIST, 0): log}).of_restarts()]


@pytest.mark.parametrize("offset", [10, 20])
def test_a_fetch_during_the_transaction_of_a_twin_may_get_either_offset(offset):
    assert anomalies(3.5, offset) == []


@pytest.mark.parametrize(("asked_s", "offset"), [(3.5, None), (3.5, 15), (4.0, 10), (5.0, 10)])
def test_an_offset_is_wrong_if_it_is_uncommitted_or_older_than_the_last_answer(asked_s, offset):
    assert anomalies(asked_s, offset) == ["wrong-offset"]
