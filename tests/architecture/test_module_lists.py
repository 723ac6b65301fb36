"""A package's docstring names a few modules to read first, or lists them all.

It names a module in backquotes, where `*` stands for any text, or in the first column of a table.
"""

import ast
import fnmatch
import re
from collections import defaultdict
from pathlib import PurePosixPath

import pytest

from tests.architecture.sources import Violation, product_files, python_files, report

#: A reader takes a longer list, or a table, for complete.
READ_FIRST_MAX = 5
#: Package -> the words in backquotes that look like its modules, and are something else.
OTHER_NAMES = {
    "client/logd_client/_consumer": "read_to_end stop_timeout until_end with",
    "client/logd_client/_core": "_engine",
    "client/logd_client/_core/consumer": "on_error read_to_end run",
    "client/logd_client/_engine": "_core",
    "client/logd_client/_engine/consumer": "consumer_timeout_ms",
    "client/logd_client/_engine/jobs": "on_failed",
    "client/logd_client/_jobs": "job",
    "client/logd_client/_sql": "idempotent",
    "client/logd_client/aio/_consumer": "run stop_timeout",
    "client/logd_wire": "_speed read_committed",
    "logd/console": "create_app",
    "logd/groups": "commit delete_group delete_offsets end_transaction heartbeat next_deadline_ms "
    "replay tick topics_changed",
    "logd/groups/classic": "take_answers",
    "logd/platform": "logd",
    "logd/schemas": "parse problems",
    "logd/tls": "issue ssl tls",
}

_QUOTED = re.compile(r"`(_?[a-z][a-z0-9_]*\*?)`")
_ROW = re.compile(r"^ *(\w+(?:, \w+)*)  +(\S)", re.MULTILINE)


def first_columns(docstring, modules):
    """The names that begin the rows of tables of modules. Other tables have subjects or states."""
    found = set()
    for paragraph in docstring.split("\n\n"):
        rows = _ROW.findall(paragraph)
        names = {name for column, _ in rows for name in column.split(", ")}
        is_by_subject = all(start == "`" for _, start in rows)
        if not is_by_subject and 2 * len(names & modules) >= len(names):
            found |= names
    return found


def mistakes(docstring, modules, other_names=""):
    named = first_columns(docstring, modules)
    has_table = bool(named)
    for word in _QUOTED.findall(docstring):
        named.update(fnmatch.filter(modules, word) or [word])
    if not named & modules:
        return []
    unknown = named.difference(modules, other_names.split())
    found = [f"names {name}, which is no module" for name in unknown]
    if has_table or len(named & modules) > READ_FIRST_MAX:
        found += [f"omits {name}" for name in modules - named]
    return sorted(found)


def test_every_list_of_modules_is_true():
    modules, docstrings = defaultdict(set), {}
    for source in product_files() + python_files("tools", "bench"):
        path = PurePosixPath(source.path)
        if path.stem == "__init__":
            path = path.parent
            docstrings[path] = ast.get_docstring(source.tree) or ""
        if path.stem != "__main__":
            modules[path.parent].add(path.stem)
    found = [
        Violation(f"{package}/__init__.py", 0, what)
        for package, docstring in docstrings.items()
        for what in mistakes(docstring, modules[package], OTHER_NAMES.get(str(package), ""))
    ]
    assert not found, f"{report(found)}\nCorrect the docstring, or add the word to OTHER_NAMES."


@pytest.mark.parametrize(
    ("docstring", "expected"),
    [
        ("Start with `a`, `b`, `c`, `d` and `e`.", []),
        ("Start with `a` and `gone`.", ["names gone, which is no module"]),
        ("`a`, `b`, `c`, `d`, `e`, `f_1`", ["omits f_2"]),
        ("a, b  read\nc     writes, with `f_*`", ["omits d", "omits e"]),
        ("a, b, c, d, e  use `f_*`\ngone  writes", ["names gone, which is no module"]),
        ("a        `a`, `b`, `c`\nwriting  `d`, `e`, `f_*`", []),
    ],
)
def test_a_wrong_list_is_seen(docstring, expected):
    assert mistakes(docstring, {*"abcde", "f_1", "f_2"}) == expected
