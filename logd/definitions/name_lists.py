"""A list of names in place of a pattern that nodes cannot match in linear time."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from typing import Final

_SECONDS_MAX: Final = 20
_NO_NAME: Final = r"[^\s\S]"
#: Backtracking may take years, and only a process can be stopped on every platform.
_MATCHER: Final = """
import json, re, sys
pattern, names = json.load(sys.stdin)
search = re.compile(pattern.encode()).search
json.dump([name for name in names if search(name.encode())], sys.stdout)
"""


def as_name_list(pattern: str, names: set[str]) -> str | None:
    """A pattern for exactly those of the names that match. None: they cannot be found."""
    try:
        output = subprocess.check_output(
            [sys.executable, "-I", "-S", "-c", _MATCHER],
            input=json.dumps([pattern, sorted(names)]).encode(),
            stderr=subprocess.DEVNULL,
            timeout=_SECONDS_MAX,
        )
    except subprocess.SubprocessError:
        return None
    matching = json.loads(output)
    return f"^(?:{'|'.join(map(re.escape, matching))})$" if matching else _NO_NAME
