"""Positions whose last record is no longer in the log, and the stored texts."""

import hashlib

import pytest
from logd_client import Record
from logd_client._engine.consumer.probes import Probed, fingerprint
from logd_client._sql.history import (
    RESTORED_PRODUCER_IDS,
    Evidence,
    HistoryError,
    Receipt,
    Stamp,
    Stored,
)

from logd.metadata.restore import PRODUCER_IDS_SKIPPED


def verified(*, position=10, cluster="a", start=0, committed=5, receipt=None, probed=None):
    stored = Stored(position, Stamp("a", 10, 9, "f"))
    evidence = Evidence("t", stored, cluster, start, 50, committed, receipt, True, probed or {})
    return evidence.verified()


GOES_ON = {
    "compacted": {},
    "overtaken by retention": {"start": 20, "receipt": Receipt(0, 10)},
    "restored with its commit": {"cluster": "b", "committed": 10},
    "restored with a later commit": {"cluster": "b", "committed": 20, "receipt": Receipt(0, 20)},
    "moved back by an operator": {"cluster": "b", "position": 7, "probed": {9: Probed("other")}},
}
STOPS = {
    "restored with an earlier commit": {"cluster": "b", "receipt": Receipt(0, 5)},
    "restored, and reset to the end": {"cluster": "b", "committed": 50},
    "a marker in the record's place": {"probed": {9: Probed(is_control=True)}},
    "moved on by an older client": {"position": 12, "probed": {9: Probed("other")}},
}


@pytest.mark.parametrize("case", GOES_ON.values(), ids=GOES_ON)
def test_a_position_goes_on(case):
    assert verified(**case) == Stamp(case.get("cluster", "a"), case.get("position", 10))


@pytest.mark.parametrize("case", STOPS.values(), ids=STOPS)
def test_a_position_is_refused(case):
    with pytest.raises(HistoryError):
        verified(**case)


def test_what_is_stored_keeps_its_meaning():
    record = Record("t", 0, 1, None, b"tea", (("h", b""),), 7, leader_epoch=3)
    assert fingerprint(record) == hashlib.sha256(b"7 - 3:tea 3:'h' 0:").hexdigest()[:16]
    assert Stamp.parse("ab:10:-1:") == Stamp("ab", 10)
    assert Receipt.parse("logd-database:-1:4") == Receipt(-1, 4)
    assert Receipt.parse("an application's own") is None
    assert RESTORED_PRODUCER_IDS == PRODUCER_IDS_SKIPPED
