"""The rule by which the end of a job removes that job, or others that have ended like it."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final, NamedTuple

#: One end removes at most so many other jobs. The next end with a rule goes on.
REMOVED_MAX: Final = 5_000
RULE_SYNTAX: Final = "COUNT[,AGE_MS[,LIMIT]] in decimal digits, where -1 is no bound"
_RULE: Final = re.compile(rb"(?:-1|\d{1,15})(?:,(?:-1|\d{1,15})){0,2}")
#: Longer text cannot be a rule, and must not stay in the cache.
_RULE_BYTES_MAX: Final = 47


class RemovalRule(NamedTuple):
    """Which of the done, or of the failed, jobs stay when one more ends. -1 is no bound."""

    #: 0 removes the job that ends, and no other.
    jobs: int = -1
    age_ms: int = -1
    #: How many jobs one end removes for their age.
    limit: int = -1

    @property
    def removes_others(self) -> bool:
        return self.jobs > 0 or (self.jobs < 0 <= self.age_ms)


KEEP_ALL: Final = RemovalRule()


def parse_rule(text: bytes) -> RemovalRule | None:
    """None if the text is malformed."""
    return _parsed(text) if len(text) <= _RULE_BYTES_MAX else None


@lru_cache(maxsize=256)
def _parsed(text: bytes) -> RemovalRule | None:
    return RemovalRule(*map(int, text.split(b","))) if _RULE.fullmatch(text) else None
