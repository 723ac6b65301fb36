"""Commands that a user can paste into a shell, whatever the names in them."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from typing import Final

#: One word of a shell's line, with its quotes.
_WORD: Final = re.compile(r"""(?:'[^']*'|"(?:[^"\\]|\\.)*"|\S)+""")
_SEPARATORS: Final = ("|", "&&", ";")
#: Commands that start nodes, and so have no cluster to reach.
_LOCAL: Final = ("serve", "dev")
#: Options come before these.
_ENDINGS: Final = ("--", "<", ">", "#", *_SEPARATORS)


def quoted(word: str | bytes | int) -> str:
    """`word` as one argument in a shell."""
    decoded = word.decode(errors="surrogateescape") if isinstance(word, bytes) else str(word)
    if decoded.isprintable():
        return shlex.quote(decoded)
    return "$'" + "".join(map(_in_dollar_quotes, decoded)) + "'"


def _in_dollar_quotes(character: str) -> str:
    if character.isprintable() and character not in "'\\!":
        return character
    errors = "surrogateescape" if "\udc80" <= character <= "\udcff" else "surrogatepass"
    return "".join(f"\\x{byte:02x}" for byte in character.encode(errors=errors))


def command(*words: str | bytes | int | None) -> str:
    """The line that gives `logd` these arguments in a shell. None is left out."""
    return " ".join(["logd", *(quoted(word) for word in words if word is not None)])


def command_on(words: Sequence[str], name: str, *options: str | bytes | int | None) -> str:
    """The command `words` on `name`. A name that looks like an option goes last, behind `--`."""
    if name.startswith("-"):
        return command(*words, *options, "--", name)
    return command(*words, name, *options)


def with_options(line: str, options: Sequence[str]) -> str:
    """`line` with these options behind those of each `logd` command in it.

    `options` begin with `-b ADDRESS`. A command that has that already stays as it is.
    """
    added = "".join(f" {quoted(each)}" for each in options)
    parts, copied, end = [], 0, 0
    is_first, is_second, lacks = True, False, False

    def names_it(start: int) -> bool:
        return line[start:].lstrip().startswith(quoted(options[1]))

    for word in _WORD.finditer(line):
        if lacks and word[0] in _ENDINGS:
            parts += [line[copied:end], added]
            copied, lacks = end, False
        if is_first:
            lacks = word[0] == "logd"
        elif (is_second and word[0] in _LOCAL) or (word[0] == "-b" and names_it(word.end())):
            lacks = False
        is_first, is_second, end = word[0] in _SEPARATORS, is_first, word.end()
    return "".join([*parts, line[copied:], added * lacks])
