"""Each count on the page of limits has a load that takes real nodes to it, or a reason."""

import re

from tests.acceptance.limits.cases import CASES, LEFT_OUT, REACHED
from tests.architecture.sources import ROOT

NUMBER = r"(?<![\w-])((?>\d+(?: \d{3})*))"
UNIT = r"m\b| (?:[KMG]iB|bytes|(?:printable )?characters|m?s|h|minutes|days?|years)\b"
COVERED = {case.what: (name, case.limit) for name, case in CASES.items()} | REACHED


def counts():
    """The section, the words and the counts of each row that limits a number of things."""
    page = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", (ROOT / "docs/reference/limits.md").read_text())
    for section in page.split("\n## "):
        for what, limit in re.findall(r"^\| (.*?) \|(?:.*\|)? (.*) \|$", section, re.MULTILINE):
            text = re.sub(r"`.*?`|level \d+", "", limit)
            if found := re.findall(f"{NUMBER}(?!{UNIT})", text):
                yield section.partition("\n")[0], what, [int(n.replace(" ", "")) for n in found]


def test_every_count_has_a_case_at_its_limit_or_a_reason():
    missing = [
        what
        for section, what, numbers in counts()
        if section not in LEFT_OUT and not what.startswith(tuple(LEFT_OUT))
        if not any(what.startswith(row) and n in numbers for row, (_, n) in COVERED.items())
    ]
    assert not missing, "add these to tests/acceptance/limits/cases.py"


def test_the_lists_name_only_rows_and_cases_that_exist():
    names = [name for section, what, _ in counts() for name in (section, what)]
    assert not [row for row in REACHED | LEFT_OUT if not any(n.startswith(row) for n in names)]
    assert {name for name, _ in REACHED.values()} <= set(CASES)
