"""The tables of sizing, those with their own goals, and the commit that figures name."""

import json
import re

import pytest

from bench.console.figure import Figure, Report
from bench.interpreters import ROOT
from bench.publish import _PARTS, publish_part
from bench.runner import appended, new_document
from bench.sizing import tables as sizing_tables
from bench.sizing.runs import RUNS
from bench.transactions.lanes import Run
from tests.unit.bench.pages import DETAILS, copy_pages
from tools.commits import current_commit


def test_every_run_of_sizing_is_printed():
    runs = {name: [{"figure": number}] for number, name in enumerate(RUNS, 700)}
    printed = str(sizing_tables.results(new_document() | {"runs": runs}))
    cells = re.findall(r"\| (\d[\d .]*) (?=\|)", printed)
    assert cells == [str(rounds[0]["figure"]) for rounds in runs.values()]


def test_the_tables_of_sizing_are_published(tmp_path):
    copy_pages(tmp_path)
    document = new_document() | {"runs": {"restart": [{"seconds": 789}]}}
    (tmp_path / "sizing.json").write_text(json.dumps(document))
    publish_part("sizing", tmp_path, tmp_path)
    assert "| seconds | 789 |" in (tmp_path / DETAILS).read_text()


@pytest.mark.parametrize("name", ["console", "schemas"])
def test_goals_and_baselines_are_printed_and_not_published(tmp_path, name, capsys):
    figures = [Figure("slow", 500, "ms", at_most=300), Figure("old", 400, "ms", of_baseline=True)]
    copy_pages(tmp_path)
    with pytest.raises(SystemExit, match="missed in: Page"):
        Report(name).write(tmp_path, [("Page", figures)])
    publish_part(name, tmp_path, tmp_path)
    page = (tmp_path / DETAILS).read_text()
    assert "| slow | ms | 500 |  | at most 300, **missed** |\n| old |" in capsys.readouterr().out
    assert "| slow | ms | 500 |  |\n\n" in page
    assert f"commit `{current_commit()}`.\n\n| Page |" in page


def test_a_lane_on_the_baseline_is_not_published(tmp_path):
    copy_pages(tmp_path)
    waits = {"transaction-paused": 123.45, "baseline-paused": 678.91}
    runs = {Run(1, lane).name: [{"p50": ms, "p99": ms}] for lane, ms in waits.items()}
    document = new_document(records=1, size=1) | {"runs": runs}
    (tmp_path / "transactions.json").write_text(json.dumps(document))
    publish_part("transactions", tmp_path, tmp_path)
    page = (tmp_path / DETAILS).read_text()
    assert "123.45" in page
    assert "678.91" not in page


def test_appended_runs_do_not_renew_the_commit_of_the_others(tmp_path):
    (tmp_path / "last.json").write_text('{"commit": "abc123"}')
    assert appended(new_document(), tmp_path / "last.json", bool)["commit"] == "abc123"


def test_make_bench_runs_all_that_can_be_published():
    names = re.search("^BENCHMARKS := (.*)", (ROOT / "Makefile").read_text(), re.MULTILINE)[1]
    assert set(names.split()) == {"rates", *_PARTS}
