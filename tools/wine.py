"""Runs CPython for Windows under Wine, with this checkout and its dependencies for Windows.

    python -m tools.wine -m logd topic list

The arguments are Python's. The first run installs that Python from conda-forge with micromamba, and
the wheels with pip, into ~/.cache/logd/wine. Wine is not Windows: its consoles and its file
permissions differ most.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import stat
import subprocess
import sys
import tomllib
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parent.parent
FOLDER: Final = Path.home() / ".cache/logd/wine"
_VERSION: Final = "3.12"
_PYTHON: Final = FOLDER / "python"
#: pip reads markers for the system that it runs on, so it misses what only Windows needs.
_FOR_WINDOWS: Final = ("colorama", "tzdata")
_FOR_TESTS: Final = (
    *("pytest", "pytest-asyncio", "pytest-timeout", "hypothesis", "aiokafka", "lz4"),
    *("cryptography", "pydantic", "sqlalchemy", "opentelemetry-sdk", "pandas"),
)


def missing_programs() -> list[str]:
    return [name for name in ("wine", "micromamba") if not shutil.which(name)]


def windows_path(path: Path) -> str:
    """Return the name under which a program in Wine finds `path`."""
    return "Z:" + str(path.resolve()).replace("/", "\\")


def environment(base: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return `base` with what Wine and its Python need."""
    return {
        **base,
        "WINEPREFIX": str(FOLDER / "prefix"),
        "WINEDEBUG": "-all",
        # Wine would offer to download .NET and a browser. Its WMI aborts on the query of
        # `platform.uname`, which has another way where there is no WMI. Its C runtime lacks
        # functions that NumPy calls, so Python takes Microsoft's, which conda-forge installs.
        "WINEDLLOVERRIDES": "mscoree,mshtml,wbemprox=;ucrtbase=n,b",
        "WINEPATH": ";".join(map(windows_path, (_PYTHON, _PYTHON / "Library/bin"))),
        "PYTHONPATH": ";".join(map(windows_path, (ROOT, ROOT / "client"))),
    }


def _requirements() -> list[str]:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    # pip would evaluate the markers for Linux. Windows needs every dependency but uvloop.
    named = [each.partition(";")[0] for each in project["dependencies"] if "uvloop" not in each]
    extras = project["optional-dependencies"]
    return [*named, *extras["schemas"], *extras["dataframes"], *_FOR_WINDOWS, *_FOR_TESTS]


def _install(requirements: list[str]) -> None:
    if not (_PYTHON / "python.exe").exists():
        create = ["micromamba", "create", "-q", "-y", "-p", str(_PYTHON), "--platform", "win-64"]
        subprocess.run([*create, "-c", "conda-forge", f"python={_VERSION}"], check=True)
        subprocess.run(["wine", "winecfg", "/v", "win10"], env=environment(), check=True)
    pip = [sys.executable, "-m", "pip", "--disable-pip-version-check", "install", "-q", "-U"]
    pip += ["--target", str(_PYTHON / "Lib/site-packages"), "--only-binary=:all:", "--no-compile"]
    pip += ["--platform", "win_amd64", "--python-version", _VERSION]
    subprocess.run([*pip, "-c", str(ROOT / "constraints.txt"), *requirements], check=True)


def _link_random_bytes() -> None:
    """Wine 8 lacks the library from which Rust takes random bytes, so cramjam and pydantic do not
    load. This one has no code: it forwards the call to its older equivalent."""
    library = _PYTHON / "bcryptprimitives.dll"
    if not library.exists():
        exports = library.with_suffix(".def")
        exports.write_text("EXPORTS\nProcessPrng = advapi32.SystemFunction036\n", encoding="utf-8")
        link = ["ld", "-m", "i386pep", "--shared", "-e", "0"]
        subprocess.run([*link, "-o", library, exports], check=True)


@cache
def python() -> tuple[str, str]:
    """Return the command of Python for Windows, after installing what it lacks."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    with (FOLDER / "installed.txt").open("a+", encoding="utf-8") as installed:
        fcntl.flock(installed, fcntl.LOCK_EX)
        installed.seek(0)
        present = installed.read().splitlines()
        if absent := [each for each in _requirements() if each not in present]:
            _install(absent)
            installed.writelines(f"{each}\n" for each in absent)
        _link_random_bytes()
    return "wine", str(_PYTHON / "python.exe")


def main() -> None:
    if missing := missing_programs():
        sys.exit(
            f"there is no {' and no '.join(missing)}: `.ci/install --long` installs what is needed"
        )
    command = [*python(), *sys.argv[1:]]
    if any(stat.S_ISREG(os.fstat(descriptor).st_mode) for descriptor in (1, 2)):
        # Under Wine, Python does not start with a file of Linux as its output. A pipe works.
        command = ["bash", "-o", "pipefail", "-c", '"$@" 2>&1 | cat', "bash", *command]
    os.execvpe(command[0], command, environment())


if __name__ == "__main__":
    main()
