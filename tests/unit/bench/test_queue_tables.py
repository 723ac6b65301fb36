"""The tables of the benchmarks of BullMQ, of flows, of links, and of jobs beside a baseline."""

import json

from bench.jobs.tables import beside_baseline
from bench.publish import publish_part
from tests.unit.bench.pages import DETAILS, copy_pages


def published(name, runs, folder):
    """The verdicts and the page."""
    copy_pages(folder)
    machine = {"cores": 2, "processor": "x", "load_1m": 0}
    document = {"machine": machine, "versions": {}, "skipped": {}, "runs": runs, "jobs": 1}
    (folder / f"{name}.json").write_text(json.dumps(document))
    verdicts = [row.split()[-2] for row in publish_part(name, folder, folder).splitlines()[2:]]
    return verdicts, (folder / DETAILS).read_text()


def test_bullmq_is_compared_round_by_round_with_the_peers_that_ran(tmp_path):
    def one_round(bulk, work):
        cpu = {f"both.{role}": 1 for role in ("sender", "server", "worker")}
        return {"bulk": bulk, "work": work, "both": 1, "single": 1, **cpu}

    runs = {
        "logd": [one_round(bulk, 9) for bulk in (10, 200, 900)],
        "redis-sync": [one_round(bulk, 10) for bulk in (20, 50, 300)],
    }
    verdicts, page = published("bullmq", runs, tmp_path)
    assert verdicts == ["met", "MISSED", "met", "met"]
    assert "| `addBulk` | 200 | 50 |  | 3.00 | 0.50 | 4.00 |  |" in page


def test_the_goal_of_idle_schedules_counts_the_whole_node(tmp_path):
    runs = {"schedules": [{"without": 0.04, "with": 0.06, "without.mb": 70, "with.mb": 80}]}
    verdicts, page = published("flows", runs, tmp_path)
    assert verdicts == ["MISSED"]
    assert "| 10 000 schedules | 0.060 | 80 |" in page


def test_a_baseline_is_compared_round_by_round():
    runs = {
        "logd-blocking": [{"send": rate} for rate in (10, 200, 900)],
        "logd-blocking baseline": [{"send": rate} for rate in (20, 50, 300)],
        "arq": [{"send": 1}],
    }
    rows = beside_baseline({"runs": runs}).splitlines()[2:]
    assert rows == ["| logd-blocking: send | 200 | 50 | 3.00 | 0.50 | 4.00 |"]


def test_a_benchmark_replaces_only_its_own_rows_of_the_faster_peers(tmp_path):
    def rows(page):
        table = page.partition("<!-- bench: faster peers -->")[2].partition("<!-- /bench")[0]
        return table.strip().splitlines()

    runs = {
        "1mbit logd": [{"produce": 9.1, "consume": 10.5, "commit": 1}],
        "1mbit confluent-kafka": [{"produce": 10, "consume": 10, "commit": 1}],
    }
    copy_pages(tmp_path)
    others = [row for row in rows((tmp_path / DETAILS).read_text()) if "[links]" not in row]
    *kept, last = rows(published("links", runs, tmp_path)[1])
    assert kept == others
    assert last.endswith("40 ms, 6 partitions: produce | confluent-kafka |")


def test_a_link_has_goals_for_both_rates_and_for_the_commit(tmp_path):
    runs = {
        "1mbit logd": [{"produce": 9.1, "consume": 8.9, "commit": 1.1}],
        "1mbit confluent-kafka": [{"produce": 10, "consume": 10, "commit": 0.1}],
    }
    verdicts, page = published("links", runs, tmp_path)
    assert verdicts == ["met", "MISSED", "MISSED"]
    assert "| 1 Mbit/s, 40 ms, 6 partitions: logd | 9.1 | 8.9 | 1.1 |" in page
