"""Definitions and their comments, read from the source text without importing it.

The text is the same under every Python, which the output of `inspect` is not. It also has the `#:`
comments of fields and constants.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from itertools import takewhile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent

Function = ast.FunctionDef | ast.AsyncFunctionDef
Assignment = ast.Assign | ast.AnnAssign


@dataclass(frozen=True)
class Definition:
    """A class, a function or an assignment in one of logd's modules."""

    module: str
    name: str
    node: ast.stmt

    def text(self, node: ast.expr | None) -> str:
        """An expression of this module as it is written, on one line."""
        if node is None:
            return ""
        lines = _lines(self.module)[node.lineno - 1 : node.end_lineno]
        lines[-1] = lines[-1][: node.end_col_offset]
        lines[0] = lines[0][node.col_offset :]
        text = " ".join(line.decode().strip() for line in lines)
        return text.replace("[ ", "[").replace(", ]", "]").replace(" ]", "]")

    @property
    def doc(self) -> str:
        """The docstring, or the `#:` comment above an assignment."""
        if isinstance(self.node, ast.ClassDef | Function):
            return ast.get_docstring(self.node) or ""
        above = (line.strip() for line in reversed(_lines(self.module)[: self.node.lineno - 1]))
        comment = list(takewhile(lambda line: line.startswith(b"#:"), above))
        return "\n".join(line[2:].decode().strip() for line in reversed(comment))

    @property
    def base_names(self) -> list[str]:
        bases = self.node.bases if isinstance(self.node, ast.ClassDef) else []
        return [self.text(base).partition("[")[0] for base in bases]

    @property
    def bases(self) -> list[Definition]:
        """Those base classes that are logd's own."""
        return [base for name in self.base_names if (base := find(self.module, name))]

    @property
    def is_exception(self) -> bool:
        return "Exception" in self.base_names or any(base.is_exception for base in self.bases)

    def members(self) -> Iterator[Definition]:
        """What the body of this class defines, and what its `__init__` assigns to `self`."""
        assert isinstance(self.node, ast.ClassDef)
        for name, node in _named(self.node.body):
            yield Definition(self.module, name, node)
            if name == "__init__" and isinstance(node, Function):
                for target, statement in _named(node.body):
                    if target.startswith("self."):
                        yield Definition(self.module, target.removeprefix("self."), statement)


@cache
def find(module: str, name: str) -> Definition | None:
    """What `name` means in `module`, following imports; None unless logd defines it."""
    body = _body(module)
    for defined, node in _named(body):
        if defined == name:
            return Definition(module, name, node)
    # Packages that import a name at its first use also import it under `if TYPE_CHECKING`.
    guarded = [inner for outer in body if isinstance(outer, ast.If) for inner in outer.body]
    for node in body + guarded:
        if isinstance(node, ast.ImportFrom) and node.module and node.module != module:
            for alias in node.names:
                if (alias.asname or alias.name) == name:
                    return find(node.module, alias.name)
    return None


def get(module: str, name: str) -> Definition:
    if found := find(module, name):
        return found
    raise LookupError(f"{module} neither defines {name} nor imports it from logd")


def exported(module: str) -> list[str]:
    """The names in `__all__`."""
    node = get(module, "__all__").node
    assert isinstance(node, ast.Assign)
    return list(ast.literal_eval(node.value))


def defined(module: str) -> list[Definition]:
    """The public definitions of the module itself."""
    named = _named(_body(module))
    return [Definition(module, name, node) for name, node in named if name[0] != "_"]


def _named(body: Iterable[ast.stmt]) -> Iterator[tuple[str, ast.stmt]]:
    for node in body:
        if isinstance(node, ast.ClassDef | Function):
            yield node.name, node
        elif isinstance(node, Assignment):
            for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                for each in target.elts if isinstance(target, ast.Tuple) else [target]:
                    yield ast.unparse(each), node


@cache
def _lines(module: str) -> list[bytes]:
    """Bytes, because `ast` counts columns in them. A module that is not logd's has no lines."""
    path = (ROOT / "client" if module.startswith("logd_") else ROOT).joinpath(*module.split("."))
    for file in (path.with_suffix(".py"), path / "__init__.py"):
        if file.exists():
            return file.read_bytes().splitlines()
    return []


@cache
def _body(module: str) -> list[ast.stmt]:
    return ast.parse(b"\n".join(_lines(module))).body
