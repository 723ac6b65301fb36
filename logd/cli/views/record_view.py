"""How records look on stdout: raw, by a template, or as JSON in kcat's envelope."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Final

from logd_wire import exact_json
from logd_wire.errors import LogdError

from logd.cli.exits import UsageProblem
from logd.reports.records import CREATE_TIME, envelope, timestamp_type

if TYPE_CHECKING:
    from logd.cli.options import Invocation

#: From a batch of records to all of their output.
Render = Callable[[Sequence[Any]], bytes]

#: Control characters other than tabs and line ends, and those that reverse the direction of text.
_STEERING: Final = re.compile(r"(?!\r\n)[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


def _escaped(data: bytes) -> bytes:
    text = data.decode(errors="backslashreplace")
    return _STEERING.sub(lambda found: ascii(found[0])[1:-1], text).encode()


def _escaped_json(data: bytes) -> bytes:
    return _STEERING.sub(lambda found: f"\\u{ord(found[0]):04x}", data.decode()).encode()


def for_stdout(render: Render) -> Render:
    """A pipe gets the exact bytes, and a terminal escapes for all that could steer it."""
    return (lambda records: _escaped(render(records))) if sys.stdout.isatty() else render


def raw(records: Sequence[Any]) -> bytes:
    """Each value unchanged, and a newline."""
    lines = [record.value or b"" for record in records]
    lines.append(b"")
    return b"\n".join(lines)


def by_template(text: str) -> Render:
    """What `-f` makes of a record. Raises UsageProblem."""
    from logd.cli.input.template import compile_output

    try:
        return compile_output(text, _escaped if sys.stdout.isatty() else None)
    except ValueError as error:
        raise UsageProblem(f"-f: {error}") from None


def timestamp_types(invocation: Invocation) -> Callable[[str], str]:
    """Return a function from a topic's name to its `tstype`; it asks the cluster once a topic."""
    from logd.cli.connection.connect import open_admin

    @cache
    def of_topic(name: str) -> str:
        try:
            with open_admin(invocation) as admin:
                return timestamp_type(admin.describe_topic(name).config)
        except LogdError:
            return CREATE_TIME

    return of_topic


def as_json(
    *,
    indent: int | None,
    with_value: bool,
    tstype: Callable[[str], str],
    decoded: Callable[..., dict[str, Any]] | None = None,
) -> Render:
    """One JSON document a record: kcat's keys, and `…_base64` where bytes are not UTF-8.

    `decoded` takes the place of `envelope`. Its numbers keep their digits, which orjson's do not.
    """

    def documents(records: Sequence[Any]) -> bytes:
        lines = []
        for record in records:
            document = (decoded or envelope)(record, with_value=with_value)
            document["tstype"] = tstype(record.topic)
            lines.append(exact_json.dumps(document, indent=indent, ensure_ascii=False) + "\n")
        return "".join(lines).encode("utf-8", "backslashreplace")

    render: Render = documents
    if indent is None and decoded is None:
        from logd.cli.views.json_lines import json_lines

        render = partial(json_lines, tstype=tstype, with_value=with_value)
    return (lambda records: _escaped_json(render(records))) if sys.stdout.isatty() else render
