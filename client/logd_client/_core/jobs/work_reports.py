"""The progress and log lines of a session's jobs, while they wait for a frame."""

from __future__ import annotations

from typing import Final, NamedTuple

#: Of one job, the latest so many are sent.
PROGRESS_KEPT: Final = 16
LINES_KEPT: Final = 256
#: A frame takes no further job's reports beyond this size, where each counts `_REPORT_BYTES` more.
FRAME_BYTES: Final = 256 * 1024
_REPORT_BYTES: Final = 64


class Report(NamedTuple):
    """`JobProgress` without its job."""

    value: bytes
    is_log: bool = False


class Reports:
    """The unsent reports of one session."""

    def __init__(self) -> None:
        #: By offset, oldest first.
        self.by_job: dict[int, list[Report]] = {}

    def add(self, offset: int, report: Report) -> None:
        reports = self.by_job.setdefault(offset, [])
        reports.append(report)
        if len(reports) > 2 * (PROGRESS_KEPT + LINES_KEPT):
            reports[:] = _latest(reports)

    def put_back(self, earlier: dict[int, list[Report]]) -> None:
        """Send these again, ahead of the others."""
        for offset, reports in earlier.items():
            self.by_job[offset] = _latest(reports + self.by_job.get(offset, []))

    def take(self) -> tuple[dict[int, list[Report]], int]:
        """The reports of the first jobs, for one frame, and about their size."""
        taken, size = {}, 0
        for offset in list(self.by_job):
            reports = taken[offset] = _latest(self.by_job.pop(offset))
            size += sum(_REPORT_BYTES + len(each.value) for each in reports)
            if size >= FRAME_BYTES:
                break
        return taken, size


def _latest(reports: list[Report]) -> list[Report]:
    room, kept = {False: PROGRESS_KEPT, True: LINES_KEPT}, []
    for each in reversed(reports):
        if room[each.is_log]:
            room[each.is_log] -= 1
            kept.append(each)
    return kept[::-1]
