"""The benchmark of many clients: its plan, its search, its counting and its tables."""

import json

import pytest

from bench.crowd import tables
from bench.crowd.__main__ import arguments_of
from bench.crowd.plan import plan_of
from bench.crowd.search import highest
from bench.crowd.tally import Tally
from bench.publish import publish_part
from bench.runner import new_document
from bench.sheet import lost_rows
from tests.unit.bench.pages import DETAILS, copy_pages


def plan(words):
    return [[run.name for run in runs] for runs in plan_of(arguments_of(words.split()))]


def test_runs_that_are_compared_take_turns():
    assert plan("--only lone:grpc,kafka connections:70,7") == [
        ["connections 7 1 logd", "connections 70 1 logd"],
        ["lone kafka 1 logd", "lone kafka 1 kafka"],
        ["lone grpc 1 logd"],
        ["lone kafka 3 logd", "lone kafka 3 kafka"],
    ]


@pytest.mark.parametrize(
    "words",
    [
        "--only x",
        "--only lone:3",
        "--only readers:0",
        "--system baseline",
        "--size 7 9",
        "--only fanout --system kafka",
        "--append --out no-such-folder",
    ],
)
def test_bad_options_are_refused(words):
    with pytest.raises(SystemExit, match="2"):
        plan(words)


@pytest.mark.parametrize("is_near", [False, True])
@pytest.mark.parametrize("limit", [0, 10, 333, 1_000, 1_050, 90_000])
def test_a_search_ends_just_below_the_limit(limit, is_near):
    found = highest(lambda rate: rate <= limit, 1_000, is_near=is_near, least=10)
    assert limit / 1.11 <= found <= limit


def tally_of(*waits):
    tally = Tally(begin=10, deadline=15, expected=100, bound=0.5)
    for wait in waits:
        tally.note(10, 10 + wait)
    return tally


def test_a_request_without_an_answer_waits_longest():
    tally = tally_of(*[0.25] * 98)
    tally.note(9, 10)
    assert tally.quantiles_ms(98, 99) == {"p98": 250, "p99": 5_000}
    assert (tally.failed, tally.is_within_bound, tally.is_complete) == (2, False, False)


@pytest.mark.parametrize(
    ("quick", "late", "holds"), [(99, 1, True), (98, 2, False), (101, 0, False)]
)
def test_one_answer_in_a_hundred_may_be_late_and_none_repeated(quick, late, holds):
    assert tally_of(*[0.25] * quick, *[1] * late).is_within_bound == holds


def test_one_refusal_fails_a_trial():
    tally = tally_of(*[0.25] * 99)
    tally.refuse(10, "no")
    assert (tally.is_complete, tally.is_beyond_bound, tally.is_within_bound) == (True, True, False)


def test_a_backlog_lowers_the_rate():
    assert [tally_of(*[wait] * 100).per_second(2) for wait in (1, 4)] == [50, 25]


def document_of(runs):
    usual = {"server": 1, "load": 0.5, "failed": 0}
    rounds = {name: [usual | each for each in found] for name, found in runs.items()}
    return new_document(load=vars(arguments_of([])) | {"out": ""}) | {"runs": rounds}


def verdicts(runs):
    lines = tables.goals(document_of(runs)).splitlines()[2:]
    return [line.strip("| ").rpartition("| ")[2] for line in lines]


@pytest.mark.parametrize(
    ("ours", "theirs", "figure", "met", "missed"),
    [
        ("lone kafka 1", "lone kafka 1 kafka", "rate", 100, 99),
        ("lone kafka 3", "lone kafka 3 kafka", "rate", 70, 69),
        ("fanout durable 1", "fanout durable 1 rabbitmq", "rate", 100, 99),
        ("readers 300 1", "readers 300 1 kafka", "p50", 100, 101),
        ("consumers 100 1", "consumers 100 1 baseline", "cpu", 25, 26),
    ],
)
def test_the_bounds_of_the_goals(ours, theirs, figure, met, missed):
    for value, verdict in ((met, "met"), (missed, "MISSED")):
        assert verdicts({f"{ours} logd": [{figure: value}], theirs: [{figure: 100}]}) == [verdict]


@pytest.mark.parametrize(
    ("case", "kafka", "bound"), [("replay", 1, 20), ("replay", 30, 60), ("crowd", 900, 50)]
)
def test_the_quiet_client_is_judged_on_each_port(case, kafka, bound):
    ours = {"kafka.p95": bound, "grpc.p95": bound + 1, "amqp.p95": 1}
    runs = {f"quiet {case} 1 logd": [ours], f"quiet {case} 1 kafka": [{"kafka.p95": kafka}]}
    assert verdicts(runs) == ["met", "MISSED", "met"]


def test_a_failure_in_one_round_misses_the_goal():
    ours = [{"rate": 9, "failed": failed} for failed in (0, 0, 4)]
    runs = {"lone kafka 1 logd": ours, "lone kafka 1 kafka": [{"rate": 1}]}
    assert verdicts(runs) == ["MISSED, 4 failed"]


def test_the_page_gets_the_medians_and_says_when_the_load_was_busy(tmp_path):
    copy_pages(tmp_path)
    page = tmp_path / DETAILS
    busy = {"load": 0.9, "steal": 31}
    runs = {"lone grpc 1 logd": [{"rate": rate, **busy} for rate in (1, 1_234, 9_000)]}
    (tmp_path / tables.FILE).write_text(json.dumps(document_of(runs)))
    publish_part("crowd", tmp_path, tmp_path)
    assert "| gRPC | logd | **1 200** |  |  |  | 1.00 + 0.90 ¶ | 31 | 0 |" in page.read_text()
    assert "¶ The load used" in page.read_text()


def test_a_peer_is_faster_by_a_higher_rate_or_a_shorter_wait():
    runs = {
        "lone kafka 1 logd": [{"rate": 1}],
        "lone kafka 1 kafka": [{"rate": 2}],
        "readers 10 1 logd": [{"p50": 1}],
        "readers 10 1 kafka": [{"p50": 2}],
        "readers 100 1 logd": [{"p50": 4}],
        "readers 100 1 kafka": [{"p50": 3}],
    }
    assert list(lost_rows(tables.results(document_of(runs)).comparisons)) == [
        ["lone requests on Kafka's port", "Kafka", "a second", "2", "1"],
        ["a record to 100 readers", "Kafka", "ms", "3", "4"],
    ]


def test_only_logd_is_compared_with_the_baseline_and_never_with_a_zero():
    runs = {
        "lone kafka 1 logd": [{"p50": 1.25, "rate": 5}],
        "lone kafka 1 baseline": [{"p50": 2.5, "rate": 0}],
        "lone kafka 1 kafka": [{"p50": 9, "rate": 5}],
    }
    assert tables.beside_baseline({"runs": runs}).splitlines()[2:] == [
        "| lone kafka 1: median, ms | 1.25 | 2.5 | 0.50 | 0.50 | 0.50 |"
    ]
