"""Write tests/tiers/slow.txt from the costs that `make test` and `make test-slow` have recorded."""

from __future__ import annotations

import argparse
import json
import re
from pathlib import Path

from tools.tiers.choice import Cost, slow_functions
from tools.tiers.lists import ROOT, SLOW, function_of, read_list

_HEADING = "# The test functions of `make test-slow`. `make tiers` writes this file.\n"


def _exists(function: str) -> bool:
    file, name, *_ = function.split("::")
    path = ROOT / file
    return path.exists() and bool(re.search(rf"\b{name}\b", path.read_text(encoding="utf-8")))


def rewrite(slow_list: Path, costs: list[Cost]) -> str:
    """Write the list anew, and say what has changed. A function without a cost keeps its tier."""
    before = read_list(slow_list)
    unmeasured = before - {function_of(cost.test) for cost in costs}
    after = set(filter(_exists, [*slow_functions(costs, before), *unmeasured]))
    lines = "".join(f"{each}\n" for each in sorted(after))
    slow_list.write_text(_HEADING + lines, encoding="utf-8")
    return f"{len(after)} slow functions: {len(after - before)} came, {len(before - after)} left"


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.tiers", description=__doc__)
    parser.add_argument("costs", type=Path, nargs="*", help="files of `pytest --costs=FILE`")
    files = sorted(parser.parse_args().costs, key=lambda path: path.stat().st_mtime)
    lines = (line for path in files for line in path.read_text(encoding="utf-8").splitlines())
    costs = [Cost(*json.loads(line)) for line in lines]
    if not costs:
        parser.error("no costs are recorded: run `make test` or `make test-slow` first")
    print(rewrite(SLOW, costs))


if __name__ == "__main__":
    main()
