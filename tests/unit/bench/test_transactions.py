"""The benchmark of transactions: which runs it makes, and how it judges them."""

import json

import pytest

from bench.transactions import tables
from bench.transactions.__main__ import arguments_of, document_of, plan_of
from bench.transactions.aborted import AbortedLog


def plan(words):
    return [[run.name for run in runs] for runs in plan_of(arguments_of(words.split()))]


def test_the_lanes_of_a_ratio_take_turns_and_the_outbox_has_one_node():
    assert plan("--only kafka confluent send transaction row") == [
        ["1 confluent", "1 kafka"],
        ["1 transaction", "1 send"],
        ["1 row"],
        ["3 confluent", "3 kafka"],
        ["3 transaction", "3 send"],
    ]
    with pytest.raises(SystemExit):
        plan("--only relay --nodes 3")


def test_a_size_that_is_given_wins_over_short():
    arguments = arguments_of(["--short", "--rows", "7"])
    assert (arguments.rounds, arguments.rows) == (1, 7)


def test_appending_drops_the_whole_group_that_is_measured_again(tmp_path):
    last = {"runs": {"3 send": [], "1 kafka": []}, "records": 9}
    (tmp_path / tables.FILE).write_text(json.dumps(last))
    words = ["--append", "--out", str(tmp_path), "--only", "transaction"]
    document = document_of(arguments_of(words))
    assert (list(document["runs"]), document["records"]) == (["1 kafka"], 9)


def test_rates_are_bounded_from_below_and_times_from_above():
    figures = {
        "1 confluent": {"rate": 90, "server": 1},
        "1 kafka": {"rate": 100, "server": 1},
        "1 confluent-plain": {"rate": 100, "server": 1},
        "3 confluent": {"rate": 1, "server": 1},
        "3 transaction": {"p50": 5, "p99": 9},
        "3 send": {"p50": 1, "p99": 9},
        "1 aborted": AbortedLog(100, long=True).measure() | {"us": 7},
    }
    document = document_of(arguments_of([]))
    document["runs"] = {name: [found] for name, found in figures.items()}
    rows = [line.strip("| ").split(" | ")[-2:] for line in tables.goals(document).splitlines()[2:]]
    assert rows == [["0.90", "MISSED"], ["0.90", "met"], ["5.00", "MISSED"], ["7.00", "met"]]
    assert "| 100 | 7.0 |" in str(tables.results(document))
