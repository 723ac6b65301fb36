"""Finds the backup that a command means: by number, by time, or by what it holds."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from logd_wire.errors import DataLossError, UnknownTopicError

from logd.backups import loss_marks
from logd.backups.continuity import forgotten_topics
from logd.backups.folder import Backup, BackupTooNewError, Folder
from logd.backups.losses import Loss, LossKind
from logd.metadata import ClusterImage, TopicImage
from logd.reports.errors import NotFound, UsageProblem
from logd.reports.times import format_time

#: A restore names at most this many losses.
_NOTES_MAX: Final = 5
#: The restore of a topic looks for its name in this many of the latest losses.
_SEARCHED_MAX: Final = 100


class Choice(NamedTuple):
    """The options `--number` and `--at`. With neither it means the newest backup."""

    number: int | None = None
    at_ms: int | None = None
    #: `at_ms` counts from now, so a repeated command would mean a later time.
    is_relative: bool = False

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
            with contextlib.suppress(NotFound, DataLossError, BackupTooNewError):
                yield folder.load(number)


def find_topic(image: ClusterImage, name: str) -> TopicImage | None:
    """The topic with this name, or of the queue with this name."""
    with contextlib.suppress(UnknownTopicError):
        return image.topic_named(image.stored_name(name))
    return None


def check_newest(folder: Folder, newest: Backup, say: Callable[[str], None]) -> None:
    """Before a whole restore without a choice: name losses, and refuse after an accident."""
    numbers = set(folder.numbers()) - {newest.number}
    marks = [mark for mark in loss_marks.marks(folder) if mark.number in numbers]
    if accidents := [mark for mark in marks if mark.kind.is_accident]:
        raise _must_choose(loss_marks.load(folder, accidents[-_NOTES_MAX:]), newest)
    if not _topics_of(newest):
        # Earlier releases leave no marks.
        last = next(filter(_topics_of, newest_first(folder, below=newest.number)), None)
        if last and forgotten_topics(last.image, newest.image):
            loss = Loss(last.number, newest.began_ms, LossKind.REWOUND, _topics_of(last))
            raise _must_choose([loss], newest)
    for loss in loss_marks.load(folder, marks[-_NOTES_MAX:]):
        say(f"{loss}; this restore takes backup {newest.number}: see `logd backup list`")


def for_topic(folder: Folder, choice: Choice, name: str, say: Callable[[str], None]) -> Backup:
    """The chosen backup, or else the last one that has a topic of this name."""
    backup = choice.load(folder)
    if choice.is_given:
        return backup
    if not find_topic(backup.image, name):
        earlier = newest_first(folder, below=backup.number)
        backup = next((each for each in earlier if find_topic(each.image, name)), backup)
    marks = [mark for mark in loss_marks.marks(folder) if mark.number < backup.number]
    for loss in loss_marks.load(folder, marks[-_SEARCHED_MAX:])[::-1]:
        # `with_predecessor` finds a deleted topic of the same name.
        if backup.image.shown_name(name) in loss.topics and loss.kind is not LossKind.DELETED:
            say(f"{loss}; --number {loss.number} restores that one")
            break
    return backup


def _topics_of(backup: Backup) -> tuple[str, ...]:
    return tuple(topic.name for topic in backup.image.topics_by_name() if not topic.internal)


def _must_choose(losses: list[Loss], newest: Backup) -> UsageProblem:
    return UsageProblem(
        f"{'; '.join(map(str, losses))}: choose --number {losses[-1].number} for what was lost, or "
        f"--number {newest.number} for the newest backup"
    )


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
