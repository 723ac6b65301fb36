"""The arguments of commands: files, and lists of settings, partitions and replicas."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Mapping
from typing import BinaryIO

from logd.cli.exits import UsageProblem


def file_or_stdin(path: str) -> str | BinaryIO:
    """What `read_text` takes for a FILE. Windows has no /dev/stdin of its own."""
    return sys.stdin.buffer if path in ("-", "/dev/stdin") else path


def parse_assignment(text: str | None) -> list[list[int]] | None:
    """`1:2,2:3` as [[1, 2], [2, 3]]. Raises UsageProblem."""
    if text is None:
        return None
    if not re.fullmatch(r" *[0-9]{1,10} *([:,] *[0-9]{1,10} *)*", text):
        raise UsageProblem(
            f"--replica-assignment {text[:64]!r}: write the node ids of each new partition with "
            "colons, and commas between partitions, as in 1:2,2:3"
        )
    return [[int(node) for node in nodes.split(":")] for nodes in text.split(",")]


def parse_pairs(option: str, items: list[str] | None) -> dict[str, str]:
    """`k=v` items as a mapping. Raises UsageProblem."""
    pairs: dict[str, str] = {}
    for item in items or ():
        key, equals, value = item.partition("=")
        if not key or not equals:
            raise UsageProblem(f"{option} {item!r}: write KEY=VALUE, as in retention.ms=3600000")
        if pairs.setdefault(key, value) != value:
            raise UsageProblem(f"{option} {key!r} is given twice, with different values")
    return pairs


def parse_partitions(text: str | None) -> list[int] | None:
    """Numbers of `0,1,3`, sorted; None: all. Raises UsageProblem."""
    if text is None:
        return None
    parts = [part.strip() for part in text.split(",")]
    if not all(part.isascii() and part.isdigit() for part in parts):
        raise UsageProblem(f"-p: {text!r} is not a list of partition numbers such as 0,1")
    return sorted({int(part) for part in parts})


def parse_topic_settings(say: Callable[[str], None], items: list[str] | None) -> dict[str, str]:
    """The pairs of `-c`. Warns of those that ask for something that logd does not do."""
    from logd.model.ignored_settings import unmet_settings

    settings = parse_pairs("-c", items)
    for _, warning in unmet_settings(settings):
        say(f"logd: {warning}")
    return settings


def warn_of_compression(
    say: Callable[[str], None], given: Mapping[str, str], result: Mapping[str, str]
) -> None:
    """Warn if the codec of `-c` has no effect on the topic, whose settings are `result`."""
    from logd.model.compression import unmet_compression

    if warning := unmet_compression(given, result):
        say(f"logd: {warning}")
