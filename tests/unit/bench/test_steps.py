"""The benchmark of steps covers the page of limits, and reports the worst that it saw."""

import json
import re

import pytest

from bench.interpreters import ROOT
from bench.publish import publish_part
from bench.runner import new_document
from bench.steps.cases import CASES, LEFT_OUT, REACHED
from bench.steps.probe import COLLECTION, Step
from tests.unit.bench.pages import DETAILS, copy_pages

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
    assert not missing, "add these to bench/steps/cases.py"


def test_the_lists_name_only_rows_and_cases_that_exist():
    names = [name for section, what, _ in counts() for name in (section, what)]
    assert not [row for row in REACHED | LEFT_OUT if not any(n.startswith(row) for n in names)]
    assert {name for name, _ in REACHED.values()} <= set(CASES)


@pytest.mark.parametrize(
    ("collecting_ms", "stacks", "what"),
    [
        (0, [("abc", 4), ("abd", 4), ("e", 2)], "b"),
        (0, [("ab", 4), ("c", 3), ("d", 3)], "b"),
        (60, [("ab", 1)], COLLECTION),
        (0, [], ""),
    ],
)
def test_a_step_is_named_by_where_its_time_went(collecting_ms, stacks, what):
    assert Step("loop", 100, 0, collecting_ms, stacks).what == what


def test_the_worst_round_is_published_and_judged(tmp_path):
    good = {"loop": 20, "loop step": "quick", "writer": 3, "writer step": "roll", "fenced": 0}
    bad = good | {"loop": 251, "loop step": "slow", "fenced": 1}
    runs = {"fetch tenth": [good], "fetch limit": [good, bad, good]}
    copy_pages(tmp_path)
    (tmp_path / "steps.json").write_text(json.dumps(new_document(setup="3 nodes") | {"runs": runs}))
    goals = publish_part("steps", tmp_path, tmp_path)
    assert "| slow | roll | 20 / 251 | 3 / 3 | 0 / 1 |" in (tmp_path / DETAILS).read_text()
    assert re.findall(r"(\w+) \| fetch limit .* MISSED", goals) == ["loop", "fenced"]
