"""Passwords from the terminal, a pipe or a file. No message repeats any part of one."""

from __future__ import annotations

import getpass
import secrets
import string
import sys

from logd_wire.errors import ConfigError
from logd_wire.text import NotText, read_text, secret_file

from logd.cli.input.arguments import file_or_stdin

_RANDOM_CHARACTERS = 24


def random_password() -> str:
    """Letters and digits only, so that no shell or configuration file needs quotes."""
    alphabet = string.ascii_letters + string.digits
    return "".join(secrets.choice(alphabet) for _ in range(_RANDOM_CHARACTERS))


def ask_password(prompt: str, *, twice: bool = False, typed: bool = False) -> str:
    """Ask at the terminal without an echo. Unless it must be `typed`, a pipe on stdin has it.

    Raises ConfigError.
    """
    if not (typed or sys.stdin.isatty()):
        return read_password(None)
    try:
        password = _only_line(getpass.getpass(f"{prompt}: "), "the input")
        if twice and getpass.getpass("Again: ") != password:
            raise ConfigError("the two passwords differ")
    except (EOFError, UnicodeDecodeError):
        raise ConfigError("no password could be read from the terminal") from None
    return password


def read_password(path: str | None) -> str:
    """The only line of a file (None: stdin), with its blanks. Raises ConfigError."""
    where = "stdin" if path is None else secret_file("password", path)
    try:
        return _only_line(read_text(file_or_stdin("-" if path is None else path)), where)
    except OSError as error:
        raise ConfigError(f"cannot read {where}: {error.strerror}") from None
    except NotText as error:
        raise ConfigError(f"cannot read {where}: {error}") from None


def _only_line(text: str, where: str) -> str:
    password = text.rstrip("\n")
    if not password.strip():
        raise ConfigError(f"{where} is empty", hint="it has to hold the password")
    if "\n" in password:
        raise ConfigError(f"{where} has several lines", hint="it has to hold only the password")
    return password
