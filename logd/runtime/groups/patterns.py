"""Regular expressions from users: RE2, whose time is linear in the text, whatever the pattern."""

from __future__ import annotations

from functools import lru_cache, partial
from typing import Any, Final

import re2
from logd_wire.errors import ErrorCode, InvalidGroupError
from logd_wire.limits import KIB, MIB

from logd.groups.heartbeats import PATTERN_CHARACTERS_MAX

#: Memory of one compiled pattern, its automaton included.
PATTERN_BYTES_MAX: Final = 256 * KIB
#: The same for a long one, in which librdkafka has joined many. Few of these are kept.
_LONG_PATTERN_BYTES_MAX: Final = 16 * MIB
#: Bounds the time of a match at about what a short pattern can take.
_INSTRUCTIONS_MAX: Final = 25_000
#: A long pattern remembers its results, because each change of the topics matches all names again.
_REMEMBERED_NAMES_MAX: Final = 30_000


class TopicPattern:
    """One compiled pattern; implements the groups' `Pattern`."""

    def __init__(self, compiled: Any, remembered: int) -> None:
        self._matches = lru_cache(remembered)(lambda name: compiled.fullmatch(name) is not None)

    def fullmatch(self, name: str) -> bool:
        """Whether the whole name matches."""
        return self._matches(name)


def compile_pattern(text: str) -> TopicPattern:
    """Compile a pattern in RE2's syntax; raises InvalidGroupError (INVALID_PATTERN) in words."""
    return _short(text) if len(text) <= PATTERN_CHARACTERS_MAX else _long(text)


def _compile(bytes_max: int, remembered: int, text: str) -> TopicPattern:
    options = re2.Options()
    options.log_errors = False
    # librdkafka puts each pattern in brackets, and a match would track them all.
    options.never_capture = True
    options.max_mem = bytes_max
    try:
        compiled = re2.compile(text, options=options)
    except re2.error as error:
        reason = error.args[0] if error.args else "it cannot be compiled"
        words = reason.decode(errors="replace") if isinstance(reason, bytes) else str(reason)
        raise _invalid(text, f"is not one of RE2: {words}") from None
    # The library's own cache counts patterns, whatever their size.
    re2.purge()
    if compiled.programsize > _INSTRUCTIONS_MAX:
        raise _invalid(text, "has too many alternatives or repetitions")
    return TopicPattern(compiled, remembered)


_short: Final = lru_cache(maxsize=1_000)(partial(_compile, PATTERN_BYTES_MAX, 0))
_long: Final = lru_cache(maxsize=16)(
    partial(_compile, _LONG_PATTERN_BYTES_MAX, _REMEMBERED_NAMES_MAX)
)


def _invalid(text: str, what: str) -> InvalidGroupError:
    return InvalidGroupError(
        f"the pattern {text[:64]!a} {what}",
        code=ErrorCode.INVALID_PATTERN,
        hint="https://github.com/google/re2/wiki/Syntax; the whole name of a topic has to match",
    )
