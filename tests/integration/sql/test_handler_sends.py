"""The sends of the synchronous consumer's handlers, with real threads and with `database=`."""

import asyncio

import pytest
from logd_client import InvalidRecordError, on_error

from tests.integration.sql import test_run_policies
from tests.integration.sql.scenes import effect, effects

run = test_run_policies.run


@pytest.fixture
def forward(admin, topic, producer):
    """Sends a record to a topic that refuses the value b."""
    admin.create_topic(f"{topic}.out", partitions=1, config={"cleanup.policy": "compact"})
    return lambda it: producer.send(f"{topic}.out", "v", key=None if it.value == b"b" else "k")


@pytest.mark.parametrize("concurrency", [1, 4])
@pytest.mark.parametrize("time_limit", [None, 60])
@pytest.mark.parametrize("kind", ["function", "to_thread"])
def test_the_next_run_begins_at_the_refused_send(run, forward, concurrency, time_limit, kind):
    handler = forward if kind == "function" else lambda it: asyncio.to_thread(forward, it)
    with pytest.raises(InvalidRecordError):
        run(handler, concurrency=concurrency, time_limit=time_limit)
    again = []
    run(lambda record: again.append(record.value))
    assert again == [b"b", b"c"]


def test_a_refused_send_rolls_back_the_rows_of_its_record(run, forward, db):
    def handle(tx, record):
        effect(tx, record.value.decode())
        forward(record)

    run(handle, database=db, on_error=on_error.skip())
    assert effects(db) == ["a", "c"]
