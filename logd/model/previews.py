"""What a change of settings would delete from one partition."""

from __future__ import annotations

from typing import NamedTuple


class Deletions(NamedTuple):
    """The fields of `DeletionPreview` in admin.proto, which explains them."""

    topic: str
    partition: int
    unknown: str = ""
    start_offset: int = 0
    end_offset: int = 0
    kept_from: int = 0
    kept_from_unchanged: int = 0
    next_in_ms: int = -1
    keyless_records: int = 0
    replaced_records: int = 0
    uncounted_offsets: int = 0
    waiting_jobs: int = 0
    done_jobs: int = 0
    failed_jobs: int = 0
    jobs_if_unused: int = 0
