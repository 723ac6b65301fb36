"""The sizing page and the tables with their own goals, and the commit that figures name."""

import json
import re

import pytest

from bench.console.figure import Figure, Report
from bench.interpreters import ROOT
from bench.publish import _PARTS, publish_part
from bench.runner import appended, new_document
from bench.sizing.runs import RUNS
from tests.unit.bench.pages import DETAILS, SIZING, copy_pages
from tools.commits import current_commit
from tools.release_check import of_figures


def publish_sizing(folder, runs):
    copy_pages(folder)
    document = new_document() | {"commit": "abc123", "runs": runs}
    (folder / "sizing.json").write_text(json.dumps(document))
    publish_part("sizing", folder, folder)
    return [name for name, why in of_figures(folder) if "abc123" in why]


def test_every_run_of_sizing_reaches_the_page(tmp_path):
    runs = {name: [{"figure": number}] for number, name in enumerate(RUNS, 700)}
    assert len(publish_sizing(tmp_path, runs)) == 6
    cells = re.findall(r"\| (\d[\d .]*) (?=\|)", (tmp_path / SIZING).read_text())
    assert cells == [str(rounds[0]["figure"]) for rounds in runs.values()]


def test_a_table_that_is_not_measured_keeps_its_figures_and_its_commit(tmp_path):
    assert publish_sizing(tmp_path, {"AMQP": [{"figure": 1}]}) == [f"{SIZING}, connections"]


@pytest.mark.parametrize("name", ["console", "schemas"])
def test_a_missed_goal_is_published(tmp_path, name):
    copy_pages(tmp_path)
    with pytest.raises(SystemExit, match="missed in: Page"):
        Report(name).write(tmp_path, [("Page", [Figure("slow", 500, "ms", at_most=300)])])
    publish_part(name, tmp_path, tmp_path)
    page = (tmp_path / DETAILS).read_text()
    assert "| slow | ms | 500 |  | at most 300, **missed** |" in page
    assert f"commit `{current_commit()}`.\n\n| Page |" in page


def test_appended_runs_do_not_renew_the_commit_of_the_others(tmp_path):
    (tmp_path / "last.json").write_text('{"commit": "abc123"}')
    assert appended(new_document(), tmp_path / "last.json", bool)["commit"] == "abc123"


def test_make_bench_runs_all_that_can_be_published():
    names = re.search("^BENCHMARKS := (.*)", (ROOT / "Makefile").read_text(), re.MULTILINE)[1]
    assert set(names.split()) == {"rates", *_PARTS}
