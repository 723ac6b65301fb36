"""The question before a whole flow is cancelled."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import TYPE_CHECKING

from logd_wire.words import counted, printable

if TYPE_CHECKING:
    from logd_client import FlowJob


def question_for(jobs: Sequence[FlowJob]) -> str:
    """It names the root, and counts in each queue the jobs that have not ended."""
    unended = [job for job in jobs if not job.has_ended]
    queues = Counter(job.queue for job in unended)
    parts = (
        ", ".join(f"{count:,} in {queue}" for queue, count in queues.items()) or "all have ended"
    )
    running = sum(job.state == "leased" for job in unended)
    return printable(
        f"Cancel {counted(len(unended), 'job')} of the flow of {jobs[0].id!r} in {jobs[0].queue} "
        f"({parts}{f'; {running:,} running' * bool(running)})?"
    )
