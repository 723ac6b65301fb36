"""Both twins pass over the batches that Kafka's clients get unchanged, and no others."""

from __future__ import annotations

import pytest
from logd_wire import WireRecord, empty_batch, encode_batch, read_header
from logd_wire.batch import MARKER_BITS, as_control, with_header

from logd.native.chain import pass_visible, pure_pass_visible

pytestmark = pytest.mark.parametrize("passed", [pass_visible, pure_pass_visible])
SHORT, LONG = (encode_batch([WireRecord(0, 1, None, bytes(size))]) for size in (1, 30))


def test_batches_are_whole_and_within_the_limit(passed):
    marker, _ = with_header(LONG, read_header(LONG)._replace(attributes=MARKER_BITS))
    data = SHORT + marker
    borders = (0, 0), (len(SHORT), len(SHORT)), (len(data), len(marker))
    for size in range(len(data) + 2):
        expected = max(each for each in borders if each[0] <= size)
        assert passed(data, size) == passed(data[:size], 2**40) == expected


@pytest.mark.parametrize(
    "batch",
    [empty_batch(0, 5, 1), as_control(LONG), LONG[:8] + b"\xff" * 4 + LONG[12:]],
    ids=["empty", "control", "negative length"],
)
def test_a_hidden_or_impossible_batch_is_not_passed(passed, batch):
    assert passed(SHORT + batch + SHORT, 2**20) == (len(SHORT), len(SHORT))
