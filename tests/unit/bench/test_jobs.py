"""The tables of the job benchmark."""

import json

import pytest

from bench.jobs import tables
from bench.publish import publish_part
from tests.unit.bench.pages import DETAILS, copy_pages


def rounds(*rates):
    cpu = {"both.sender": 1, "both.server": 2, "both.worker": 3}
    return [{"send": 90_000, "both": rate, **cpu} for rate in rates]


def test_medians_are_compared_with_the_fastest_peer_and_replace_only_their_section(tmp_path):
    copy_pages(tmp_path)
    page = tmp_path / DETAILS
    before = page.read_text()
    document = {
        "machine": {"cores": 2, "processor": "x", "load_1m": 0},
        "versions": {},
        "skipped": {"celery-redis": "no pip"},
        "runs": {
            "logd-coroutine": rounds(10_000, 40_000, 100_000),
            "arq": rounds(1_000),
            "dramatiq-redis": rounds(10_000),
            "latency": [{"without.p50": 4, "without.p99": 21, "without.steal": 7}],
        },
    }
    (tmp_path / "jobs.json").write_text(json.dumps(document))
    goals = publish_part("jobs", tmp_path, tmp_path)
    assert [row.split()[-2] for row in goals.splitlines()[2:]] == ["met", "MISSED", "met", "MISSED"]
    streams, _, jobs = page.read_text().partition("<!-- bench: jobs -->")
    assert before.startswith(streams)
    assert "coroutine | 90 000 |  | 40 000 | 4.00 | 1 + 2 + 3 |" in jobs
    latency = "| one node | 4.0 | 21.0 | 7.0 |"
    assert latency in str(tables.results(document))
    assert latency not in streams + jobs, "bench.single publishes it"
    assert "Failed or not installed: celery-redis." in jobs


def test_a_folder_without_results_is_named(tmp_path):
    with pytest.raises(ValueError, match="holds no results"):
        publish_part("jobs", tmp_path, tmp_path)
