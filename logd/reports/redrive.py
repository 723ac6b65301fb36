"""Which dead letters are sent back, and the commits that remember it. The front ends do the I/O."""

from __future__ import annotations

import json
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from logd_client import ProducerRecord, Record, TopicInfo, TopicPartition
from logd_wire.errors import InvalidTopicNameError, UnknownTopicError
from logd_wire.limits import MIB
from logd_wire.words import counted, printable

from logd.model.share_letters import WHY_BARE
from logd.reports.attention import REDRIVE_GROUP
from logd.reports.commands import command_on
from logd.reports.dead_letters import DeadLetter, dead_letter_of, way_back

#: One round reads about so much, and holds it in memory.
RECORDS_MAX: Final = 20_000
_BYTES_MAX: Final = 32 * MIB
#: What the description of a letter's topic raises if there is none.
NO_TOPIC: Final = (UnknownTopicError, InvalidTopicNameError)
_METADATA_PREFIX: Final = "logd-redrive:"
#: So many fit into the metadata of a commit. The earliest are forgotten.
_SINGLES_MAX: Final = 120
_SKIPS_MAX: Final = 25
_NAMES_SHOWN: Final = 5

#: Offsets with their metadata.
Commits = Mapping[TopicPartition, tuple[int, str]]


@dataclass(slots=True)
class Progress:
    """How far the dead letters of one partition are sent back."""

    #: Those below it are sent or skipped.
    offset: int
    #: The offsets of those that were sent one by one.
    singles: list[int] = field(default_factory=list)
    #: Where letters were skipped because their topic did not exist: a checksum of its name, the
    #: first offset, and the last.
    skips: list[tuple[int, int, int]] = field(default_factory=list)

    def has_sent(self, offset: int, letter: DeadLetter) -> bool:
        name = _checksum(letter.topic)
        is_skipped = any(it == name and first <= offset <= last for it, first, last in self.skips)
        is_passed = offset < self.offset and not is_skipped
        return letter.is_copy and (is_passed or offset in self.singles)

    def note_single(self, offset: int) -> None:
        self.singles.append(offset)
        while self.offset in self.singles:
            self.offset += 1

    def include(self, offset: int, metadata: str) -> None:
        """Add what a group has committed. Any other consumer writes other metadata."""
        self.offset = max(self.offset, offset)
        if metadata.startswith(_METADATA_PREFIX):
            with suppress(ValueError, TypeError, OverflowError, RecursionError):
                singles, skips = json.loads(metadata.removeprefix(_METADATA_PREFIX))
                self.singles += [int(each) for each in singles]
                self.skips += [(int(name), int(first), int(last)) for name, first, last in skips]

    @property
    def commit(self) -> tuple[int, str]:
        skips = list(dict.fromkeys(self.skips))[-_SKIPS_MAX:]
        singles = [
            each
            for each in dict.fromkeys(self.singles)
            if each >= self.offset or any(first <= each <= last for _, first, last in skips)
        ]
        text = json.dumps([singles[-_SINGLES_MAX:], skips], separators=(",", ":"))
        return self.offset, _METADATA_PREFIX + text if singles or skips else ""


def progress_in(topic: TopicInfo, of_groups: Iterable[Commits]) -> dict[int, Progress]:
    """What any of the groups has sent, by partition."""
    found = {each.partition: Progress(max(each.start_offset, 0)) for each in topic.partitions}
    for commits in of_groups:
        for (name, number), commit in commits.items():
            if name == topic.name and number in found:
                found[number].include(*commit)
    return found


class Round:
    """Dead letters that are sent together. `take` records, `place` their topics, send `records`,
    and commit what `finish` returns."""

    def __init__(
        self, topic: str, progress: Mapping[int, Progress], ends: Mapping[int, int]
    ) -> None:
        self._topic = topic
        self._progress = progress
        #: The offsets to read, by partition.
        self.spans = {n: range(progress[n].offset, end) for n, end in ends.items()}
        self._reached = {number: span.start for number, span in self.spans.items()}
        self._count = self._size = 0
        #: Whether it has left records for another round.
        self.is_full = False
        self._copies: list[tuple[Record[bytes, bytes], DeadLetter]] = []
        self._bare = 0
        #: Of each topic that exists.
        self._partitions: dict[str, int] = {}

    def take(self, records: Iterable[Record[bytes, bytes]]) -> None:
        """The caller reads `spans` until they end or the round `is_full`."""
        for record in records:
            if self._count >= RECORDS_MAX or self._size >= _BYTES_MAX:
                self.is_full = True
                return
            if (letter := dead_letter_of(record)) and not letter.is_copy:
                self._bare += 1
            elif letter and record.offset not in self._progress[record.partition].singles:
                self._copies.append((record, letter))
            parts = (record.key, record.value, *(value for _, value in record.headers))
            self._count += 1
            self._size += sum(len(each or b"") for each in parts)
            self._reached[record.partition] = record.offset + 1

    @property
    def reached(self) -> dict[int, int]:
        """Where the round ends in each partition."""
        return self._reached if self.is_full else {n: span.stop for n, span in self.spans.items()}

    @property
    def origins(self) -> list[str]:
        return sorted({letter.topic for _, letter in self._copies})

    def place(self, name: str, origin: TopicInfo) -> None:
        """One of `origins` exists. The others are skipped, because a producer would create them."""
        self._partitions[name] = len(origin.partitions)

    def records(self) -> Iterator[tuple[str, ProducerRecord[bytes, bytes]]]:
        for record, letter in self._copies:
            if letter.topic in self._partitions:
                yield letter.topic, sent_back(record, letter, self._partitions[letter.topic])

    def tally(self) -> Tally:
        tally = Tally(bare=self._bare)
        for _, letter in self._copies:
            (tally.sent if letter.topic in self._partitions else tally.homeless)[letter.topic] += 1
        return tally

    def commits(self) -> Commits:
        """The progress in the partitions that the round reads."""
        read = (number for number, span in self.spans.items() if span)
        return {TopicPartition(self._topic, n): self._progress[n].commit for n in read}

    def finish(self) -> Commits:
        """Its records are stored."""
        skipped: dict[tuple[int, str], list[int]] = {}
        for record, letter in self._copies:
            if letter.topic not in self._partitions:
                skipped.setdefault((record.partition, letter.topic), []).append(record.offset)
        for (number, name), offsets in skipped.items():
            self._progress[number].skips.append((_checksum(name), offsets[0], offsets[-1]))
        for number, offset in self.reached.items():
            self._progress[number].offset = max(self._progress[number].offset, offset)
        return self.commits()


@dataclass(slots=True)
class Tally:
    """Numbers of dead letters: by their topics, which exist or not, and those without a copy."""

    sent: Counter[str] = field(default_factory=Counter)
    homeless: Counter[str] = field(default_factory=Counter)
    bare: int = 0

    def add(self, other: Tally) -> None:
        self.sent += other.sent
        self.homeless += other.homeless
        self.bare += other.bare

    @property
    def sending(self) -> str:
        return f"{counted(self.sent.total(), 'dead letter')} back to {named(self.sent)}"

    @property
    def skipping(self) -> str:
        """Empty if none are skipped."""
        bare = f"{counted(self.bare, 'dead letter')} without a copy"
        lack = "does not exist" if len(self.homeless) == 1 else "do not exist"
        count = counted(self.homeless.total(), "dead letter")
        homeless = f"{count} of {named(self.homeless)}, which {lack}"
        return " and ".join([bare] * bool(self.bare) + [homeless] * bool(self.homeless))

    @property
    def outcome(self) -> str:
        """In sentences; empty if there were no letters."""
        sent = f"Sent {self.sending}. " if self.sent else ""
        why = f" As for a missing copy, {WHY_BARE}." if self.bare else ""
        return (f"{sent}Skipped {self.skipping}.{why}" if self.skipping else sent).rstrip()


def sent_back(
    record: Record[bytes, bytes], letter: DeadLetter, partitions: int
) -> ProducerRecord[bytes, bytes]:
    return ProducerRecord(record.value, record.key, *way_back(letter, record.headers, partitions))


def named(topics: Iterable[str]) -> str:
    names = sorted(topics)
    more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    return printable(", ".join(names[:_NAMES_SHOWN])) + more


def redrive_command(topic: str, groups: Sequence[str]) -> str:
    options = [] if list(groups) == [REDRIVE_GROUP] else [w for it in groups for w in ("-g", it)]
    return command_on(("topic", "redrive"), topic, *options)


def _checksum(name: str) -> int:
    return zlib.crc32(name.encode())
