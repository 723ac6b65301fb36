"""The backlogs that are copied."""

from __future__ import annotations

from typing import Final, NamedTuple


class Backlog(NamedTuple):
    """Records that wait in one topic."""

    records: int
    value_bytes: int
    partitions: int = 8

    def scaled(self, scale: float) -> Backlog:
        return self._replace(records=max(round(self.records * scale), self.partitions))


FOR_RATES: Final = {"100 B": Backlog(1_500_000, 100), "1 KiB": Backlog(300_000, 1_024)}
FOR_MEMORY: Final = {
    "1 GB": Backlog(100_000, 10_000),
    "1 GB in 1 000 partitions": Backlog(100_000, 10_000, 1_000),
    "1 GB in records of 10 MB": Backlog(100, 10_000_000),
    "10 GB": Backlog(1_000_000, 10_000),
}
