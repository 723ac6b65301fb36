from __future__ import annotations

import pytest

from logd.native.ledger_lines import ledger_lines, pure_ledger_lines
from tests.support.needs import compiled_only

_ID = bytes(range(16))


def test_the_lines_are_those_of_the_definition():
    ends = {(_ID, 0): 0, (_ID, 2**32 - 1): -1, (bytes(16), 2**31 + 5): 2**63 - 1}
    assert ledger_lines(ends) == pure_ledger_lines(ends)
    assert (len(ledger_lines(ends)), ledger_lines({})) == (96, b"")


@compiled_only
@pytest.mark.parametrize(
    "ends", [{_ID: 0}, {(b"short", 0): 0}, {(_ID, -1): 0}, {(_ID, 2**32): 0}, {(_ID, 0): 2**63}]
)
def test_what_no_line_can_hold_is_refused(ends):
    with pytest.raises((TypeError, OverflowError)):
        ledger_lines(ends)
