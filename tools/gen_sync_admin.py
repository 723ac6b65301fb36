"""Generate the synchronous admin client from the asyncio one: `make sync-admin`."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SOURCE = ROOT / "client/logd_client/aio/admin.py"
TARGET = ROOT / "client/logd_client/admin.py"

HEADER = '''# Generated from aio/admin.py by `make sync-admin`. Do not edit.
"""The synchronous admin client."""'''
SPELLINGS = {
    "async def ": "def ",
    "await self.": "self.",
    "__aenter__": "__enter__",
    "__aexit__": "__exit__",
    ".until_closed(": ".wait_closed(",
}


def synchronous(source: str) -> str:
    """The synchronous module. Raises ValueError for a line that has no translation."""
    lines, method = [HEADER], ""
    for number, original in enumerate(source.splitlines()[1:], 2):
        if named := re.match(r"    async def (\w+)", original):
            method = named[1]
        line = re.sub(r"\.arun\((.+)\)$", rf'.run(\1, "{method}")', original)
        for asynchronous, plain in SPELLINGS.items():
            line = line.replace(asynchronous, plain)
        if re.search(r"\b(async|await|arun|asyncio)\b", line):
            raise ValueError(
                f"aio/admin.py:{number}: cannot translate {original.strip()!r}; "
                "write `await self._life.arun(call)` on one line"
            )
        lines.append(line)
    formatter = [sys.executable, "-m", "ruff", "format", "--stdin-filename", str(TARGET)]
    return subprocess.check_output(formatter, input="\n".join(lines), text=True, cwd=ROOT)


if __name__ == "__main__":
    TARGET.write_text(synchronous(SOURCE.read_text()))
