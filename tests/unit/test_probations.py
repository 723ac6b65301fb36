"""The chaos test waits as long for an evicted node as the manual says, and no longer."""

import json

import pytest

from tests.support.probations import added_probation_s

START = (3, "listening on 127.0.0.1:9094 for other nodes, which are told 127.0.0.1:9094")


def out(by):
    return by, "node 3 is evicted: its disk is full"


def back(by):
    return by, "node 3 is readmitted: it has proved healthy"


@pytest.mark.parametrize(
    ("events", "seconds"),
    [
        pytest.param([], 0, id="no eviction"),
        pytest.param([out(1)], 0, id="the first"),
        pytest.param([out(1), back(1), out(1)], 50, id="the second"),
        pytest.param([out(1), back(1)] * 9 + [out(1)], 890, id="the tenth"),
        pytest.param([out(1), back(1)] * 2, 0, id="readmitted"),
        pytest.param([out(1), back(1), START, out(1)], 0, id="restarted"),
        pytest.param([out(1), back(1), out(2)], 0, id="another controller"),
        pytest.param([out(2), back(2), out(2), back(1), out(1)], 50, id="one inherited"),
    ],
)
def test_only_evictions_since_the_last_reset_count(events, seconds):
    lines = [
        json.dumps({"ts": f"{at:02}", "event": event, "node_id": node})
        for at, (node, event) in enumerate(events)
    ]
    # Each node has its own file, so the order of the lines says nothing.
    assert added_probation_s("\n".join(["127.0.0.1:9092", *reversed(lines)])) == seconds
