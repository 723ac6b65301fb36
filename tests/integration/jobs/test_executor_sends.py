"""What a stream's handler sends through `run_in_executor` is its own send."""

import asyncio
import logging
from concurrent.futures import Executor, ThreadPoolExecutor

import pytest
from logd_client import Admin, Consumer, LogdError, Producer, aio
from logd_client._core.sends import Sends
from logd_client._executors import tracking_sends, with_sends
from logd_client._jobs.loop_guard import guarded

from tests.integration.jobs import test_processes

node = test_processes.node


@pytest.mark.parametrize("concurrency", [1, 2])
@pytest.mark.parametrize("is_blocking", [False, True])
@pytest.mark.parametrize("has_pool", [False, True])
def test_a_refused_send_stops_the_run(node, concurrency, is_blocking, has_pool):
    topic = f"keyed-{concurrency}-{is_blocking}-{has_pool}"
    options = {"bootstrap_servers": node.grpc, "auto_offset_reset": "earliest"}
    with Admin(node.grpc) as admin:
        admin.create_topic(topic, partitions=1, config={"cleanup.policy": "compact"})

    async def handle(record):
        loop = asyncio.get_running_loop()
        await loop.run_in_executor(pool if has_pool else None, producer.send, topic, "v")

    async def run():
        async with aio.Consumer(topic, **options) as consumer:
            await consumer.run(handle, concurrency=concurrency, until_end=True)

    def run_blocking():
        with Consumer(topic, **options) as consumer:
            consumer.run(handle, concurrency=concurrency, until_end=True)

    with Producer(node.grpc) as producer, ThreadPoolExecutor(1) as pool:
        producer.send_and_wait(topic, "v", key="k")
        with pytest.raises(LogdError, match="compact"):
            run_blocking() if is_blocking else asyncio.run(run())


@pytest.mark.parametrize("concurrency", [1, 2])
def test_a_refused_log_line_of_a_function_does_not_stop_the_run(node, concurrency):
    topic, sent = f"logged-{concurrency}", []
    with Admin(node.grpc) as admin:
        admin.create_topic(topic, partitions=1, config={"cleanup.policy": "compact"})

    class ToTopic(logging.Handler):
        def emit(self, record):
            sent.append(producer.send(topic, record.getMessage()))

    (logger := logging.Logger("shop")).addHandler(ToTopic())
    options = {"bootstrap_servers": node.grpc, "auto_offset_reset": "earliest"}
    with Producer(node.grpc) as producer, Consumer(topic, **options) as consumer:
        producer.send_and_wait(topic, "v", key="k")
        consumer.run(logger.error, concurrency=concurrency, until_end=True)
        with pytest.raises(LogdError, match="compact"):
            sent[0].result()


def test_a_pool_that_may_pickle_gets_the_function_itself():
    with Sends():
        assert with_sends(Executor(), print) is print


@pytest.mark.parametrize("kinds", [(tracking_sends, guarded), (guarded, tracking_sends)])
def test_the_last_of_a_run_and_a_worker_restores_the_loop(kinds):
    with asyncio.Runner() as runner:
        loop = runner.get_loop()
        first, second = (kind(loop) for kind in kinds)
        first.__enter__()
        with second:
            first.__exit__(None, None, None)
            assert "run_in_executor" in vars(loop)
        assert "run_in_executor" not in vars(loop)
