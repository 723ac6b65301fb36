"""BullMQ's senders on a node whose queues have used up their memory."""

import json

from logd_client import ErrorCode

from logd.testing import serve
from tests.support.bullmq import PROGRAMS, run


def test_a_flood_is_refused_with_the_cause_and_the_remedy():
    with serve({"limits.queue_state_bytes": "100KiB"}) as node:
        error = json.loads(run(PROGRAMS / "flood.mts", LOGD_BOOTSTRAP=node.grpc))
    assert (error["code"], error["retriable"]) == (ErrorCode.OVERLOADED, True)
    assert "queue jobs takes no new jobs" in error["what"]
    assert "raise limits.queue_state_bytes" in error["hint"]
