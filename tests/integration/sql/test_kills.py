"""Programs that are killed at every step."""

import json
import subprocess
import sys

import pytest

from tests.integration.sql.scenes import effects, query, values
from tests.support.samples import long_case


def on(*databases):
    return pytest.mark.parametrize("database_url", databases, indirect=True)


def survive(scene, url, address, topic):
    """The inputs that the victims have had."""
    command = [sys.executable, "-m", "tests.integration.sql.victim", scene, url, address, topic]
    steps = int(subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=110).stdout)
    assert steps > 6
    return [f"{number}.{index}" for number in range(1, steps + 1) for index in range(2)]


@on("sqlite", long_case("postgres"))
def test_a_consumer_killed_at_every_step_has_each_effect_once(db, database_url, address, topic):
    inputs = survive("run", database_url, address, topic)
    assert effects(db) == sorted(inputs)


@on(long_case("sqlite"), long_case("postgres"))
def test_a_function_killed_at_every_step_has_each_effect_once(db, database_url, address, topic):
    inputs = survive("idempotent", database_url, address, topic)
    assert effects(db) == sorted(inputs)


@on("postgres", long_case("sqlite"))
def test_a_relay_killed_at_every_step_sends_once_in_order(db, database_url, address, topic):
    inputs = survive("records", database_url, address, topic)
    assert values(address, topic) == inputs
    assert query(db, "SELECT * FROM logd_outbox") == []


@on("sqlite", long_case("postgres"))
def test_a_relay_killed_at_every_step_adds_each_job_once(db, database_url, address, logd_prefix):
    name = f"{logd_prefix}q"
    inputs = survive("jobs", database_url, address, name)
    # The log shows a second copy even where the queue has dropped it for its id.
    assert [json.loads(value)["name"] for value in values(address, name)] == inputs
    assert query(db, "SELECT * FROM logd_outbox") == []
