"""What the command lines of `bench` and `bench.compare` share."""

from __future__ import annotations

import argparse
import math
import sys
import time
from collections.abc import Callable, Collection
from pathlib import Path

from bench import install
from bench.compare import checkout
from logd.platform.system import IS_LINUX

Say = Callable[[str], None]


def above_zero(kind: type[float]) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not 0 < kind(text) < math.inf:
            raise argparse.ArgumentTypeError(f"{text} is not a number above 0")
        return kind(text)

    return number


def parser_of(
    module: str, about: str | None, workloads: Collection[str], *, rounds: int
) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog=f"python -m {module}",
        description=about,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add, names = parser.add_argument, ", ".join(workloads)
    add("--only", nargs="+", choices=workloads, default=workloads, metavar="NAME", help=names)
    add("--rounds", type=above_zero(int), default=rounds, help=f"default: {rounds}")
    add("--data-dir", type=Path, help="where servers put their data")
    return parser


def parse(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """If a `base` is named, `checkout` is the folder of its build."""
    arguments = parser.parse_args()
    if not IS_LINUX:
        parser.error(f"a benchmark needs Linux; this is {sys.platform}")
    if arguments.data_dir and not arguments.data_dir.is_dir():
        parser.error(f"--data-dir: {arguments.data_dir} is not a folder")
    if arguments.base is not None:
        try:
            commit = checkout.resolve(arguments.base)
            arguments.checkout = checkout.build(commit, install.cache() / "builds")
        except (checkout.CheckoutError, OSError) as error:
            parser.error(str(error))
        arguments.base = commit[:8]
    return arguments


def disk() -> Path:
    """A folder for data whose syncs count. The temporary one is often in memory."""
    install.cache().mkdir(parents=True, exist_ok=True)
    return install.cache()


def narrator() -> Say:
    """Prints progress behind the seconds since this call, apart from the table."""
    begin = time.monotonic()
    return lambda text: print(f"{time.monotonic() - begin:4.0f} s {text}", file=sys.stderr)
