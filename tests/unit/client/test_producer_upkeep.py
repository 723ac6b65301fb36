"""A producer that runs for long: it forgets idle topics, and warns of what fails unnoticed."""

from __future__ import annotations

import pytest
from logd_client._core.producer.accumulator import TOPICS_KEPT
from logd_wire.errors import ErrorCode, LogdError, error_for

from tests.unit.client.facades import SERVERS, Facades
from tests.unit.client.fake_cluster import refusals
from tests.unit.client.harness import World, run


def test_idle_topics_are_forgotten_and_take_records_again() -> None:
    async def main() -> None:
        world = World()
        engine = world.producer()
        logs = [world.cluster.create(f"t{n}")[0] for n in range(TOPICS_KEPT + 10)]
        for n in range(len(logs)):
            await engine.wait(*await engine.send(f"t{n}", b"early"))
        accumulator = engine.accumulator
        stale = [accumulator.topics["t0"], accumulator.topics["t1"]]
        await world.clock.sleep_ms(1_600_000)
        assert len(accumulator.topics) == len(engine.cluster.metadata.topics) == TOPICS_KEPT
        await engine.wait(*await engine.send("t0", b"late"))
        # Callers that found their topic just before it was forgotten.
        for topic in stale:
            accumulator.append(topic, topic.queues[0], 0, None, b"stale", ())
        await engine.flush()
        assert logs[0].values() == [b"early", b"late", b"stale"]
        assert logs[1].values() == [b"early", b"stale"]
        await engine.close()

    run(main, limit_s=2_000)


def test_failures_are_logged_together(caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> None:
        world = World()
        world.cluster.create("t")
        world.cluster.refuse = lambda _: error_for(ErrorCode.INVALID_RECORD, "scripted")
        engine = world.producer()
        for _ in range(4):
            await engine.send("t", b"v")
            await engine.flush()
        await engine.close()

    run(main)
    assert [line.partition(":")[0] for line in caplog.messages if "scripted" in line] == [
        "delivery of 1 record failed",
        "delivery of 3 records failed",
    ]


@pytest.mark.parametrize(("seconds", "code"), [(1, ErrorCode.CLOSED), (200, ErrorCode.TIMEOUT)])
def test_the_parts_of_a_batch_end_with_it(seconds: int, code: ErrorCode) -> None:
    async def main() -> None:
        world = World()
        world.cluster.create("t")
        once = refusals(ErrorCode.INVALID_RECORD)
        world.cluster.refuse = lambda sent: once(sent) or error_for(ErrorCode.OVERLOADED, "busy")
        engine = world.producer()
        places = [await engine.send("t", b"v", key=key) for key in (b"k", None)]
        await world.clock.sleep_ms(seconds * 1000)
        await engine.close()
        outcomes = [batch.outcome(index) for batch, index in places if batch.done]
        codes = [each.code for each in outcomes if isinstance(each, LogdError)]
        assert codes == [code, ErrorCode.INVALID_RECORD]
        assert engine.accumulator.used_bytes == 0

    run(main)


def test_a_close_without_time_is_no_error_when_nothing_is_pending(logd: Facades) -> None:
    (log,) = logd.cluster.create("t")
    for _ in range(10):
        producer = logd.Producer(SERVERS)
        producer.send_and_wait("t", b"v")
        producer.close(0)
    assert len(log.values()) == 10
