"""Conditions that select jobs, such as `error~Timeout`."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from hashlib import sha256

from logd_wire.errors import ConfigError

from logd_client._user_functions import checking
from logd_client.queue_values import JobInfo

Condition = Callable[[JobInfo], bool]
Where = str | Condition | Iterable[str | Condition] | None

_FIELDS = (
    r"(?:error|reason|type|pattern)(?:\.digest)?|name|id|key|header\.[^=~!](?:[^=~!]*[^=~!\s])?"
)
_FORM = rf"(?s)\s*({_FIELDS})\s*([=~])(?![=~])\s*(.*)"
_TYPE = re.compile(r"[\w.]+(?=:|\Z)")
_VARYING = re.compile(r"(?:0x)?[0-9a-fA-F]{8,}(?:-[0-9a-fA-F]{4,})*|[0-9]+(?:\.[0-9]+)*")


def type_of(error: str) -> str:
    """`TimeoutError` of `TimeoutError: no answer`; empty if the error begins with no class."""
    found = _TYPE.match(error)
    return found[0] if found else ""


def pattern_of(error: str) -> str:
    """The error with `*` for each number and hexadecimal id behind its class."""
    kind = type_of(error)
    return kind + _VARYING.sub("*", error[len(kind) :])


def digest_of(text: str) -> str:
    """Stands for a text that a condition cannot spell."""
    return sha256(text.encode(errors="surrogateescape")).hexdigest()[:24]


def condition_of(where: Where) -> Condition:
    """Whether a job meets all conditions of `where`. Raises ConfigError."""
    if where is None:
        where = ()
    several = where if isinstance(where, Iterable) and not isinstance(where, str) else [where]
    conditions = [checking("where", each) if callable(each) else _parse(each) for each in several]
    return lambda job: all(holds(job) for holds in conditions)


def _parse(text: object) -> Condition:
    found = re.fullmatch(_FORM, text) if isinstance(text, str) else None
    if found is None:
        raise ConfigError(
            f"{text!r} is not a condition",
            hint="write FIELD=TEXT (equals) or FIELD~TEXT (contains), as in error~Timeout; "
            "the fields are error, pattern, type, reason, name, id, key and header.NAME",
        )
    field, operator, wanted = found.groups()
    if operator == "=":
        return lambda job: _text(job, field) == wanted
    if not wanted:
        raise ConfigError(f"{text!r} would match every job", hint="put a text after the ~")
    return lambda job: wanted in _text(job, field)


def _text(job: JobInfo, field: str) -> str:
    if field == "key":
        raw = job.record.key if job.record else None
    elif field.startswith("header."):
        raw = job.header(field.removeprefix("header."))
    elif field.endswith(".digest"):
        return digest_of(_text(job, field.removesuffix(".digest")))
    elif field in ("type", "pattern"):
        return (type_of if field == "type" else pattern_of)(job.error)
    else:
        return str(getattr(job, field))
    return (raw or b"").decode(errors="surrogateescape")
