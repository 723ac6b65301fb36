"""What logging sends, or a block of `incidental_sends`, decides no record's or job's outcome."""

import asyncio
import contextlib
import contextvars
import copy
import logging
import logging.handlers
import sys
from unittest import mock

import pytest
from logd_client import ConfigError, JobFailedError, LogdError, incidental_sends

from tests.integration.jobs.scenes import now
from tests.integration.transactions.client_scenes import committed, in_memory
from tests.integration.transactions.test_handler_sends import TEN, Forwarder, every_way


class ToTopic(logging.Handler):
    """Sends each line in a task, and without the key that `out` demands."""

    def __init__(self, producer):
        super().__init__()
        self.producer, self.tasks = producer, []

    def emit(self, _record):
        self.put_nowait(None)

    def put_nowait(self, _record):
        self.tasks.append(asyncio.create_task(self.producer.send("out", "line")))


class WithOwnHandle(ToTopic):
    def handle(self, record):
        self.emit(record)


def logger_with(handler):
    logger = logging.Logger("shop")
    logger.addHandler(handler)
    return logger


async def log(producer, how="emit"):
    """Returns once the line is with the producer."""
    sink = (WithOwnHandle if how == "handle" else ToTopic)(producer)
    if how == "block":
        with incidental_sends():
            await producer.send_many("out", ["metric"])
            sink.emit(None)
    elif how == "flush":
        buffer = logging.handlers.MemoryHandler(10, target=sink)
        logger_with(buffer).warning("hello")
        buffer.flush()
    else:
        logger_with(logging.handlers.QueueHandler(sink) if how == "queue" else sink).error("hello")
    (task,) = sink.tasks
    await task


@pytest.mark.parametrize("how", ["emit", "handle", "flush", "queue", "block"])
@in_memory
async def test_only_the_failure_of_its_own_output_stops_a_run(cluster, how):
    service = await Forwarder(cluster, "records").prepare()
    service.refusals[5] = 1

    async def each_record(record):
        await log(service.producer, how)
        await service.send(record)

    with pytest.raises(LogdError, match="key"):
        await service.run(each_record=each_record)
    assert await committed(cluster) == 5


@every_way
@in_memory
async def test_no_commit_waits_for_a_log_that_is_down(cluster, way):
    service = await Forwarder(cluster, way).prepare()
    service.send = lambda _: log(service.producer)
    if way == "batches":
        service.each_batch = service.send
    service.cut_output()
    await asyncio.wait_for(service.run(until_end=True), 5)
    assert await committed(cluster) == len(TEN)
    service.mend_output()


@pytest.mark.parametrize("options", [{}, {"time_limit": 60}], ids=["plain", "supervised"])
@in_memory
async def test_a_job_is_done_although_its_log_is_down(cluster, options):
    service, app, runs = await Forwarder(cluster, "records").prepare(), cluster.app(), []

    @app.queue("q").task(attempts=2, **options)
    async def charge(sends: bool):
        runs.append(sends)
        await log(service.producer)
        if sends:
            await service.producer.send("out", "refused")

    async with cluster.worker(app):
        service.cut_output()
        begin_s = now()
        await (await charge.send(False)).result()
        assert now() - begin_s < 5
        service.mend_output()
        with pytest.raises(JobFailedError, match="key"):
            await (await charge.send(True)).result()
    assert runs == [False, True, True]


@in_memory
async def test_a_logging_handler_finds_its_caller_behind_the_frames_of_logging(cluster):
    service, callers = await Forwarder(cluster, "records").prepare(1), []

    class Intercept(logging.Handler):
        def emit(self, _record):
            callers.append(sys._getframe(6).f_code.co_name)

    async def each_record(_record):
        logger_with(Intercept()).warning("hello")

    await service.run(each_record=each_record, until_end=True)
    await each_record(None)
    assert callers == ["each_record"] * 2


@pytest.mark.parametrize("fails", [False, True])
@in_memory
async def test_a_logging_handler_changes_its_callers_context_except_for_the_sends(cluster, fails):
    service, seen = await Forwarder(cluster, "records").prepare(1), []
    trail = contextvars.ContextVar("trail", default=())

    class Breadcrumbs(logging.Handler):
        def emit(self, record):
            trail.set((*trail.get(), record.msg))
            if fails:
                raise KeyError

    async def each_record(_record):
        for line in ("one", "two"):
            try:
                logger_with(Breadcrumbs()).warning(line)
            except KeyError as error:
                seen.append(error)
        seen.append(trail.get())
        await service.producer.send("out", "output without a key")

    with pytest.raises(LogdError, match="no key"):
        await service.run(each_record=each_record, until_end=True)
    assert (seen.pop(), len(seen)) == (("one", "two"), 2 * fails)


@pytest.mark.parametrize("method", ["Handler.handle", "Logger.callHandlers"])
@in_memory
async def test_a_test_can_mock_a_method_of_logging_after_a_run(cluster, method):
    service = await Forwarder(cluster, "records").prepare(1)
    await service.run(each_record=lambda _: None, until_end=True)
    with mock.patch(f"logging.{method}", autospec=True) as mocked:
        logger_with(logging.Handler()).warning("hello")
    assert mocked.call_args.args[1].msg == "hello"
    assert copy.deepcopy(logging.Handler.handle) is logging.Handler.handle


def test_a_block_cannot_be_shared_while_it_is_in_use():
    block = incidental_sends()
    with contextlib.suppress(KeyError), block:
        raise KeyError
    with block, pytest.raises(ConfigError, match="in use"), block:
        pass
