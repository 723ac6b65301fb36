"""The alerts of docs/metrics.md, evaluated by Prometheus: silent before a fault, firing after."""

from __future__ import annotations

import asyncio
import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from logd.testing import run
from tests.architecture.sources import ROOT
from tests.support.open_transactions import OLDEST, completed, left_open, transaction_samples
from tests.support.queue_metrics import add_failed, queue_lines
from tools import gen_metrics

_ONE, _TWO = '{job="logd",instance="one"}', '{job="logd",instance="two"}'
_SYNCS = "logd_fsync_duration_seconds_bucket"
#: Series with a sample a minute. All is well until minute 10.
FAULTS: list[tuple[str, dict[str, str]]] = [
    ("a node is not ready", {"logd_node_up": "1x10 0x10"}),
    ("a node is not ready", {f"logd_node_up{_ONE}": "1x20", f"logd_node_up{_TWO}": "1x10 stale"}),
    ("a node is not ready", {f"logd_node_up{_ONE}": "1x20", f"up{_TWO}": "_x11 0x10"}),
    ("there are partitions without a leader", {"logd_cluster_leaderless_partitions": "0x10 1x10"}),
    (
        "acks=all is refused for want of replicas",
        {"logd_cluster_under_min_isr_partitions": "0x10 1x10"},
    ),
    (
        "replicas are behind for five minutes",
        {"logd_cluster_under_replicated_partitions": "0x7 1x13"},
    ),
    (
        "the disk fills up",
        {"logd_disk_free_bytes": "50x10 30x10", "logd_disk_free_min_bytes": "10x20"},
    ),
    (
        "the disk fills up",
        {"logd_disk_free_bytes": "50x10 0x10", "logd_disk_free_min_bytes": "0x20"},
    ),
    (
        "a queue has dead letters",
        {'logd_queue_jobs{state="failed"}': "0x10 1x10", 'logd_queue_jobs{state="done"}': "9x20"},
    ),
    ("a transaction holds readers back", {"logd_transaction_oldest_open_seconds": "0x8 60+60x11"}),
    ("data are damaged", {"logd_damaged_partitions": "0x10 1x10"}),
    (
        "a certificate expires within two weeks",
        {"logd_tls_certificate_expires_seconds": "1210230-60x20"},
    ),
    ("renewed certificates are refused", {"logd_tls_reload_failures_total": "0x7 1x2 7+6x10"}),
    (
        "syncs are slow",
        {
            _SYNCS + '{le="0.1"}': "0+9x10 90x10",
            _SYNCS + '{le="1"}': "0+9x20",
            _SYNCS + '{le="+Inf"}': "0+9x20",
        },
    ),
]
ALERTS = dict(re.findall(r"^\| ([^`|]+) \| `(.+)` \|$", gen_metrics.render(), re.MULTILINE))


def test_every_alert_has_a_fault() -> None:
    assert set(ALERTS) == {name for name, _ in FAULTS}


needs_promtool = pytest.mark.skipif(
    not shutil.which("promtool"), reason="needs promtool (package prometheus)"
)


@needs_promtool
def test_each_fault_raises_its_alert(tmp_path: Path) -> None:
    tests = [
        {
            "interval": "1m",
            "input_series": [{"series": key, "values": values} for key, values in series.items()],
            "promql_expr_test": [
                {"expr": f"count({ALERTS[name]})", "eval_time": when, "exp_samples": firing}
                for when, firing in (("10m", []), ("20m", [{"labels": "{}", "value": 1}]))
            ],
        }
        for name, series in FAULTS
    ]
    evaluate(tmp_path, tests=tests)


@needs_promtool
def test_the_shipped_rules_fire_on_the_failed_jobs_of_a_node(tmp_path: Path) -> None:
    """S-70. The node is scraped once a minute, with 0, 1, 10, 11 and 0 failed jobs."""

    async def scenario(cluster):
        queue, scrapes = cluster.app().queue("emails"), []
        for first, count in ((0, 0), (0, 1), (1, 9), (10, 1)):
            await add_failed(queue, count, first)
            scrapes.append(queue_lines(cluster))
        await queue.retry_failed()
        return [dict(map(str.split, lines)) for lines in (*scrapes, queue_lines(cluster))]

    def alert(severity, failed):
        summary = f"Failed jobs: {failed}. See `logd queue jobs emails --state failed`."
        labels = {"queue": "emails", "severity": severity}
        return {"exp_labels": labels, "exp_annotations": {"summary": summary}}

    scrapes = run(scenario)
    series = [{"series": key, "values": " ".join(s[key] for s in scrapes)} for key in scrapes[0]]
    expected = [
        {"alertname": name, "eval_time": f"{minute}m", "exp_alerts": [alert(level, n)] * (n > most)}
        for minute, n in enumerate((0, 1, 10, 11, 0))
        for name, level, most in (
            ("LogdQueueHasFailedJobs", "warning", 0),
            ("LogdQueueHasManyFailedJobs", "critical", 10),
        )
    ]
    test = {"interval": "1m", "input_series": series, "alert_rule_test": expected}
    evaluate(tmp_path, rule_files=[str(ROOT / "cluster/queue-alerts.yml")], tests=[test])


@needs_promtool
def test_the_shipped_rule_fires_while_a_transaction_holds_readers_back(tmp_path: Path) -> None:
    """The node is scraped once a minute; an operator aborts the transaction after three."""

    async def scenario(cluster):
        await cluster.create_topic("invoices")
        scrapes = []
        async with left_open(cluster, "billing-1"):
            for _ in range(4):
                scrapes.append(transaction_samples(cluster)[OLDEST])
                await asyncio.sleep(60.5)
            await cluster.admin().abort_transaction("billing-1")
            await completed(cluster)
        return [*scrapes, transaction_samples(cluster)[OLDEST]]

    summary = "Readers wait for a transaction. `logd cluster health` names it, and the remedy."
    alert = {"exp_labels": {"severity": "warning"}, "exp_annotations": {"summary": summary}}
    name = "LogdTransactionHoldsReadersBack"
    test = {
        "interval": "1m",
        "input_series": [{"series": OLDEST, "values": " ".join(map(str, run(scenario)))}],
        "alert_rule_test": [
            {"alertname": name, "eval_time": f"{minute}m", "exp_alerts": [alert] * fires}
            for minute, fires in enumerate((False, False, True, True, False))
        ],
    }
    evaluate(tmp_path, rule_files=[str(ROOT / "cluster/transaction-alerts.yml")], tests=[test])


def evaluate(folder: Path, **document: object) -> None:
    path = folder / "alerts.json"
    path.write_text(json.dumps(document))
    done = subprocess.run(
        ["promtool", "test", "rules", path], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
