"""Compiles text that Confluent's libraries print or accept, and that protoc refuses.

The text is rewritten into one with the same encoding, field names and message indexes.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from itertools import takewhile
from typing import Final, NamedTuple

from google.protobuf.descriptor_pb2 import FileDescriptorProto

from logd.model.schemas import Imports
from logd.schemas.protobuf.compiler import PROBLEMS_SHOWN, Problem, importable, refusal, try_compile
from logd.schemas.protobuf.names import SCALARS, qualify
from logd.schemas.protobuf.printer import json_name
from logd.schemas.protobuf.statements import Statement, Token, UnbalancedError, read, split

#: Ends the name of a message that is added only to hold an enum.
ENUM_SCOPE: Final = "__Scope"
_MAP_KEYS: Final = SCALARS - {"float", "double", "bytes"}
_UNKNOWN_OPTION: Final = re.compile(r'Option ".*" (unknown|is resolved to)')


class Compiled(NamedTuple):
    """A descriptor, and the statements of the text that it cannot hold."""

    file: FileDescriptorProto
    left_out: list[str]


def compile_dialect(text: str, imports: Imports) -> Compiled:
    """Text that protoc takes is not rewritten, so that stored fingerprints stay valid."""
    file, problems = try_compile(text, imports)
    if file is not None:
        return Compiled(file, [])
    try:
        tree = read(text)
    except UnbalancedError:
        # protoc would stop at `map_entry`, before the mistake. Another name keeps the columns.
        raise refusal(try_compile(text.replace("map_entry", "map_Entry"), imports)[1]) from None
    _rewrite(tree, imports)
    left_out: list[str] = []
    while True:
        # With one token on each line, the line of a problem identifies its token.
        tokens = [token for each in tree.body for token in each.spelled()]
        file, problems = try_compile("\n".join(word for word, _ in tokens), imports)
        if file is not None:
            return Compiled(file, left_out)
        blamed = [(each, *tokens[each.line - 1]) for each in problems]
        spare = {owner for each, _, owner in blamed if each.line and _is_spare(owner, each.message)}
        if not spare:
            raise refusal([_located(text, *each) for each in blamed[:PROBLEMS_SHOWN]])
        left_out += _remove(tree, spare)


def _rewrite(tree: Statement, imports: Imports) -> None:
    package = "".join(f".{''.join(each.words[1:])}" for each in tree.plain("package"))
    is_proto3 = any(each.words[-1][1:-1] == "proto3" for each in tree.plain("syntax"))
    qualify(tree, package, importable(imports))
    statements = list(tree.walk(package))
    uses = Counter(word for each, _ in statements for word in each.words)
    moved: dict[str, str] = {}
    for statement, scope in statements:
        statement.body = [one for each in statement.body for one in _single_values(each)]
        statement.brackets = [one for each in statement.brackets for one in _single_values(each)]
        _quote_default(statement)
        _fold_maps(statement, scope, uses)
        _rename_oneofs(statement)
        if is_proto3 and statement.declared:
            _separate_json_names(statement)
        for enum in statement.blocks("enum"):
            _complete_enum(enum, is_proto3=is_proto3)
        moved.update(_wrap_enums(statement, scope))
    for statement, _ in statements:
        statement.words = [moved.get(word, word) for word in statement.words]


def _option(name: str, value: str = "true") -> Statement:
    return Statement(["option", name, "=", value])


def _has_option(statement: Statement, name: str) -> bool:
    return any(e.words[:2] == ["option", name] for e in (*statement.brackets, *statement.body))


def _single_values(statement: Statement) -> list[Statement]:
    """`option a = [1, 2]` sets a repeated option twice."""
    words = statement.words
    if words[0] == "option" and "=" in words and words[-1] == "]":
        start = words.index("=") + 1
        if words[start] == "[":
            return [Statement(words[:start] + each) for each in split(words[start + 1 : -1])]
    return [statement]


def _quote_default(field: Statement) -> None:
    """Java prints the default of `bytes` without quotes."""
    if field.words[-4:-3] == ["bytes"]:
        for option in field.brackets:
            value = " ".join(option.words[3:])
            if option.words[1:3] == ["default", "="] and re.fullmatch(r"[\w.]*", value):
                option.words[3:] = [f'"{value}"']


def _fold_maps(message: Statement, scope: str, uses: Counter[str]) -> None:
    """Turns each list of entry messages into a `map`. Other messages keep their indexes."""
    nested = {f"{scope}.{each.declared}": each for each in message.blocks("message")}
    entries: dict[Statement, Statement] = {}
    for field in message.numbered():
        label, kind = field.words[:2]
        if (
            label == "repeated"
            and kind in nested
            and uses[kind] == 1
            and (spelled := _map_type(nested[kind]))
        ):
            field.words[:2] = spelled
            entries[field] = nested[kind]
    if not entries:
        return
    messages, folded = message.blocks("message"), set(entries.values())
    waiting = iter(messages)
    body: list[Statement] = []
    for each in message.body:
        if each in entries:
            # protoc declares an entry where its field stands.
            body += takewhile(lambda it: it not in folded, waiting)
        if each not in messages:
            body.append(each)
    message.body = [*body, *waiting]


def _map_type(entry: Statement) -> list[str]:
    """The words `map<K, V>` of a regular entry message, or none."""
    parts = ([word for word in each.words if word != "optional"] for each in entry.body)
    match sorted(parts, key=lambda words: words[-1:]):
        case [
            [key, "key", "=", "1"],
            [value, "value", "=", "2"],
            ["option", "map_entry", "=", "true"],
        ]:
            options = {option.words[1] for each in entry.body for option in each.brackets}
            is_regular = key in _MAP_KEYS and options <= {"json_name"}
            return ["map", "<", key, ",", value, ">"] if is_regular else []
        case _:
            return []


def _rename_oneofs(message: Statement) -> None:
    """Java lets a oneof have the name of a field. No value shows the oneof's name."""
    names = {each.words[-3] for each in message.fields()}
    for oneof in message.blocks("oneof"):
        while oneof.words[-1] in names:
            oneof.words[-1] += "_"


def _separate_json_names(message: Statement) -> None:
    """Columns such as `line_1` and `line1` have one name in JSON, so each gets its own there."""
    counts = Counter(json_name(each.words[-3]) for each in message.fields())
    clashing = [each for each in message.fields() if counts[json_name(each.words[-3])] > 1]
    for field in clashing:
        if not _has_option(field, "json_name"):
            field.brackets.append(_option("json_name", f'"{field.words[-3]}"'))
    if clashing and not _has_option(message, name := "deprecated_legacy_json_field_conflicts"):
        message.body.append(_option(name))


def _complete_enum(enum: Statement, *, is_proto3: bool) -> None:
    """Allows its aliases, and gives it the first value that proto3 demands."""
    values = enum.numbered()
    numbers = ["".join(each.words[2:]) for each in values]
    if len(set(numbers)) < len(numbers) and not _has_option(enum, "allow_alias"):
        enum.body.append(_option("allow_alias"))
    if is_proto3 and values:
        zeros = (e for e, n in zip(values, numbers, strict=True) if not n.strip("-0xX"))
        zero = next(zeros, Statement([f"{enum.declared}_0", "=", "0"]))
        enum.body = [zero, *(each for each in enum.body if each is not zero)]


def _wrap_enums(parent: Statement, scope: str) -> Iterator[tuple[str, str]]:
    """Gives an enum a message of its own if a value's name is taken, and yields old and new name.

    For Java a value belongs to its enum, and for protoc to the scope around it.
    """
    taken = {each.declared for each in parent.body} | {each.words[-3] for each in parent.fields()}
    for enum in parent.blocks("enum"):
        names = {each.words[0] for each in enum.numbered()}
        if taken.isdisjoint(names):
            taken |= names
            continue
        wrapper = enum.declared + ENUM_SCOPE
        parent.body.remove(enum)
        parent.body.append(Statement(["message", wrapper], body=[enum], is_block=True))
        yield f"{scope}.{enum.declared}", f"{scope}.{wrapper}.{enum.declared}"


def _is_spare(statement: Statement, problem: str) -> bool:
    """Whether Confluent's parser takes the statement anyway, and no record depends on it."""
    match statement.words:
        case ["reserved", *_]:
            return "uses reserved number" in problem or "overlaps" in problem
        case ["option", "map_entry", "=", "true" | "false"]:
            return True
        case ["option", "(", name, *_]:
            # Confluent's own options hold the scale of a decimal, and the tags for encryption.
            return not name.lstrip(".").startswith("confluent.") and not problem.startswith(
                "Expected"
            )
        case ["option", *_]:
            return bool(_UNKNOWN_OPTION.match(problem))
        case _:
            return False


def _remove(tree: Statement, spare: set[Statement]) -> Iterator[str]:
    for parent, scope in tree.walk(""):
        for statements in (parent.brackets, parent.body):
            yield from (
                " ".join([scope, *parent.words, *e.words]) for e in statements if e in spare
            )
            statements[:] = [each for each in statements if each not in spare]


def _located(text: str, problem: Problem, word: str, owner: Statement) -> Problem:
    """The problem with its position in the text that was sent."""
    token = next((each for each in (word, *owner.words) if isinstance(each, Token)), None)
    if token is None or not problem.line:
        return Problem(0, 0, problem.message)
    line = text.count("\n", 0, token.offset) + 1
    return Problem(line, token.offset - text.rfind("\n", 0, token.offset), problem.message)
