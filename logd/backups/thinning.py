"""Decides which backups are kept."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from logd.backups.losses import LossKind, Mark

MINUTE_MS: Final = 60_000
HOUR_MS: Final = 60 * MINUTE_MS
DAY_MS: Final = 24 * HOUR_MS

#: Thinning keeps this many of the newest backups, and the last backup of this many minutes, hours
#: and, by default, days.
NEWEST: Final = 60
MINUTES: Final = 60
HOURS: Final = 24
DAYS: Final = 14


class Keep(NamedTuple):
    """The rules for keeping backups. A backup stays if either keeps it, or if neither is set."""

    newest: int | None = None
    days: int | None = None


def kept(numbers: Sequence[int], began_ms: Mapping[int, int], keep: Keep) -> set[int]:
    """Return which of the ascending `numbers` stay. One without a time stands for no period.

    Only periods that have a backup count, so neither a long outage nor a wrong clock expires all.
    """
    if keep.days is None:
        return set(numbers[-keep.newest :] if keep.newest else numbers)
    staying = set(numbers[-max(keep.newest or 0, NEWEST) :])
    for period_ms, count in ((MINUTE_MS, MINUTES), (HOUR_MS, HOURS), (DAY_MS, keep.days)):
        last = {began_ms[each] // period_ms: each for each in numbers if each in began_ms}
        # The period under way comes on top of the finished ones.
        staying.update(sorted(last.values())[-count - 1 :])
    return staying


def kept_for_losses(
    marks: Sequence[Mark], began_ms: Mapping[int, int], keep: Keep, *, is_partial: bool
) -> set[int]:
    """Return which marked backups stay on top of `kept`. `is_partial` describes the newest backup.

    A mark lasts as long as the daily backup of the day on which its loss was noticed. A count of
    backups is a retention that thins nothing out, so with that alone only accidents are exempt.
    """
    outages = [mark.number for mark in marks if mark.kind is LossKind.UNAVAILABLE]
    last_complete = {max(outages)} if outages and is_partial else set()
    if keep.days is None:
        since_ms = began_ms[max(began_ms)] - DAYS * DAY_MS
        lasting = (mark for mark in marks if mark.kind.is_accident and mark.noticed_ms >= since_ms)
    else:
        newest_first = (began_ms[each] // DAY_MS for each in sorted(began_ms, reverse=True))
        days = set(list(dict.fromkeys(newest_first))[: keep.days + 1])
        lasting = (mark for mark in marks if mark.noticed_ms // DAY_MS in days)
    return last_complete | {mark.number for mark in lasting}
