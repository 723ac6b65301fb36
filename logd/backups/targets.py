"""Turns the TARGET of a command into a store, or refuses it."""

from __future__ import annotations

from pathlib import Path

from logd.backups.store import DirectoryStore, Store
from logd.buckets.locations import parse_target, prepare_variables
from logd.reports.errors import UsageProblem


def open_store(target: str, *, machine_role: bool = False) -> Store:
    if (location := parse_target(target)) is None:
        if machine_role:
            raise UsageProblem(f"--machine-role is for a bucket, and {target} is a directory")
        return DirectoryStore(Path(target))
    allow_http = prepare_variables(machine_role=machine_role)
    # Only a bucket needs the extra.
    from logd.backups.bucket import BucketStore

    return BucketStore(*location, allow_http=allow_http)
