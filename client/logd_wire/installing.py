"""The command that adds a missing library to this installation, for error messages."""

from __future__ import annotations

import os
import shlex
import sys
from importlib.machinery import PathFinder
from pathlib import Path


def install_command(*packages: str) -> str:
    """Return a shell command that installs `packages` where this program finds them.

    Name the libraries, never logd with an extra: logd is on no package index, so its name could
    fetch someone else's package.
    """
    prefix, python = Path(sys.prefix), sys.executable or "python"
    # cluster/Dockerfile writes this file. A container's user cannot install anything.
    if added := _text(prefix / "logd-image-packages"):
        argument = "PACKAGES=" + " ".join([*added.split(), *packages])
        return f"docker build -f cluster/Dockerfile -t logd:local --build-arg {_join(argument)} ."
    # The temporary environments of `pipx run` are in another folder, and take no injection.
    if prefix.parent.name == "venvs" and _text(prefix / "pipx_metadata.json"):
        scope = ["--global"] if prefix.is_relative_to("/opt/pipx") else []
        return _join("pipx", "inject", *scope, prefix.name, *packages)
    pip = _join(python, "-m", "pip", "install", *packages)
    # Asked for pip, the import hook of setuptools would unload distutils.
    if PathFinder.find_spec("pip"):
        return pip
    if "\nuv = " in _text(prefix / "pyvenv.cfg"):
        return _join("uv", "pip", "install", "--python", python, *packages)
    return f"{_join(python, '-m', 'ensurepip')} && {pip}"


def _text(path: Path) -> str:
    try:
        return path.read_text(errors="replace")
    except OSError:
        return ""


def _join(*words: str) -> str:
    if os.name == "nt":
        # cmd.exe has no single quotes.
        return " ".join(f'"{word}"' if set(word) & set(" &()<>^") else word for word in words)
    return shlex.join(words)
