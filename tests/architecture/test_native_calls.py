"""The C files of logd/native call each other in one direction only."""

from __future__ import annotations

import re
from graphlib import CycleError, TopologicalSorter

from tests.architecture.sources import ROOT

_NO_CODE = re.compile(r'/\*.*?\*/|"(?:\\.|[^"\\\n])*"', re.DOTALL)
#: A function's body opens on a line of its own. The groups are what precedes its name, and that.
_DEFINITION = re.compile(r"^(\w[\w *]*?[ *])(\w+)\([^;{]*\)\n\{", re.MULTILINE)
_CALL = re.compile(r"(?<![\w.])(?<!->)(\w+)\(")
_BODY = re.compile(r"^\{$.*?^\}", re.MULTILINE | re.DOTALL)


def calls_between(sources):
    """For each file, the others whose functions it calls. A header counts by its inline ones."""
    code = {name: _NO_CODE.sub("", text) for name, text in sources.items()}
    defined = {name: _DEFINITION.findall(text) for name, text in code.items()}
    homes = {
        function: name
        for name, found in defined.items()
        for before, function in found
        if name.endswith(".h") or not before.startswith("static")
    }
    graph = {}
    for name, text in code.items():
        called = set(_CALL.findall("".join(_BODY.findall(text))))
        called -= {function for _, function in defined[name]}
        graph[name] = {homes[each] for each in called if each in homes}
    return graph


def circle_in(graph):
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as error:
        return error.args[1][::-1]
    return []


def test_no_files_call_each_other_in_a_circle():
    paths = (ROOT / "logd/native").glob("*.[ch]")
    graph = calls_between({path.name: path.read_text() for path in paths})
    assert "tail_append.c" in graph["commit.c"], "the calls are found"
    assert not circle_in(graph), " calls ".join(circle_in(graph))


def test_a_call_closes_a_circle_and_a_type_or_a_member_does_not():
    first = "PyTypeObject a_type;\nint a(void)\n{\n    return b(1);\n}\n"
    second = "static int *helper(void)\n{\n}\nint b(int x)\n{\n    return %s;\n}\n"
    for body, is_circle in [("a()", True), ("is(&a_type)", False), ("it->a() /* a() */", False)]:
        assert bool(circle_in(calls_between({"a.c": first, "b.c": second % body}))) is is_circle
