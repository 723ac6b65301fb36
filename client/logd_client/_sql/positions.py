"""The rows of `logd_offsets`: each position, and a second row with its stamp.

That row needs no column of its own, and older clients do not read it. It has the stamp in `topic`,
a prefix before the group's id, and a negative partition, which no position has.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from logd_client._sql.history import Stamp, Stored
from logd_client._sql.link import Link
from logd_client._sql.pool import Pool

_STAMPS: Final = "logd-history:"
_OR_UPDATE: Final = "ON CONFLICT (group_id, topic_id, partition) DO UPDATE SET"
_INSERT: Final = "INSERT INTO logd_offsets (group_id, topic_id, partition, topic, next) VALUES"
_VALUES: Final = "(%s, %s, %s, %s, %s)"


class RowKey(NamedTuple):
    """The primary key of a position."""

    group_id: str
    topic_id: str
    partition: int


async def read(link: Link, group_id: str) -> tuple[dict[RowKey, Stored], dict[str, str]]:
    """What is stored for a group, and the names of the topics with a position by their ids."""
    found = await link.run(
        "SELECT topic_id, partition, topic, next FROM logd_offsets "
        "WHERE (group_id = %s AND partition >= 0) OR (group_id = %s AND partition < 0)",
        group_id,
        _STAMPS + group_id,
    )
    stored: dict[RowKey, Stored] = {}
    names: dict[str, str] = {}
    for topic_id, partition, text, offset in found.rows:
        key = RowKey(group_id, topic_id, max(partition, ~partition))
        known = stored.get(key, Stored())
        if partition < 0:
            stored[key] = known._replace(stamp=Stamp.parse(text))
        else:
            stored[key], names[topic_id] = known._replace(next=offset), text
    return stored, names


async def lock(link: Link, key: RowKey, topic: str, expected: int) -> bool:
    """Lock a position, and return whether it is the expected one; -1 stands for none."""
    # Under SERIALIZABLE the scan of an UPDATE would conflict with the members of other partitions.
    locked = await link.run(
        f"{_INSERT} {_VALUES} {_OR_UPDATE} next = logd_offsets.next RETURNING next", *key, topic, -1
    )
    return bool(locked.rows[0][0] == expected)


async def write(link: Link, key: RowKey, topic: str, stamp: Stamp) -> None:
    """Set a locked position and its stamp, in one statement."""
    await link.run(
        f"{_INSERT} {_VALUES}, {_VALUES} {_OR_UPDATE} topic = excluded.topic, next = excluded.next",
        *(*key, topic, stamp.next),
        *(_STAMPS + key.group_id, key.topic_id, ~key.partition, stamp.text(), 0),
    )


class Rewound(NamedTuple):
    """A position that was beyond the end of a backup."""

    group: str
    topic: str
    partition: int
    from_offset: int
    to_offset: int


async def rewind(pool: Pool, cluster_id: str, ends: Mapping[str, Sequence[int]]) -> list[Rewound]:
    """Hand all positions over to a restored cluster, none of them beyond the end of its backup.

    `ends` are by topic id and partition. Positions that belong to the cluster already stay.
    """
    moved = []
    async with pool.transaction() as link:
        groups = await link.run("SELECT DISTINCT group_id FROM logd_offsets WHERE partition >= 0")
        for (group_id,) in sorted(groups.rows):
            stored, names = await read(link, group_id)
            for key, (position, old) in sorted(stored.items()):
                saved = ends.get(key.topic_id)
                if saved is None or position < 0 or (old and old.cluster_id == cluster_id):
                    continue
                end = saved[key.partition] if key.partition < len(saved) else 0
                stamp, topic = Stamp(cluster_id, min(position, end)), names[key.topic_id]
                if old is not None and old.next == position <= end:
                    stamp = old._replace(cluster_id=cluster_id)
                if await lock(link, key, topic, position):
                    await write(link, key, topic, stamp)
                    if position > end:
                        moved.append(Rewound(group_id, topic, key.partition, position, end))
    return moved
