"""Rewrites the cron lines of other schedulers into those that nodes read, where they are clear.

A line that nodes read already stays as it is, because a changed line would replace its schedule.
"""

from __future__ import annotations

import re
from typing import Final

from logd_wire.errors import ConfigError

_HINT: Final = 'write minute, hour, day, month and weekday, as in "0 8 * * *"'
_SHORTHANDS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
_DAYS: Final = "SUNDAY MONDAY TUESDAY WEDNESDAY THURSDAY FRIDAY SATURDAY"
_MONTHS: Final = (
    "JANUARY FEBRUARY MARCH APRIL MAY JUNE JULY AUGUST SEPTEMBER OCTOBER NOVEMBER DECEMBER"
)


def read_cron(text: object) -> tuple[str, str | None]:
    """The line, and the zone that it begins with. The node checks the values of its fields.

    Raises ConfigError.
    """
    fields, zone = text.split() if isinstance(text, str) else [], None
    if fields and (prefix := re.fullmatch(r"(?:CRON_)?TZ=(.*)", fields[0])):
        fields, zone = fields[1:], prefix[1]
    if len(fields) == 1:
        fields = _SHORTHANDS.get(fields[0].lower(), fields[0]).split()
    if fault := _foreign_fault(fields) or _shape_fault(fields):
        raise ConfigError(f"cron is {text!r:.80}: {fault[0]}", hint=fault[1])
    *time, day, month, weekday = ("*" if field == "?" else field for field in fields[:6])
    return " ".join([*time, day, _named(month, _MONTHS), _weekdays(weekday)]), zone


def _foreign_fault(fields: list[str]) -> tuple[str, str] | None:
    """The cause and the remedy, for a text that only another scheduler reads."""
    first = fields[0].lower() if fields else ""
    if first == "@every" or first.startswith("rate("):
        return "that is an interval", "give it as the option every"
    if first == "@reboot":
        return "a schedule does not tick at a start", "use a hook: @app.on_start"
    if first.startswith("@"):
        return "that is no shorthand", f"write one of {', '.join(_SHORTHANDS)} alone"
    if first.startswith("cron(") or (len(fields) == 6 and "?" in (fields[2], fields[4])):
        return (
            "by its ? it is a line of AWS, whose sixth field is the year",
            "leave out the year, and name the weekdays: AWS counts Sunday as 1",
        )
    return None


def _shape_fault(fields: list[str]) -> tuple[str, str] | None:
    if len(fields) > 5 and re.match(r"[/~.$]|[a-z]{2,}$", fields[5]) and not _is_day(fields[5]):
        return "a user or a command follows its five fields", "leave that out; the task is run"
    if len(fields) == 7 and fields[6] != "*":
        return "its seventh field is a year", "leave it out, and give start and end"
    if len(fields) not in (5, 6, 7):
        return f"it has {len(fields)} fields", _HINT
    if any("?" in it and (it != "?" or at not in (0, 2)) for at, it in enumerate(fields[5::-1])):
        return "? stands alone, and only for the day or the weekday", "write * instead"
    is_quartz = len(fields) == 7 or (len(fields) == 6 and "?" in fields)
    if is_quartz and re.search(r"(?<![#/\d])\d", fields[5]):
        return (
            "beside a ? or a year, the number of a weekday is unclear: Quartz counts Sunday as 1, "
            "and Spring Monday",
            "name the days, as in MON-FRI",
        )
    return None


def _is_day(text: str) -> bool:
    return any(text.upper() in (day, day[:3], f"{day[:3]}L") for day in _DAYS.split())


def _weekdays(field: str) -> str:
    short = [day[:3] for day in _DAYS.split()]
    terms = []
    for term in _named(field, _DAYS).split(","):
        if last := re.fullmatch(rf"({'|'.join(short)})L", term.upper()):
            terms.append(f"{short.index(last[1])}L")
        else:
            # Sunday is 7 as well as 0, and a range has to rise.
            terms.append(re.sub(r"(?i)^(?!SUN|0)(\w+)-(SUN|0)(?=/|$)", r"\1-7", term))
    return ",".join(terms)


def _named(field: str, names: str) -> str:
    """Shorten whole names, and spell out a range of names that passes the end, as in NOV-FEB."""
    short = [name[:3] for name in names.split()]
    field = re.sub(rf"(?i)\b({names.replace(' ', '|')})\b", lambda name: name[0][:3], field)
    terms = []
    for term in field.split(","):
        first, _, last = term.upper().partition("-")
        if first in short and last in short and short.index(last) < short.index(first):
            terms += [*short[short.index(first) :], *short[: short.index(last) + 1]]
        else:
            terms.append(term)
    return ",".join(terms)
