"""Runs the command in the arguments without what macOS lacks."""

from __future__ import annotations

import os
import sys

from tools.like_macos import environment, wrapped

if __name__ == "__main__":
    if len(sys.argv) < 2 or sys.argv[1].startswith("-"):
        sys.exit("usage: python -m tools.like_macos COMMAND...")
    command = wrapped(sys.argv[1:])
    os.execvpe(command[0], command, environment())
