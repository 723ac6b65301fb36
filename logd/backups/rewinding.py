"""Moves the offsets that consumers keep in a database back to where a restored backup ends."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from logd_client._sql.modes import finish
from logd_client._sql.positions import rewind
from logd_client.sql import Database

from logd.backups.folder import Backup, log_name
from logd.metadata import ClusterImage
from logd.reports.errors import NotFound


def open_database(url: str, schema: str | None) -> Database:
    db = Database(url, schema=schema, create_tables=False)
    source = db._pool.source
    if source.path is not None and not Path(source.path).exists():
        raise NotFound(f"database {source.where} does not exist")
    # A wrong URL shows before the restore, and not after it.
    with db.transaction():
        return db


def rewind_database(
    db: Database, backup: Backup, target: ClusterImage, say: Callable[[str], None]
) -> int:
    """Returns how many of the database's offsets were beyond the backup."""
    ends = {
        topic_id.hex(): [
            backup.logs[log_name(topic_id, each.partition)].end_offset for each in topic.partitions
        ]
        for topic_id, topic in backup.image.topics.items()
        if not topic.internal
    }
    moved = finish(rewind(db._pool, (target.cluster_id or b"").hex(), ends))
    for group_id, topic, partition, before, after in moved:
        say(f"group {group_id!a}, {topic!a}[{partition}]: from {before} back to {after}")
    say(f"the offsets in database {db._pool.source.where} fit this cluster")
    return len(moved)
