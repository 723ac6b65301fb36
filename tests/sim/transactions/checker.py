"""The anomalies of transactions. Each value is written once, and the final log is the truth.

| Anomaly | Meaning |
| --- | --- |
| written-twice, out-of-order | in the log of one partition |
| no-marker | a transaction's data is never ended |
| joined | one marker ends the records of two transactions |
| both-markers | some records of a transaction are committed, and others aborted |
| torn | a committed transaction lacks records |
| lost-commit, untrue-answer | an answer about an outcome differs from the log |
| aborted-read, early-read | a reader has what is aborted, or what nobody had asked to commit yet |
| cycle | a transaction could read what follows its own record. Longer cycles have an early read |
| missed-read | a reader has not got exactly the committed records |
| counted-twice, counted-never | the group's output against its input |
| wrong-offset | a stable offset is not that of the last committed transaction |
| wrong-stable-end | it differs from the one that the log gives for that high watermark |

The simulation adds stable-end-back, stable-end-hangs and end-refused. It reports marker-lost where
a leader has to end a transaction itself, though no fault has taken a marker away.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from logd_wire import decode_batch, iter_headers
from logd_wire.control import is_marker, read_marker

from tests.sim.transactions.world import (
    COPIES,
    KEYED,
    LIST,
    SINGLE,
    TRIMMED,
    Attempt,
    Notes,
    Place,
    Read,
)

NEVER = 1 << 62


@dataclass(slots=True)
class Stored:
    """A record in the final log, and the marker that ends it."""

    offset: int
    value: bytes
    marker: int = NEVER
    committed: bool = False


def parse(data: bytes) -> list[Stored]:
    """The records of a whole partition. A marker ends all that its producer has open."""
    found, unmarked = [], defaultdict(list)
    for position, header in iter_headers(data):
        if is_marker(header):
            commit = read_marker(data, position, header).commit
            for each in unmarked.pop(header.producer_id, ()):
                each.marker, each.committed = header.base_offset, commit
        else:
            records = [Stored(each.offset, each.value) for each in decode_batch(data, position)]
            found += records
            unmarked[header.producer_id] += records
    return found


def _name(value: bytes) -> str:
    return value.partition(b"/")[0].decode()


def _short(values: Iterable[bytes]) -> list[str]:
    return sorted(each.rstrip(b".").decode() for each in values)[:6]


class Checker:
    """`logs` has the partitions of `LIST` and `COPIES`."""

    def __init__(self, notes: Notes, logs: Mapping[Place, list[Stored]]) -> None:
        self._notes, self._logs = notes, logs
        self._lists = {place: log for place, log in logs.items() if place[0] == LIST}
        self._stored = {each.value: each for log in self._lists.values() for each in log}
        self.inputs = {value for value, each in self._stored.items() if each.committed}
        names = set(map(_name, self.inputs))
        self.committed = {name: it for name, it in notes.attempts.items() if name in names}

    def of_logs(self) -> Iterator[str]:
        for place, log in self._logs.items():
            if unmarked := [each.value for each in log if each.marker == NEVER]:
                yield f"no-marker: {_short(unmarked)} in {place}"
        for place, log in self._lists.items():
            if twice := [it for it, n in Counter(each.value for each in log).items() if n > 1]:
                yield f"written-twice: {_short(twice)} in {place}"
            ended = defaultdict(list)
            for each in log:
                ended[each.marker].append(each.value)
            for marker, values in ended.items():
                if marker != NEVER and len(set(map(_name, values))) > 1:
                    yield f"joined: {_short(values)} by the marker at {marker} of {place}"
                elif marker != NEVER and values != sorted(values):
                    yield f"out-of-order: {_short(values)} in {place}"

    def of_stable_ends(self) -> Iterator[str]:
        for place, high_watermark, stable_end in self._notes.stable_ends:
            held = (each.offset for each in self._logs[place] if each.marker >= high_watermark)
            if stable_end != (true := min(high_watermark, next(held, NEVER))):
                yield f"wrong-stable-end: {place} at {high_watermark}: {stable_end}, not {true}"

    def of_outcomes(self) -> Iterator[str]:
        for name, attempt in self._notes.attempts.items():
            if name not in self.committed:
                if True in attempt.told:
                    yield f"lost-commit: {name}"
                continue
            if False in attempt.told or attempt.asked_s is None:
                yield f"untrue-answer: {name} is committed"
            for place, _, value in attempt.writes:
                if place[0] == LIST and value not in self.inputs:
                    kind = "both-markers" if value in self._stored else "torn"
                    yield f"{kind}: {_short([value])} in {place}"

    def _last_committed(self, transactional_id: str, before_s: float) -> list[Attempt]:
        own = (it for it in self.committed.values() if it.transactional_id == transactional_id)
        return [each for each in own if each.began_s < before_s]

    def of_restarts(self) -> Iterator[str]:
        """What new producers were told of the last transaction, and groups of their offsets."""
        by_identity = {it.identity: it for it in self._notes.attempts.values() if it.identity}
        for asked_s, name, identity, committed in self._notes.lasts:
            last = by_identity.get(identity)
            if committed != (last is not None and last.name in self.committed):
                yield f"untrue-answer: the last of {name}, {identity}, committed: {committed}"
            for each in self._last_committed(name, asked_s)[-1:]:
                if last is None or last.began_s < each.began_s:
                    yield f"untrue-answer: the last of {name} is {identity}, not {each.name}"
        for asked_s, name, offset in self._notes.fetched:
            own = [it for it in self._last_committed(name, NEVER) if it.group_offset is not None]
            # A twin may have a transaction under way, and send its offset after the fetch.
            settled = [it.group_offset for it in own if it.told_s <= asked_s]
            allowed = [None, *(it.group_offset for it in own)]
            if offset not in allowed[allowed.index(settled[-1]) if settled else 0 :]:
                yield f"wrong-offset: {offset} for {name} at {asked_s:.3f} s, of {allowed}"

    def of_reads(self, reads: Iterable[Read]) -> Iterator[str]:
        first_s: dict[Place, dict[int, float]] = defaultdict(dict)
        for at_s, place, offset, value in reads:
            attempt = self.committed.get(_name(value))
            first_s[place].setdefault(offset, at_s)
            if attempt is None:
                yield f"aborted-read: {_short([value])} at {offset} of {place}"
            elif attempt.asked_s is None or at_s < attempt.asked_s:
                yield f"early-read: {_short([value])} at {offset} of {place}"
        for place, log in self._lists.items():
            earliest_s = float("inf")
            for each in reversed(log):
                asked_s = self._notes.attempts[_name(each.value)].asked_s
                if each.committed and asked_s is not None and earliest_s < asked_s:
                    yield f"cycle: what follows {_short([each.value])} was read before its commit"
                earliest_s = min(earliest_s, first_s[place].get(each.offset, earliest_s))

    def of_reader(self, starts: Mapping[Place, int], reads: list[Read]) -> Iterator[str]:
        """Of one that has read to the end."""
        yield from self.of_reads(reads)
        writes = [(it, write) for it in self.committed.values() for write in it.writes]
        for place, start in starts.items():
            got = [each.value for each in reads if each.place == place]
            if place in self._logs:
                due = [it.value for it in self._logs[place] if it.committed and it.offset >= start]
                wrong = set(due) ^ set(got) or (got if got != due else ())
            elif place[0] == KEYED:
                newest = {write.key: write.value for _, write in writes if write.place == place}
                wrong = set(newest.values()) - set(got)
            else:
                assert place[0] in (TRIMMED, SINGLE)
                own = ((it, write.value) for it, write in writes if write.place == place)
                wrong = {value for it, value in own if it.offsets.get(value, -1) >= start} - {*got}
            if wrong:
                yield f"missed-read: {_short(wrong)} in {place} from {start} on"

    def copies(self) -> Counter[bytes]:
        return Counter(each.value for each in self._logs[COPIES, 0] if each.committed)

    def of_copies(self) -> Iterator[str]:
        copies = self.copies()
        if twice := [value for value, count in copies.items() if count > 1]:
            yield f"counted-twice: {_short(twice)}"
        if never := self.inputs - copies.keys():
            yield f"counted-never: {_short(never)}"
        if aborted := copies.keys() - self.inputs:
            yield f"aborted-read: {_short(aborted)} is copied"
