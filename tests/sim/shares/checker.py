"""The rules that a history of a share group has to keep. Times are virtual seconds."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import pairwise

from tests.support.shares import Held


@dataclass(eq=False)
class Hold:
    """One delivery of a record, as its member has seen it."""

    record: Held
    #: Locks end with the leadership that has granted them.
    leadership: object
    asked_s: float
    got_s: float
    #: The member is sure of its lock until then.
    until_s: float


@dataclass
class History:
    """What the members have seen. A place is a partition and an offset."""

    holds: list[Hold] = field(default_factory=list)
    #: The places that a member has sent an accept for, answered or not.
    accepted: set[tuple[int, int]] = field(default_factory=set)
    #: When an accept or a reject of a place was first answered without an error.
    answered_s: dict[tuple[int, int], float] = field(default_factory=dict)


def broken_rules(history, records, letters):
    """`records` and `letters` have the values in the topic and of its dead letters, by place."""
    broken, by_lock = [], {}
    for place, value in records.items():
        if place not in history.accepted and letters.get(place) != value:
            broken.append(f"{place} was skipped: nobody has accepted it, and it has no dead letter")
    for hold in history.holds:
        place = hold.record[:2]
        by_lock.setdefault((place, hold.leadership), []).append(hold)
        if hold.record.value != records.get(place):
            broken.append(f"{place} was delivered with another value")
        if hold.asked_s > history.answered_s.get(place, hold.asked_s):
            broken.append(f"{place} returned at {hold.got_s:.3f}, after its verdict was answered")
    for (place, _), holds in by_lock.items():
        for earlier, later in pairwise(holds):
            if later.got_s < earlier.until_s:
                broken.append(f"{place} was held twice at {later.got_s:.3f}")
    return broken
