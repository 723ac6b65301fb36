"""No order of events tears a transaction, leaves it hanging, or gets an untrue answer."""

from __future__ import annotations

import pytest

from logd.transactions import State, Transactions
from tests.unit.transactions.explorer import EPOCH_LAST, Explorer, ViolationError


@pytest.mark.parametrize("protocol", [1, 2])
def test_one_fault_at_any_point(protocol):
    explorer = Explorer(protocol, transactions=3 if protocol == 1 else 5, faults=1)
    assert explorer.run() > 2_000
    entries = explorer.entries - {None}
    assert {entry.state for entry in entries} == set(State)
    if protocol == 2:
        assert any(entry.producer.epoch > EPOCH_LAST for entry in entries)
        assert any(entry.partitions and entry.unmarked for entry in entries)


@pytest.mark.long
def test_a_million_states(record_figure):
    states = 0
    for protocol, transactions, faults in ((1, 3, 3), (2, 5, 3)):
        explorer = Explorer(protocol, transactions=transactions, faults=faults)
        states += explorer.run(states_max=550_000)
        assert any(entry and entry.producer.producer_id for entry in explorer.entries)
    record_figure("states", states)
    assert states >= 1_000_000


class HearsEveryConnection(Transactions):
    def _check_connection(self, name, connection):
        pass


class WaitsForNoMarkers(Transactions):
    def _check_marked(self, name):
        pass


class TakesEveryEpoch(Transactions):
    def _check_holder(self, name, entry, producer):
        pass


@pytest.mark.parametrize(
    ("protocol", "kind"), [(1, HearsEveryConnection), (1, WaitsForNoMarkers), (2, TakesEveryEpoch)]
)
def test_the_search_finds_a_missing_rule(protocol, kind):
    with pytest.raises(ViolationError):
        Explorer(protocol, transactions=3, faults=1, kind=kind).run()
