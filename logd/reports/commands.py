"""Commands that a user can paste into a shell, whatever the names in them."""

from __future__ import annotations

import shlex
from collections.abc import Sequence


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
