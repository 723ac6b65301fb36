"""Unmodified client libraries give the same transcript on logd and on Kafka."""

from __future__ import annotations

import pytest

from tests.compat.kafka_clients import scenario
from tests.compat.kafka_clients.programs import HEAVY, HERE, LIGHT, running

pytestmark = pytest.mark.xdist_group("kafka-clients")


MARKS = {"confluent-classic": pytest.mark.essential} | dict.fromkeys(HEAVY, pytest.mark.long)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=MARKS.get(name, ())) for name in (*LIGHT, *HEAVY)]
)
def test_scenario_on_logd(on_logd, name):
    with running(name, on_logd) as client:
        scenario.run(client)


@pytest.mark.long
@pytest.mark.parametrize("name", [*LIGHT, *HEAVY])
def test_scenario_on_kafka(on_kafka, name):
    with running(name, on_kafka) as client:
        scenario.run(client)


def test_the_lock_file_works_with_any_registry():
    assert "://" not in (HERE / "kafkajs/package-lock.json").read_text()
