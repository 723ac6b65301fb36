"""Checks on size and form: functions, files, lines, names, imports, complexity."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath

from tests.architecture.exceptions import Allowed
from tests.architecture.sources import Source, Violation

FUNCTION_LINES_MAX = 70
FILE_LINES_MAX = 700
LINE_COLUMNS_MAX = 100
CASE_STATEMENTS_MAX = 2

BANNED_NAMES = {"utils", "util", "helpers", "helper", "common", "misc"}

_TO_A_TOOL = re.compile(r"\s*#\s*(?:noqa|type:|pyright:).*$")

#: An import that does not begin in the first column.
_NESTED_IMPORT = re.compile(r"(?:^[ \t]+|[:;][ \t]*)(?:import|from)\b", re.MULTILINE)
_IMPORT_BY_STRING = re.compile(r'(import_module|__import__|deferred\.module)\(\s*"(logd[\w.]*)"')

Function = ast.FunctionDef | ast.AsyncFunctionDef


def statements(tree: ast.AST) -> Iterator[ast.AST]:
    """The statements and clauses in `tree`, at any depth. Expressions contain none."""
    waiting = [tree]
    while waiting:
        node = waiting.pop()
        yield node
        for block in ("body", "orelse", "finalbody", "handlers", "cases"):
            waiting += getattr(node, block, ())


def functions(tree: ast.AST) -> Iterator[Function]:
    for node in statements(tree):
        if isinstance(node, Function):
            yield node


def long_functions(source: Source) -> dict[str, int]:
    """Return `path:function` -> lines of code in its body, of those over the limit."""
    found = {}
    for node in functions(source.tree):
        body = range(node.body[0].lineno, _span(node).stop)
        if count := _code_over(FUNCTION_LINES_MAX, source, node, body):
            found[f"{source.path}:{node.name}"] = count
    return found


def long_file(source: Source) -> dict[str, int]:
    """Return path -> lines of code, when over the limit."""
    if len(source.lines) <= FILE_LINES_MAX:
        return {}
    count = _code_over(FILE_LINES_MAX, source, source.tree, range(1, len(source.lines) + 1))
    return {source.path: count} if count else {}


def _code_over(limit: int, source: Source, tree: ast.AST, lines: range) -> int:
    """How many of the `lines` of `tree` are no comment or docstring; 0 if within the limit."""
    if len(lines) <= limit:
        return 0
    code = {at for at in lines if not _is_comment(source, at)}
    for node in statements(tree):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            code.difference_update(_span(node))
    return len(code) if len(code) > limit else 0


def _span(node: ast.stmt) -> range:
    return range(node.lineno, (node.end_lineno or node.lineno) + 1)


def _is_comment(source: Source, line: int) -> bool:
    return source.lines[line - 1].lstrip().startswith("#")


def ratchet(measured: Mapping[str, int], allowed: Mapping[str, Allowed]) -> list[Violation]:
    """Compare what is over a limit with the list of exceptions, which may only shrink."""
    found = [
        Violation(name, 0, f"{value}: over the limit, and not on the list of exceptions")
        for name, value in measured.items()
        if name not in allowed
    ]
    for name, exception in allowed.items():
        value = measured.get(name)
        if value is None:
            found.append(Violation(name, 0, "within the limit by now: take it off the list"))
        elif value > exception.most:
            found.append(Violation(name, 0, f"{value}: grew beyond the {exception.most} allowed"))
        elif value < exception.most:
            found.append(Violation(name, 0, f"shrank: lower its exception to {value}"))
        if not exception.reason:
            found.append(Violation(name, 0, "an exception needs a reason"))
    return found


def long_lines(source: Source) -> Iterator[Violation]:
    """Lines over the limit; a word to a tool at the end of a line is not counted."""
    for number, line in enumerate(source.lines, 1):
        length = len(_TO_A_TOOL.sub("", line))
        if length > LINE_COLUMNS_MAX:
            yield Violation(source.path, number, f"{length} columns")


def banned_name(path: str) -> Iterator[Violation]:
    """Names that say nothing about what is inside: put a function next to its noun."""
    pure = PurePosixPath(path)
    for part in (*pure.parts[:-1], pure.stem):
        if part.strip("_") in BANNED_NAMES:
            yield Violation(path, 0, f"no module is called {part!r}: name it after its noun")


def late_imports(source: Source, optional: frozenset[str]) -> Iterator[Violation]:
    """Imports inside functions without a comment above; `optional` distributions need none."""
    if not _NESTED_IMPORT.search(source.text):
        return
    inside = {node for function in functions(source.tree) for node in statements(function)}
    imports = [node for node in inside if isinstance(node, ast.Import | ast.ImportFrom)]
    import_lines = {line for node in imports for line in _span(node)}
    for node in imports:
        # One comment explains a whole block of imports.
        above = node.lineno - 1
        while above and (above in import_lines or not source.lines[above - 1].strip()):
            above -= 1
        if above and _is_comment(source, above):
            continue
        for name in _imported_roots(node):
            if name not in optional:
                what = f"imports {name} inside a function: move it up, or say why in a comment"
                yield Violation(source.path, node.lineno, what)


def _imported_roots(node: ast.Import | ast.ImportFrom) -> list[str]:
    if isinstance(node, ast.Import):
        return [alias.name.partition(".")[0] for alias in node.names]
    return [(node.module or "").partition(".")[0] if node.level == 0 else "a sibling"]


def hidden_imports(source: Source) -> Iterator[Violation]:
    """Imports of our modules by a fixed string, which mypy and the layer check cannot follow.

    A `deferred.module` is followed through its ordinary import under `TYPE_CHECKING`.
    """
    for call in _IMPORT_BY_STRING.finditer(source.text):
        function, name = call.groups()
        if function != "deferred.module" or name not in _imported_names(source):
            line = source.text.count("\n", 0, call.start()) + 1
            yield Violation(source.path, line, f"imports {name} by string: write an import")


def _imported_names(source: Source) -> Iterator[str]:
    for node in statements(source.tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            yield from (prefix + alias.name for alias in node.names)


def undeserved_complexity(source: Source) -> Iterator[Violation]:
    """Only a `match` that dispatches may be excused from the limit on complexity."""
    if not source.mentions("C901"):
        return
    excused = {
        number
        for number, line in enumerate(source.lines, 1)
        if re.search(r"#\s*noqa:[^#]*\bC901\b", line)
    }
    for function in functions(source.tree):
        header = range(function.lineno, function.body[0].lineno)
        if excused.intersection(header) and not _only_dispatches(function):
            what = f"{function.name} is too complex, and is not a match that only dispatches"
            yield Violation(source.path, function.lineno, what)


def _only_dispatches(function: Function) -> bool:
    body = list(function.body)
    if isinstance(body[0], ast.Expr) and isinstance(body[0].value, ast.Constant):
        body = body[1:]
    matches = [node for node in body if isinstance(node, ast.Match)]
    return len(matches) == 1 and all(
        len(case.body) <= CASE_STATEMENTS_MAX
        and not any(isinstance(node, ast.For | ast.While | ast.Match) for node in _inside(case))
        for case in matches[0].cases
    )


def _inside(case: ast.match_case) -> Iterator[ast.AST]:
    for statement in case.body:
        yield from ast.walk(statement)
