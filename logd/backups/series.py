"""Adds a backup to a folder, and then deletes those that are no longer kept."""

from __future__ import annotations

from logd_client import Admin
from logd_wire.errors import DataLossError

from logd.backups.calls import Progress, run_with
from logd.backups.creating import Created, create
from logd.backups.folder import Folder
from logd.backups.pruning import prune
from logd.backups.thinning import Keep
from logd.reports.times import format_bytes


class BackupSeries:
    """The backups that one process takes. With `verify`, the first checks the earlier data."""

    def __init__(self, folder: Folder, keep: Keep, *, verify: bool = False) -> None:
        self._folder = folder
        self._keep = keep
        self._verify = verify

    def add(self, admin: Admin, progress: Progress) -> Created:
        """Take the next backup. The caller has locked the folder for writing."""
        created = run_with(admin, lambda calls: create(calls, self._folder, progress, self._verify))
        backup, self._verify = created.backup, False
        try:
            prune(self._folder, backup, self._keep)
        except DataLossError as error:
            progress.say(
                f"no records are deleted, as an earlier manifest is unreadable: {error.message}"
            )
        state = "incomplete" if backup.lacking else "saved" if backup.holes else "complete"
        progress.say(f"backup {backup.number} is {state}: {format_bytes(created.copied_bytes)} new")
        return created
