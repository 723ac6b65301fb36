"""The user's editor: the usual one, and the words of the command in $EDITOR."""

from __future__ import annotations

import os
import shlex
import shutil
from typing import Final

EDITOR: Final = "notepad" if os.name == "nt" else "vi"


def command_words(command: str) -> list[str]:
    """The program and the arguments of a command line. Raises ValueError for an open quote."""
    if os.name != "nt":
        return shlex.split(command)
    words = [word.strip('"') for word in shlex.split(command, posix=False)]
    # Without a shell, Windows finds a program by its bare name only if it ends in `.exe`.
    return [*(shutil.which(word) or word for word in words[:1]), *words[1:]]
