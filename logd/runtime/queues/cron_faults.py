"""Says why a cron line is refused. cronsim names only a field, which is often not the cause."""

from __future__ import annotations

import re
from datetime import datetime
from typing import Final, NamedTuple

from cronsim import CronSim, CronSimError

NEVER: Final = "it never fires", "check its days and months"
_FIELDS_RULE: Final = "minute, hour, day, month and weekday as in `0 8 * * *`; seconds may precede"


class _Field(NamedTuple):
    """One of the six fields of a line."""

    name: str
    least: int
    most: int
    #: What it takes besides numbers.
    words: str = ""


_FIELDS: Final = (
    _Field("second", 0, 59),
    _Field("minute", 0, 59),
    _Field("hour", 0, 23),
    _Field("day of the month", 1, 31, ", L for the last day and LW for the last weekday"),
    _Field("month", 1, 12, " and JAN to DEC"),
    _Field("day of the week", 0, 7, " and SUN to SAT, MON#2 for the second and 5L for the last"),
)


def fault_of(line: str) -> tuple[str, str]:
    """The cause for which cronsim refuses the line, and what to do."""
    texts = line.upper().split()
    if texts and texts[0].startswith(("CRON_TZ=", "TZ=")):
        return "it begins with a time zone", "give the zone as tz, in the header logd-tz"
    if len(texts) not in (5, 6):
        extra = ", and none may be a year or a command" if len(texts) > 6 else ""
        return f"it has {len(texts)} fields instead of 5 or 6{extra}", f"write {_FIELDS_RULE}"
    if "?" in line:
        return "it has a ?", "write * instead, and leave out a year"
    for place, text in enumerate(texts, len(_FIELDS) - len(texts)):
        for term in text.split(","):
            if not _is_read(place, term):
                cause, hint = _fault_of_term(place, term)
                if len(texts) == 6:
                    hint += "; of six fields the first is the second, and none is a year"
                return f"bad {_FIELDS[place].name} {term!a}: {cause}", hint
    return NEVER


def _is_read(place: int, term: str) -> bool:
    if not term:
        return False
    line = " ".join(term if at == place else "*" for at in range(len(_FIELDS)))
    try:
        CronSim(line, datetime.fromisoformat("1970-01-01"))
    except (CronSimError, TypeError, AssertionError):
        return False
    return True


def _fault_of_term(place: int, term: str) -> tuple[str, str]:
    name, least, most, words = _FIELDS[place]
    takes = f"the {name} takes {least} to {most}{words}"
    span, slash, step = term.partition("/")
    if slash and _is_read(place, span):
        return f"{step!a} is no step for it", "write a whole number from 1 after * or a range"
    if ends := re.fullmatch(r"(\w{3}|\d+)-(\w{3}|\d+)", span):
        first, last = ends.groups()
        if _is_read(place, first) and _is_read(place, last):
            return "the range runs backwards", f"write two ranges: {first}-{most},{least}-{last}"
    for pattern, cause in (
        (r"", "a comma lacks a value"),
        (r"\d+(-\d+)?", "the number is out of range"),
        (r"H([(/].*)?|R|\d*~\d*", "a hashed or random value is not supported"),
        (r"\d+W", "the nearest weekday (W) is not supported"),
        (r"L-\d+", "a distance from the last day (L-) is not supported"),
        (r"\w+#\d+", "only a day of the week takes #, with 1 to 5"),
    ):
        if re.fullmatch(pattern, span):
            return cause, takes
    return "it is no value of that field", takes
