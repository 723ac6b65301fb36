"""The parts of a definition that a caller needs: members, signatures, fields and their types."""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator
from typing import Final

from tools.reference.markdown import code, prose, table
from tools.reference.source import Assignment, Definition, Function, find

#: The special methods that a caller has to know of.
_SPECIAL: Final = {
    *("__enter__", "__aenter__", "__iter__", "__aiter__"),
    *("__await__", "__call__", "__len__", "__getitem__"),
}
#: The modules whose types a caller may meet, and the types of other modules that one gives.
_CALLERS: Final = (
    "logd_client",
    "logd.console.app",
    *(f"logd.testing.{name}" for name in ("clients", "cluster", "served")),
)
_GIVEN: Final = ("LinkProfile", "DiskLatency")
_WIDTH: Final = 88


def members(cls: Definition, public: Collection[Definition]) -> dict[str, list[Definition]]:
    """The constructor and the public members of a class, each with its overloads.

    Those of private base classes are included. A public base class has a section of its own.
    """
    found: dict[str, list[Definition]] = {}
    for member in cls.members():
        if member.name[0] != "_" or member.name in {"__init__", *_SPECIAL}:
            found.setdefault(member.name, []).append(member)
    for base in cls.bases:
        if base not in public:
            found |= {
                name: each for name, each in members(base, public).items() if name not in found
            }
    return {name: _overloads(each) or each[:1] for name, each in found.items()}


def is_method(member: Definition) -> bool:
    is_property = any(name.endswith("property") for name in _decorators(member))
    return isinstance(member.node, Function) and not is_property


def signature(function: Definition, name: str) -> str:
    """The function as a caller sees it: without `self`, and with the values of named defaults."""
    node = function.node
    assert isinstance(node, Function)
    marks = [each.rpartition(".")[2] for each in _decorators(function)]
    above = "".join(f"@{each}\n" for each in marks if each.endswith(("method", "contextmanager")))
    head = "async " * isinstance(node, ast.AsyncFunctionDef) + name
    tail = "" if function.name == "__init__" else f" -> {function.text(node.returns)}"
    parameters = list(_parameters(function, node.args))
    parameters = parameters[parameters[:1] == ["/"] :]
    line = f"{head}({', '.join(parameters)}){tail}"
    if len(line) <= _WIDTH:
        return above + line
    return f"{above}{head}(\n" + "".join(f"    {each},\n" for each in parameters) + f"){tail}"


def attributes(found: Collection[Definition], title: str) -> str:
    """Fields and properties as a table."""
    rows = []
    for member in found:
        node, kind, default = member.node, "", ""
        if isinstance(node, Function):
            kind = member.text(node.returns)
        elif isinstance(node, ast.AnnAssign):
            kind = member.text(node.annotation)
        # The value that `__init__` assigns, at a deeper indentation, is no default.
        if isinstance(node, Assignment) and node.col_offset == 4:
            default = _default(member, node.value)
        rows.append((code(member.name), code(kind), code(default), prose(member.doc)))
    return table((title, "Type", "Default", "Meaning"), rows)


def mentioned(definition: Definition) -> Iterator[Definition]:
    """logd's types in the annotations of a function or field, or in the value of an alias."""
    node = definition.node
    annotations: list[ast.expr | None] = []
    if isinstance(node, Function):
        arguments = (each for each in ast.walk(node.args) if isinstance(each, ast.arg))
        annotations = [*(each.annotation for each in arguments), node.returns]
    elif isinstance(node, ast.AnnAssign):
        annotations = [node.annotation]
    elif isinstance(node, ast.Assign) and node.col_offset == 0:
        annotations = [node.value]
    for part in (part for each in annotations if each for part in ast.walk(each)):
        found = find(definition.module, part.id) if isinstance(part, ast.Name) else None
        if found and _concerns_callers(found):
            yield found


def _concerns_callers(found: Definition) -> bool:
    """Not a type variable, a private base class, or a part of the node."""
    if isinstance(found.node, ast.ClassDef):
        is_private = found.name.startswith(("_", "Base"))
        is_met = found.module.startswith(_CALLERS) and not is_private
        return is_met or found.is_exception or found.name in _GIVEN
    is_variable = isinstance(getattr(found.node, "value", None), ast.Call)
    return found.module.startswith(_CALLERS) and not is_variable


def _decorators(member: Definition) -> list[str]:
    return [member.text(each) for each in getattr(member.node, "decorator_list", ())]


def _overloads(same_name: list[Definition]) -> list[Definition]:
    """The overloads, followed by the implementation, which has the docstring."""
    return same_name if "overload" in _decorators(same_name[0]) else []


def _default(definition: Definition, value: ast.expr | None) -> str:
    constant = find(definition.module, value.id) if isinstance(value, ast.Name) else None
    if constant and isinstance(constant.node, Assignment):
        return _default(constant, constant.node.value)
    return definition.text(value)


def _parameters(function: Definition, arguments: ast.arguments) -> Iterator[str]:
    def written(argument: ast.arg, default: ast.expr | None = None) -> str:
        text = f"{argument.arg}: {function.text(argument.annotation)}"
        return f"{text} = {_default(function, default)}" if default else text

    positional = arguments.posonlyargs + arguments.args
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    for argument, default in zip(positional, defaults, strict=True):
        if argument.arg not in ("self", "cls"):
            yield written(argument, default)
        if argument in arguments.posonlyargs[-1:]:
            yield "/"
    if arguments.vararg or arguments.kwonlyargs:
        yield "*" + (written(arguments.vararg) if arguments.vararg else "")
    yield from map(written, arguments.kwonlyargs, arguments.kw_defaults)
    if arguments.kwarg:
        yield "**" + written(arguments.kwarg)
