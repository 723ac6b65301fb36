"""The sizing page and the tables with their own goals, and the commit that figures name."""

import json
import re

import pytest

from bench.console.figure import Figure, Report
from bench.interpreters import ROOT
from bench.publish import _PARTS, publish_part
from bench.runner import appended, new_document
from bench.sizing.runs import RUNS
from bench.transactions.lanes import Run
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
