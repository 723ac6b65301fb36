"""The plan, the warm-up and the tables of `python -m bench.small`."""

import json
from dataclasses import asdict

import pytest
from tools.release_check import of_figures

from bench.interpreters import ROOT
from bench.publish import publish_part
from bench.runner import new_document
from bench.servers.peers import SYSTEMS
from bench.small import tables
from bench.small.__main__ import arguments_of, plan_of
from bench.small.plan import Shape
from bench.warm_up import WarmUp
from tests.unit.bench.pages import DETAILS, copy_pages

ROUND = dict.fromkeys(("rate", "p50", "p99", "cpu", "server", "load", "mib", "steal"), 1)


def planned(*words, baseline=None):
    arguments = arguments_of(list(words))
    arguments.baseline = baseline
    plan = plan_of(arguments)
    assert all(run.setup.system in SYSTEMS for runs in plan for run in runs)
    return {f"{runs[0].row} {runs[0].nodes}": " ".join(run.system for run in runs) for runs in plan}


def document_of(runs, **shape):
    filled = {name: [ROUND | {"failed": 0} | it for it in rounds] for name, rounds in runs.items()}
    return new_document(shape=asdict(Shape(**shape)), seconds=3) | {"runs": filled}


def verdicts(runs, **shape):
    rows = tables.goals(document_of(runs, **shape)).splitlines()[2:]
    return [row[2:-2].split(" | ")[-2:] for row in rows]


def test_a_row_runs_only_the_servers_that_its_goals_name():
    assert planned(baseline=ROOT) == {
        **dict.fromkeys(("few 1", "many 1", "replay 1", "replay-small 1"), "logd kafka"),
        **dict.fromkeys(("tls 1", "grpc 1", "quiet 1"), "logd baseline"),
        **dict.fromkeys(("few 3", "many 3", "group 3", "moderate 3"), "logd baseline"),
        "group-grpc 1": "logd",
        "quotas 1": "logd unlimited",
    }
    assert planned("--only", "tls") == {"tls 1": "logd"}
    assert planned("--only", "few", "--nodes", "3", baseline=ROOT) == {"few 3": "logd baseline"}


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("--system baseline", "needs --baseline"),
        ("--only tls grpc --system kafka", "none of these rows"),
        ("--only replay --nodes 3", "none of these rows"),
        ("--in-flight 0", "from 1 to 1000"),
    ],
)
def test_what_cannot_run_is_refused(words, said, capsys):
    with pytest.raises(SystemExit):
        arguments_of(words.split())
    assert said in capsys.readouterr().err


def test_a_slow_rise_is_not_level():
    warm_up = WarmUp()
    for number in range(20):
        warm_up.add(1.02**number, compiling=False)
        assert not warm_up.is_level
    assert warm_up.is_over
    for _ in range(7):
        warm_up.add(1.02**20, compiling=False)
    assert warm_up.is_level


def test_goals_are_ratios_of_medians():
    runs = {
        "few 1 logd": [{"rate": rate} for rate in (1, 19, 90)],
        "few 1 kafka": [{"rate": 10}],
        "many 1 logd": [{"rate": 13}],
        "many 1 kafka": [{"rate": 10, "cold": True}],
        "tls 1 logd": [{"rate": 9}],
        "grpc 1 logd": [{"cpu": 4}],
        "grpc 1 baseline": [{"cpu": 10}],
        "quiet 1 logd": [{"quiet.p95": 5, "mib": 110}],
        "quiet 1 baseline": [{"quiet.p95": 10, "mib": 100}],
    }
    assert verdicts(runs) == [
        ["1.90", "MISSED"],
        ["1.30 ‡", "met"],
        ["0.40", "met"],
        ["0.50", "met"],
        ["1.10", "MISSED"],
    ]


def test_readers_and_a_moderate_rate_have_goals_and_columns_of_their_own():
    runs = {
        "replay 1 logd": [{"cpu": 300}],
        "replay 1 kafka": [{"cpu": 200}],
        "group 3 logd": [{"rate": 3, "behind": 17}],
        "group 3 baseline": [{"behind": 1}],
        "moderate 3 logd": [{"cpu": 0.4, "p99": 2}],
        "moderate 3 baseline": [{}],
    }
    assert [verdict for _, verdict in verdicts(runs)] == ["MISSED", "met", "met", "MISSED"]
    sheet = tables.results(document_of(runs))
    requests, replays = str(sheet).split("server CPU for a MiB")
    assert "| 17.0 |" in requests
    assert "| logd | **1** | 300 |" in replays
    assert [each.peer_is_faster for each in sheet.comparisons] == [True]


def test_neither_a_failure_nor_another_load_meets_a_goal():
    runs = {"few 1 logd": [{"rate": 3}] * 2, "few 1 kafka": [{}]}
    assert verdicts(runs, connections=10) == [["3.00", "no goal for this load"]]
    runs["few 1 logd"].append({"rate": 3, "failed": 4})
    assert verdicts(runs) == [["3.00", "MISSED, 4 failed"]]


def test_the_page_gets_the_figures_and_their_commit_and_no_baseline(tmp_path):
    copy_pages(tmp_path)
    rates = {"quiet 1 logd": 12_345, "quiet 1 kafka": 23_456, "quiet 1 baseline": 765_432}
    rates |= {"few 1 logd": 543_210, "few 1 kafka": 654_321}
    document = document_of({name: [{"rate": rate}] for name, rate in rates.items()})
    (tmp_path / tables.FILE).write_text(json.dumps(document | {"commit": "abc123"}))
    publish_part("small", tmp_path, tmp_path)
    page = (tmp_path / DETAILS).read_text()
    assert "a quiet client, 24 partitions | logd | **12 000** |" in page
    assert "(#small-requests) | Kafka's port with a quiet client, 24 partitions | Kafka |" in page
    assert "770 000" not in page
    # The highest rate is printed, and only `bench.partitions` publishes it.
    assert "| Kafka's port, 24 partitions |" not in page
    assert "| Kafka's port, 24 partitions | logd | **540 000** |" in str(tables.results(document))
    assert [name for name, why in of_figures(tmp_path) if "abc123" in why] == [f"{DETAILS}, small"]
