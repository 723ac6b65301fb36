"""BullMQ's senders on a node whose queues have used up their memory."""

from logd.testing import serve
from tests.support.bullmq import PROGRAMS, run


def test_a_flood_is_refused_with_the_cause_and_the_remedy():
    with serve({"limits.queue_state_bytes": "100KiB"}) as node:
        said = run(PROGRAMS / "flood.mts", LOGD_BOOTSTRAP=node.grpc)
    assert "queue jobs takes no new jobs" in said
    assert "raise limits.queue_state_bytes" in said
