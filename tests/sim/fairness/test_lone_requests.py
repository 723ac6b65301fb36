"""A crowd of lone requests gets a long slice without a backlog."""

import pytest

from logd.fairness import SLICE_NS, Account, FairQueue
from logd.fairness.fair_queue import ADDED_SLICE_NS_MAX

READ_NS = 100_000


def admitted_ns(queue, requests, charges=10):
    """Offer reads of one client until one has to wait."""
    account, used_ns = Account("crowd"), 0
    queue.begin_slice()
    while queue.admit(account):
        account.charges = charges
        queue.charge(account, READ_NS, requests)
        used_ns += READ_NS
    return used_ns


@pytest.mark.parametrize(
    ("requests", "charges", "added_ns"), [(1, 10, ADDED_SLICE_NS_MAX), (2, 10, 0), (1, 0, 0)]
)
def test_only_lone_requests_of_open_connections_lengthen_a_slice(requests, charges, added_ns):
    assert admitted_ns(FairQueue(), requests, charges) == SLICE_NS + added_ns


def test_they_lengthen_none_after_a_quiet_client_has_waited():
    queue = FairQueue()
    admitted_ns(queue, 1)
    queue.add(Account("quiet"))
    queue.begin_slice()
    assert len([*queue.due()]) == 2
    assert admitted_ns(queue, 1) == SLICE_NS
