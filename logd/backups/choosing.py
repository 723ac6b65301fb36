"""Finds the backup that a command means: by number, by time, or by what it holds."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import NamedTuple

from logd_wire.errors import DataLossError, UnknownTopicError

from logd.backups.folder import Backup, Folder
from logd.metadata import ClusterImage, TopicImage
from logd.reports.errors import NotFound
from logd.reports.times import format_time


class Choice(NamedTuple):
    """The options `--number` and `--at`. With neither it means the newest backup."""

    number: int | None = None
    at_ms: int | None = None

    @property
    def is_given(self) -> bool:
        return self != Choice()

    def load(self, folder: Folder) -> Backup:
        if self.at_ms is None:
            return folder.load(self.number)
        damage = None
        for number in reversed(folder.numbers()):
            try:
                backup = folder.load(number)
            except NotFound:
                continue
            except DataLossError as error:
                # It may be the one that is meant, unless an earlier one is too late as well.
                damage = error
                continue
            if backup.began_ms > self.at_ms:
                damage = None
            elif damage is None:
                return backup
            else:
                break
        raise damage or NotFound(
            f"{folder.where} has no backup that began by {format_time(self.at_ms)}: "
            "see `logd backup list`"
        )


def newest_first(folder: Folder, below: int | None = None) -> Iterator[Backup]:
    """The backups that can be read. One may be pruned during the search."""
    for number in reversed(folder.numbers()):
        if below is None or number < below:
            with contextlib.suppress(NotFound, DataLossError):
                yield folder.load(number)


def find_topic(image: ClusterImage, name: str) -> TopicImage | None:
    """The topic with this name, or of the queue with this name."""
    with contextlib.suppress(UnknownTopicError):
        return image.topic_named(image.stored_name(name))
    return None


def saved_topic(folder: Folder, backup: Backup, name: str) -> TopicImage:
    """Raises NotFound, which names the last backup that has the topic."""
    if topic := find_topic(backup.image, name):
        return topic
    for other in newest_first(folder):
        if find_topic(other.image, name):
            raise NotFound(
                f"backup {backup.number} has no topic {name!a}; the last one that has it is "
                f"{described(other)}: choose it with --number {other.number}"
            )
    raise NotFound(f"no backup in {folder.where} has a topic {name!a}: see `logd backup show`")


def with_predecessor(folder: Folder, backup: Backup, topic: TopicImage) -> Backup | None:
    """The last earlier backup in which another topic has this one's name."""
    with contextlib.suppress(NotFound, DataLossError):
        if topic.topic_id in folder.load(folder.numbers()[0]).image.topics:
            return None
    for earlier in newest_first(folder, below=backup.number):
        if earlier.image.topic_ids.get(topic.name, topic.topic_id) != topic.topic_id:
            return earlier
    return None


def described(backup: Backup) -> str:
    return f"backup {backup.number} of {format_time(backup.began_ms)}"
