"""Bugs planted into shared answers: the simulation of readers must find each."""

from __future__ import annotations

import pytest

from tests.support.samples import sampled
from tests.support.sim_planting import Bug, check_seen

SHARED = "logd/runtime/records/shared_reads.py"
SESSION = "logd/runtime/records/fetch_session.py"
FRAMES = "logd/runtime/records/fetch_frames.py"
ONCE = "logd/runtime/records/fetch_once.py"
WAITING = "logd/runtime/records/waiting_readers.py"


BUGS = (
    Bug(
        "a fetch keeps the right that it began with",
        "logd/node/poller.py",
        "self._refuse_revoked(news)",
        "pass",
        "revoke",
        "no-right: kafka",
    ),
    Bug(
        "streams share a frame across isolation levels",
        SESSION,
        "item.offset, item.committed",
        "item.offset, False",
        "revoke",
        "early-read: grpc|wrong-aborts: grpc",
    ),
    Bug(
        "a stream keeps the right that it began with",
        "logd/node/records.py",
        "self._session.end_refused(self._check_partition)",
        "pass",
        "revoke",
        "no-right: grpc",
    ),
    Bug(
        "a read is shared across ends",
        SHARED,
        "key = view, offset, end",
        "key = view, offset",
        "revoke",
        "early-read",
    ),
    Bug(
        "a read is shared across limits",
        SHARED,
        " and len(result.records) <= bytes_max",
        "",
        "revoke",
        "over-limit",
    ),
    Bug(
        "a read is shared across partitions",
        SHARED,
        "key = view, offset, end",
        "key = partition.topic, offset, end",
        "recreate",
        "foreign-bytes",
    ),
    Bug("reads outlive their readers", SHARED, "if left == 1:", "if False:", "recreate", "leak"),
    Bug(
        "an encoding outlives its topic",
        "logd/kafka/fetch.py",
        "= _shared_answers(layout, offsets, result)",
        "= vars(layout).setdefault((offsets, row.offset, len(result)), "
        "_shared_answers(layout, offsets, result))",
        "recreate",
        "foreign-bytes: kafka",
    ),
    Bug(
        "a push ignores the credit",
        SESSION,
        "min(self._credit, self._frame_bytes_max,",
        "min(self._frame_bytes_max,",
        "revoke",
        "no-credit",
    ),
    Bug(
        "a push ignores the stream's limit",
        SESSION,
        " or len(frame.records) > left",
        "",
        "revoke",
        "over-limit: grpc",
    ),
    Bug(
        "a push names no aborted transaction",
        FRAMES,
        "committed and view.has_aborted",
        "False",
        "revoke",
        "wrong-aborts: grpc",
    ),
    Bug(
        "a declined frame keeps the id of another stream",
        SESSION,
        "each._replace(subscription_id=own)",
        "each",
        "revoke",
        "foreign-subscription",
    ),
    Bug(
        "a fetch reads what may be truncated",
        "logd/runtime/records/fetch_positions.py",
        "end = max(readable_end, view.start_offset)",
        "end = view.written_end_offset if readable_end == partition.high_watermark "
        "else readable_end",
        "truncate",
        "uncommitted: kafka",
    ),
    Bug(
        "a deadline is dropped",
        WAITING,
        "self._set_timer(wait_ms, deadline_ms - now_ms)",
        "pass",
        "revoke",
        "late: kafka",
    ),
    Bug(
        "a waiting fetch misses its news",
        ONCE,
        "self._queue(position.partition)",
        "pass",
        "revoke",
        "starved: kafka",
    ),
    Bug(
        "fetches share a frame across limits",
        ONCE,
        "or size > position.bytes_max",
        "",
        "revoke",
        "over-limit: kafka",
    ),
    Bug(
        "fetches share a frame across isolation levels",
        ONCE,
        "position.offset, terms.read_committed",
        "position.offset, False",
        "revoke",
        "early-read: kafka",
    ),
    Bug(
        "a fetch takes a frame before its new check",
        ONCE,
        "update(self.positions)\n        self.is_settled = False",
        "update(self.positions)",
        "revoke",
        "no-right: kafka|defect",
    ),
)


@pytest.mark.parametrize("bug", sampled(BUGS, first=2), ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug, tmp_path):
    check_seen(bug, tmp_path, "tests.sim.readers.run", "0:12")
