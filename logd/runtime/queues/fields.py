"""The headers of one record of a schedule or a flow, with refusals that name the record."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from hashlib import blake2b
from typing import Final, TypeVar

from logd_wire import RecordView, WireRecord
from logd_wire.errors import InvalidRecordError
from logd_wire.limits import HEADER_BYTES_MAX, HEADERS_MAX, KEY_BYTES_MAX

Word = TypeVar("Word", bound=str)

#: What a node adds to the headers of a record that it forwards, at most.
_ADDED_BYTES: Final = 300
_ADDED_HEADERS: Final = 2
#: So many records of flows are checked in one step of the loop.
CHECKED_AT_ONCE: Final = 256


class Fields:
    """The headers of a record, by name; of several, the last. Methods raise InvalidRecordError."""

    def __init__(self, record: RecordView, index: int = 0) -> None:
        self.record, self.index = record, index
        self.values = dict(record.headers)

    def __contains__(self, name: str) -> bool:
        return name in self.values

    def get(self, name: str) -> bytes:
        return self.values.get(name) or b""

    def pause(self) -> tuple[None, ...]:
        """What a `Pausing` yields from at each record of a batch."""
        return () if (self.index + 1) % CHECKED_AT_ONCE else (None,)

    def refusal(self, problem: str, hint: str) -> InvalidRecordError:
        error = InvalidRecordError(f"record {self.index} of the batch {problem}", hint=hint)
        error.faults = ((self.index, str(error)),)
        return error

    def invalid(self, name: str, rule: str) -> InvalidRecordError:
        value = self.get(name)[:80].decode(errors="replace")
        problem = f"has the header {name}={value!a}" if name in self else f"lacks the header {name}"
        return self.refusal(problem, f"{name} takes {rule}")

    def required(self, name: str, bytes_max: int) -> bytes:
        if not 1 <= len(value := self.get(name)) <= bytes_max:
            raise self.invalid(name, f"1 to {bytes_max} bytes")
        return value

    def number(self, name: str, least: int, most: int, default: int | None = None) -> int:
        if default is not None and name not in self:
            return default
        if not least <= (number := digits(self.get(name))) <= most:
            raise self.invalid(name, f"decimal digits from {least} to {most}")
        return number

    def word(self, name: str, words: Iterable[Word]) -> Word:
        """One of the words; without the header, the first."""
        words, values = list(words), self.values
        for word in words:
            if name not in values or values[name] == word.encode():
                return word
        raise self.invalid(name, ", ".join(words))

    def check_room(self, more_bytes: int = 0) -> None:
        """Refuse a record that could not be forwarded with the headers that a node adds."""
        headers, most = self.record.headers, HEADER_BYTES_MAX - _ADDED_BYTES - more_bytes
        size = sum([len(name.encode()) + len(value or b"") for name, value in headers])
        if size > most or len(headers) > HEADERS_MAX - _ADDED_HEADERS:
            raise self.refusal(
                f"has {len(headers)} headers of {size} bytes, and may have "
                f"{HEADERS_MAX - _ADDED_HEADERS} of {most}",
                "give a parent fewer children, or give them shorter ids",
            )
        if len(self.record.key or b"") > KEY_BYTES_MAX:
            raise self.refusal("has too long a key", f"a key has at most {KEY_BYTES_MAX} bytes")

    def copy(self, without: Collection[str], *added: tuple[str, bytes]) -> WireRecord:
        record = self.record
        kept = [header for header in record.headers if header[0] not in without]
        return WireRecord(0, record.timestamp, record.key, record.value, (*kept, *added))


def digits(text: bytes) -> int:
    """The number, or -1."""
    return int(text) if text.isdigit() and len(text) < 20 else -1


def digest(*parts: bytes | None) -> int:
    """A hash of 56 bits. It is stored, so it must not change."""
    state = blake2b(digest_size=7)
    for part in parts:
        state.update(b"-" if part is None else b"%d:" % len(part))
        state.update(part or b"")
    return int.from_bytes(state.digest(), "little")
