"""Write the generated pages of docs/reference; with `--check` only compare."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from tools import gen_metrics, gen_settings
from tools.reference import commands, errors, python
from tools.reference.source import ROOT

FOLDER = ROOT / "docs/reference"


def pages() -> dict[str, str]:
    """The text of each page, by the name of its file."""
    return {
        **python.render(),
        "commands.md": commands.render(),
        "errors.md": errors.render(),
        "metrics.md": gen_metrics.render(),
        "settings.md": gen_settings.render(),
    }


def stale(folder: Path) -> dict[str, str]:
    """Those of `pages` that `folder` lacks, or has with another text."""
    return {
        name: text
        for name, text in pages().items()
        if not (folder / name).exists() or (folder / name).read_text(encoding="utf-8") != text
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if a page is stale")
    only_checks = parser.parse_args().check
    changed = stale(FOLDER)
    if only_checks and changed:
        sys.exit(f"stale in docs/reference: {', '.join(changed)}; run 'make reference'")
    for name, text in changed.items():
        (FOLDER / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
