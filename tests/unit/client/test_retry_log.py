"""What the retries of an outage log."""

import logging

from logd_client._engine.retry_log import REPEAT_MS, RetryLog


def test_a_line_is_repeated_only_after_a_time(caplog):
    caplog.set_level(logging.INFO, "retries")
    times_ms = iter([0, 1, 2, REPEAT_MS - 1, REPEAT_MS])
    log = RetryLog(logging.getLogger("retries"), lambda: next(times_ms))
    for cause in ("refused", "full", "refused", "full", "refused"):
        log.note("it is %s", cause)
    assert caplog.messages == ["it is refused", "it is full", "it is refused"]
