"""Where `logd group seek --to` goes.

start | end | @TIME       the first record, the end, the first record at or after a time
N                         that offset
+N | -N                   so many records forward or back from what is committed
"""

from __future__ import annotations

from typing import Any

from logd_wire.platform.clock import wall_ms

from logd.cli.exits import UsageProblem
from logd.reports.places import parse_group_place


def parse_place(text: str) -> dict[str, Any]:
    """The `place` of `group_seek.move`. Raises UsageProblem."""
    try:
        return parse_group_place(text, wall_ms())
    except ValueError as error:
        raise UsageProblem(f"--to: {error}") from None
