"""Splits `.proto` text into a tree of statements that can be edited. protoc judges the grammar."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Final

_TOKEN: Final = re.compile(
    r"""//[^\n]* | /\*.*?\*/
    | ( "(?:[^"\\\n]|\\[^\n])*+" | '(?:[^'\\\n]|\\[^\n])*+'
      | \.?\d(?:[eE][+-]|[\w.])* | [\w.]+ | \S )""",
    re.DOTALL | re.VERBOSE,
)
_STEPS: Final = {"[": 1, "{": 1, "]": -1, "}": -1}
_DEPTH_MAX: Final = 64


class Token(str):
    """A word that knows where it stood in the text."""

    offset: int


class UnbalancedError(Exception):
    """A statement or a block has no end, or blocks are nested too deeply."""


@dataclass(eq=False)
class Statement:
    """A statement: `words [brackets] { body }`. The words of every option begin with `option`."""

    words: list[str]
    brackets: list[Statement] = field(default_factory=list)
    body: list[Statement] = field(default_factory=list)
    is_block: bool = False

    def blocks(self, keyword: str) -> list[Statement]:
        return [each for each in self.body if each.is_block and each.words[0] == keyword]

    def plain(self, keyword: str) -> list[Statement]:
        return [each for each in self.body if not each.is_block and each.words[0] == keyword]

    def numbered(self) -> list[Statement]:
        """Its fields or enum values, whose words end with `name = number`."""
        return [each for each in self.body if each.words[0] != "option" and "=" in each.words[1:-1]]

    def fields(self) -> list[Statement]:
        """Its fields and those of its oneofs, whose words end with `type name = number`."""
        found = (each for part in (self, *self.blocks("oneof")) for each in part.numbered())
        return [each for each in found if len(each.words) > 3 and each.words[-2] == "="]

    @property
    def declared(self) -> str:
        """The name of the message, group or enum that it declares, or nothing."""
        match self.words:
            case ["message" | "enum", name] | [*_, "group", name, "=", _] if self.is_block:
                return name
        return ""

    def walk(self, scope: str) -> Iterator[tuple[Statement, str]]:
        """Itself and all statements in it, each with the full name of the innermost type."""
        scope += f".{self.declared}" if self.declared else ""
        yield self, scope
        for each in (*self.brackets, *self.body):
            yield from each.walk(scope)

    def spelled(self) -> Iterator[tuple[str, Statement]]:
        """Its tokens, each with the statement that it belongs to."""
        yield from ((word, self) for word in self.words)
        for index, option in enumerate(self.brackets):
            yield "," if index else "[", self
            yield from ((word, option) for word in option.words[1:])
        if self.brackets:
            yield "]", self
        yield "{" if self.is_block else ";", self
        if self.is_block:
            for each in self.body:
                yield from each.spelled()
            yield "}", self


def read(text: str) -> Statement:
    """The file as one block."""
    tokens = _tokens(text)
    opened = [Statement(["file"], is_block=True)]
    current = Statement([])
    for token in tokens:
        if token in ("[", "{") and current.words[:1] == ["option"]:
            current.words += [token, *_through_closing(tokens)]
        elif token == "[" and not current.brackets:
            options = split(_through_closing(tokens)[:-1])
            current.brackets = [Statement(["option", *each]) for each in options]
        elif token in (";", "{") and current.words and len(opened) < _DEPTH_MAX:
            opened[-1].body.append(current)
            if token == "{":
                current.is_block = True
                opened.append(current)
            current = Statement([])
        elif token == "}" and not current.words and len(opened) > 1:
            opened.pop()
        elif token in _STEPS or current.brackets:
            raise UnbalancedError
        elif token != ";":
            current.words.append(token)
    if current.words or current.brackets or len(opened) > 1:
        raise UnbalancedError
    return opened[0]


def split(words: Iterable[str]) -> list[list[str]]:
    """The items between the outermost commas."""
    items: list[list[str]] = [[]]
    depth = 0
    for word in words:
        depth += _STEPS.get(word, 0)
        if word == "," and not depth:
            items.append([])
        else:
            items[-1].append(word)
    return [item for item in items if item]


def _tokens(text: str) -> Iterator[str]:
    for found in _TOKEN.finditer(text):
        if found[1]:
            token = Token(found[1])
            token.offset = found.start()
            yield token


def _through_closing(tokens: Iterator[str]) -> list[str]:
    words, depth = [], 1
    for token in tokens:
        words.append(token)
        depth += _STEPS.get(token, 0)
        if not depth:
            return words
    raise UnbalancedError
