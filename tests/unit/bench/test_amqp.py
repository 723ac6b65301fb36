"""The tables of the AMQP benchmark."""

import json

from bench.publish import publish_part
from tests.unit.bench.pages import DETAILS, copy_pages


def one_round(rate_in, rate_out, p99):
    phases, sides = ("in", "out", "single"), {"client": 1, "server": 2}
    cpu = {f"{phase}.{side}": us for phase in phases for side, us in sides.items()}
    return {"in": rate_in, "out": rate_out, "p50": 1, "p99": p99, "steal": 0, **cpu}


def test_goals_compare_the_medians_of_lanes_that_both_servers_ran(tmp_path):
    copy_pages(tmp_path)
    runs = {
        "one pika logd-amqp": [one_round(rate, 50, 3) for rate in (10, 200, 900)],
        "one pika rabbitmq": [one_round(100, 100, 2)],
        "leader pika logd-amqp": [one_round(1, 1, 1)],
    }
    machine = {"cores": 2, "processor": "x", "load_1m": 0}
    document = {"machine": machine, "versions": {}, "skipped": {}, "runs": runs}
    (tmp_path / "amqp.json").write_text(json.dumps(document))
    goals = publish_part("amqp", tmp_path, tmp_path)
    assert [row.split()[-2] for row in goals.splitlines()[2:]] == ["met", "MISSED", "MISSED"]
    row = "| pika, one node | **200** (1 + 2) | **100** (1 + 2) | 2.00 | **50** (1 + 2) |"
    assert row in (tmp_path / DETAILS).read_text()
    assert "| pika, one node: out | RabbitMQ |\n" in (tmp_path / DETAILS).read_text()
