"""The tables of `python -m bench`, from results that are made up."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest

from bench import markdown
from bench.figures import NOTES
from bench.grid import LANES, QUICK
from bench.histogram import Histogram
from bench.plots import bars
from bench.publish import publish
from bench.session import medians_of
from tests.unit.bench.pages import DETAILS, copy_pages

GROUPS = {group.name: group for group in QUICK}
SESSION: dict[str, Any] = {
    "date": "2026-01-01 00:00 UTC",
    "minutes": 1.5,
    "command": "python -m bench",
    "machine": {
        "cores": 2,
        "processor": "a <processor>",
        "memory_bytes": 2**34,
        "kernel": "6.1",
        "load_1m": 0.1,
    },
    "versions": {"python": "3.11", "kafka": "4.0"},
}


def result(group: str, lane: str, rate: int, *, latency_ns: int = 0) -> dict[str, Any]:
    latency = Histogram()
    if latency_ns:
        latency.record(latency_ns, 100)
    phase = {
        "records": rate,
        "seconds": 1.0,
        "records_per_second": rate,
        "megabytes_per_second": rate / 1e4,
        "client_cpu_seconds": 0.5,
        "server_cpu_seconds": 0.25,
        "latency_ms": latency.summary_ms() or None,
        "compiler_cpu_seconds": 0.0,
        "client_start_bytes": 2**20,
        "client_peak_bytes": 2**25,
        "settings": {"linger.ms": 50},
        "client": {"client": "1.0"},
    }
    return {
        "group": asdict(GROUPS[group]),
        "lane": asdict(LANES[lane]),
        "task": {"rate": 1_000.0 if latency_ns else 0.0},
        "send": phase,
        "read": dict(phase),
        "server_settings": {"flush": "none"},
        "warm_up": [[1_000, 2_000]],
        **SESSION,
    }


def test_medians_are_by_lane() -> None:
    documents = [result("unsynced", "redis", rate) for rate in (1, 5, 3)]
    assert medians_of(documents, "unsynced", "send") == {"redis": 3}
    assert medians_of(documents, "synced", "send") == {}


@pytest.mark.parametrize(
    ("client", "server", "idle"), [(0.2, 0.1, True), (0.9, 0.1, False), (0.2, 0.9, False)]
)
def test_a_lane_that_waits_is_flagged(client: float, server: float, idle: bool) -> None:
    document = result("unsynced", "confluent", 155_000)
    document["read"] |= {"client_cpu_seconds": client, "server_cpu_seconds": server}
    assert (NOTES["†"] in markdown.results([document])) == idle


def test_a_cold_jvm_is_flagged() -> None:
    documents = everyday()
    assert "‡" not in markdown.results(documents)
    assert "understates" not in markdown.headline(documents)
    for kafka in documents[2:]:
        kafka["send"]["compiler_cpu_seconds"] = 0.22
    assert NOTES["‡"] in markdown.results(documents)
    assert "understates Kafka" in markdown.headline(documents)


def test_the_latency_of_a_cold_jvm_is_flagged() -> None:
    kafka = result("end-to-end", "confluent", 1_000, latency_ns=10**6)
    assert "‡" not in markdown.results([kafka])
    kafka["send"]["compiler_cpu_seconds"] = 0.22
    assert "| Kafka, confluent-kafka ‡ |" in markdown.results([kafka])


def everyday() -> list[dict[str, Any]]:
    rates = {"logd-each": 500, "logd-bulk": 900, "confluent-each": 250, "confluent": 250}
    documents = [result("everyday", lane, 1_000 * rate) for lane, rate in rates.items()]
    documents[2]["read"]["records_per_second"] = 600_000
    documents[3]["read"]["records_per_second"] = 800_000
    return documents


def test_like_is_compared_with_like() -> None:
    assert markdown.faster_peers(everyday()).splitlines()[2:] == [
        "| Everyday, one node: logd iterate | Kafka, confluent-kafka poll | 1 000 a second "
        "| 600 | 500 |"
    ]


def test_a_peer_with_a_shorter_wait_is_faster() -> None:
    waits_ms = {"logd-each": 3, "confluent": 2, "confluent-logd": 1}
    documents = [
        result("end-to-end", lane, 1_000, latency_ns=ms * 10**6) for lane, ms in waits_ms.items()
    ]
    (row,) = markdown.faster_peers(documents).splitlines()[2:]
    assert ": logd iterate | Kafka, confluent-kafka consume | ms | 2" in row


def test_results_replace_the_figures_of_the_documents(tmp_path: Path) -> None:
    copy_pages(tmp_path)
    with pytest.raises(ValueError, match="no results of 'confluent-each'"):
        publish(everyday()[:2], tmp_path)
    publish([*everyday(), result("unsynced", "logd-bulk", 7_777_000)], tmp_path)
    readme, manual = (
        (tmp_path / n).read_text() for n in ("README.md", "docs/operating/performance.md")
    )
    details = (tmp_path / DETAILS).read_text()
    assert "reaches 250 000 and 600 000" in readme
    assert readme.count("**Speed:**") == 1
    assert details.count("| Writing |") == 2
    assert "| Everyday, one node | 1 | **500** (1.00 + 0.50) |  | **900** " in details
    assert "## Method" in manual
    assert "**7 800**" in details
    assert "**7 800**" not in manual
    assert "writes 500 000 JSON records a second" in manual
    assert (tmp_path / "docs/operating/performance.svg").read_text().count("<rect") == 7


def test_everyday_results_leave_the_other_rates_and_their_commit(tmp_path: Path) -> None:
    def other_lines() -> list[str]:
        lines = (tmp_path / DETAILS).read_text().split("### Other workloads")[1].splitlines()
        return [line for line in lines if not line.startswith("| [everyday]")]

    copy_pages(tmp_path)
    before = other_lines()
    publish([each | {"commit": "abc123"} for each in everyday()], tmp_path)
    assert other_lines() == before
    details = (tmp_path / DETAILS).read_text()
    assert details.count("commit `abc123`") == 1
    assert "| Everyday, one node: logd iterate | Kafka, confluent-kafka poll |\n" in details


def test_a_rate_of_kafka_is_shown_once() -> None:
    rates = {"confluent": 321_000, "confluent-logd": 642_000}
    text = markdown.results([result("unsynced", lane, rate) for lane, rate in rates.items()])
    assert text.count("**320**") == text.count("**640**") == text.count("| 2.00 |") == 2


def test_the_chart_is_well_formed() -> None:
    drawn = bars("a & b", [("logd <x>", 10.0, 8.0, 12.0), ("other", 5.0, 5.0, 5.0)])
    ElementTree.fromstring(drawn)
    assert drawn.count("<rect") == 2
