"""The queries of the Grafana dashboard and of the alerts, against what a node exports."""

import asyncio
import itertools
import json
import re

import pytest
from prometheus_client.parser import text_string_to_metric_families

from logd.backups.folder import Folder
from logd.backups.repeating import ContinuousBackup
from logd.cli.actions.backup_port import BackupEndpoints
from logd.cli.actions.mirror_port import MirrorEndpoints
from logd.http.exposition import process_metrics, render
from logd.http.sync_times import SyncTimes
from logd.http.watch import NodeWatch
from logd.mirror.running import Health
from logd.mirror.topic_state import TopicState
from logd.observe import METRICS, MetricKind
from logd.runtime.pacing import unpaced
from logd.testing import run
from tests.architecture.sources import ROOT
from tests.integration.http.test_alerts import FILES, RULES
from tests.support.promtool import evaluate
from tests.support.queue_metrics import add_failed

DASHBOARD = json.loads((ROOT / "cluster/grafana-dashboard.json").read_text())
PANELS = DASHBOARD["panels"]
TARGETS = [target for panel in PANELS for target in panel.get("targets", ())]
VARIABLES = {"$job": "logd", "$instance": ".*", "$__rate_interval": "5m"}

#: The labels of each series. Prometheus adds `up`, and prometheus-client those of the process.
SERIES = {"up": (), "process_cpu_seconds_total": (), "process_resident_memory_bytes": ()}
for _metric in METRICS.values():
    if _metric.kind is MetricKind.HISTOGRAM:
        SERIES[f"{_metric.name}_bucket"] = (*_metric.labels, "le")
    else:
        SERIES[_metric.name] = _metric.labels
for _family in (
    *BackupEndpoints(ContinuousBackup(Folder(ROOT), None, 60)).collect(),
    *MirrorEndpoints(Health(topics={"orders": TopicState(lag=0)}), "kafka:9092").collect(),
):
    SERIES |= {sample.name: tuple(sample.labels) for sample in _family.samples}

_GROUPING = r"\b(?:by|without|on|ignoring) ?\((.*?)\)"


def unknown_names(query, text=""):
    """The metrics of `query` that do not exist, and the labels that theirs lack, also in `text`."""
    query = re.sub(r'".*?"|\[.*?\]', "", query)
    bare = re.sub(rf"{_GROUPING}|{{.*?}}|\w+ ?\(", " ", re.sub(r"\w+ (?=by)", "", query))
    metrics = set(re.findall(r"\b[a-z]\w*", bare)) - {"and", "or", "unless"}
    grouped = re.findall(r"\w+", " ".join(re.findall(_GROUPING, query)))
    grouped += re.findall(r"{{ ?(?:\$labels\.)?(\w+) ?}}", text)
    unknown = metrics - set(SERIES)
    for metric in metrics - unknown:
        selected = re.findall(r"\w+", " ".join(re.findall(rf"\b{metric}{{(.*?)}}", query)))
        unknown |= {*grouped, *selected} - {"job", "instance", *SERIES[metric]}
    return unknown if metrics else {"no metric"}


@pytest.mark.parametrize(
    ("query", "text", "unknown"),
    [
        ('sum by (queue) (rate(logd_queue_added_total{job="a_b"}[5m]))', "{{queue}}", ""),
        ("sum(rate(logd_queue_added[5m])) or node_up", "", "logd_queue_added node_up"),
        ("sum by (topic) (logd_queue_jobs)", "", "topic"),
        ('logd_queue_jobs{status="failed"}', "", "status"),
        ("logd_queue_jobs", "{{name}} {{ $labels.group }} {{ $value }}", "name group"),
        ("vector(1)", "", None),
    ],
)
def test_an_unknown_name_is_seen(query, text, unknown):
    assert unknown_names(query, text) == ({"no metric"} if unknown is None else {*unknown.split()})


def test_queries_name_only_metrics_and_labels_that_exist():
    queries = [(target["expr"], target.get("legendFormat", "")) for target in TARGETS]
    queries += [(rule["expr"], rule["annotations"]["summary"]) for rule in RULES.values()]
    for variable in DASHBOARD["templating"]["list"][1:]:
        series, label = re.fullmatch(r"label_values\((.+), (\w+)\)", variable["query"]).groups()
        queries.append((series, "{{" + label + "}}"))
    assert {query: names for query, text in queries if (names := unknown_names(query, text))} == {}


async def scrape_of_a_busy_node(cluster):
    node, syncs = cluster.process.node, SyncTimes()
    watch = NodeWatch(node.config, node.ports, syncs, version="1")
    watch.serves(node, ())
    syncs.record("partitions/orders-0", 1_000_000)
    await cluster.create_topic("orders")
    await cluster.producer().send_and_wait("orders", b"tea")
    consumer = cluster.consumer("orders", group_id="billing", auto_offset_reset="earliest")
    await consumer.getone()
    await consumer.commit()
    await add_failed(cluster.app().queue("emails"), 1)
    # The gRPC edge counts requests, and a cluster in memory has none.
    node.meters.requests.of("Produce").ok_durations.observe(1_000_000)
    node.meters.requests.of("Produce").failures["NOT_LEADER"] = 1
    await asyncio.sleep(30)
    return unpaced(render(await watch.snapshot(), {}, "", process_metrics())).body.decode()


def test_every_panel_shows_something_of_a_real_scrape(tmp_path):
    series = [{"series": 'up{job="logd",instance="one"}', "values": "1x5"}]
    for family in text_string_to_metric_families(run(scrape_of_a_busy_node)):
        for sample in family.samples:
            labels = sample.labels | {"job": "logd", "instance": "one"}
            name = sample.name + "{" + ",".join(f'{k}="{v}"' for k, v in labels.items()) + "}"
            step = 0 if family.type == "gauge" else sample.value
            series.append({"series": name, "values": f"{sample.value:f}+{step:f}x5"})
    checks = [
        {
            # A quantile of nothing is not a number, and fails the comparison.
            "expr": re.sub(r"\$\w+", lambda at: VARIABLES[at[0]], f"group(({query}) >= 0)"),
            "eval_time": "5m",
            "exp_samples": [{"labels": "{}", "value": 1}],
        }
        for query in (target["expr"] for target in TARGETS)
    ]
    quiet = [{"alertname": name, "eval_time": "5m"} for name in RULES if "FailedJobs" not in name]
    test = {"input_series": series, "promql_expr_test": checks, "alert_rule_test": quiet}
    evaluate(tmp_path, rule_files=FILES, tests=[{"interval": "1m", **test}])


def test_panels_have_their_own_place_and_the_chosen_data_source():
    assert len({panel["id"] for panel in PANELS}) == len(PANELS)
    cells = [
        cell
        for at in (panel["gridPos"] for panel in PANELS)
        for cell in itertools.product(
            range(at["x"], at["x"] + at["w"]), range(at["y"], at["y"] + at["h"])
        )
    ]
    assert len(set(cells)) == len(cells) and max(cells)[0] == 23
    for panel in (panel for panel in PANELS if panel["type"] != "row"):
        assert panel["datasource"]["uid"] == "${datasource}"
        assert all('job="$job"' in target["expr"] for target in panel["targets"])
