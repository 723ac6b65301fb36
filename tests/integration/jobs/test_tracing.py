"""OpenTelemetry's SDK on the asyncio client, in a cluster in memory."""

import asyncio
import contextlib
import subprocess
import sys
import tomllib
from pathlib import Path
from pkgutil import resolve_name

import pytest
from logd_client import (
    ConfigError,
    Fail,
    JobFailedError,
    ProducerRecord,
    Retry,
    aio,
    on_error,
    otel,
)
from opentelemetry import baggage, context, trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind, StatusCode

from tests.integration.jobs.scenes import in_memory, results
from tests.support.lazy_functions import GENERATORS, each_lazy, never_runs

ROOT = Path(__file__).resolve().parents[3]
FOREIGN = b"00-" + b"ab" * 16 + b"-" + b"cd" * 8 + b"-01"


class Traces:
    def __init__(self):
        self.provider, self._exporter = TracerProvider(), InMemorySpanExporter()
        self.provider.add_span_processor(SimpleSpanProcessor(self._exporter))
        self.span = self.provider.get_tracer("test").start_as_current_span

    def named(self, name):
        return [span for span in self._exporter.get_finished_spans() if span.name == name]

    def ancestry(self, span):
        """The names of `span` and of its ancestors."""
        spans = {each.context.span_id: each for each in self._exporter.get_finished_spans()}
        names = [span.name]
        while span.parent and (span := spans.get(span.parent.span_id)):
            names.append(span.name)
        return names

    def of(self, name):
        return [self.ancestry(span) for span in self.named(name)]

    def mark(self, name="inner"):
        with self.span(name):
            pass


@pytest.fixture
def traces(caplog):
    made = Traces()
    otel.instrument(tracer_provider=made.provider)
    yield made
    otel.uninstrument()
    made.provider.shutdown()
    assert not [each for each in caplog.get_records("call") if "opentelemetry" in each.name]


def test_a_python_without_sqlite_is_traced_too(monkeypatch):
    for name in ("logd_client.sql", "logd_client.aio.sql"):
        monkeypatch.setitem(sys.modules, name, None)
    send = aio.Producer.send
    otel.instrument()
    try:
        assert aio.Producer.send is not send
    finally:
        otel.uninstrument()


def reader(cluster, **options):
    return cluster.strict_consumer(
        "t", auto_offset_reset="earliest", consumer_timeout_ms=1000, **options
    )


@in_memory
async def test_a_trace_reaches_each_run_of_a_job_and_its_hooks(cluster, traces):
    app = cluster.app()
    app.before_job(lambda job: traces.mark("hook"))

    @app.queue("q").task(attempts=3)
    def flaky(job):
        traces.mark()
        if not job.failures:
            raise KeyError("first")
        return baggage.get_baggage("tenant")

    async with cluster.worker(app):
        token = context.attach(baggage.set_baggage("tenant", "acme"))
        with traces.span("request"):
            added = await flaky.options(id="a").send()
        context.detach(token)
        assert await added.result() == "acme"
    assert traces.of("inner") == [["inner", "process q", "send q", "request"]] * 2
    assert traces.of("hook") == [["hook", "process q", "send q", "request"]] * 2
    (send,), (first, second) = traces.named("send q"), traces.named("process q")
    assert (send.kind, second.kind) == (SpanKind.PRODUCER, SpanKind.CONSUMER)
    assert dict(send.attributes) == {
        "messaging.system": "logd",
        "messaging.operation.name": "send",
        "messaging.operation.type": "send",
        "messaging.destination.name": "q",
        "messaging.destination.partition.id": "0",
        "messaging.message.id": "a",
        "messaging.logd.task": "flaky",
        "messaging.logd.offset": added.offset,
    }
    assert dict(second.attributes) == dict(send.attributes) | {
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.logd.delivery_count": 2,
    }
    assert [link.context.span_id for link in second.links] == [send.context.span_id]
    assert (first.status.status_code, first.attributes["error.type"], first.events[0].name) == (
        StatusCode.ERROR,
        "KeyError",
        "exception",
    )


@in_memory
async def test_bulks_and_flows_have_one_send(cluster, traces):
    app = cluster.app()

    @app.queue("parts").task
    async def part(n: int):
        await asyncio.sleep(1)
        traces.mark(f"part {n}")

    total = app.queue("totals").task(name="total")(lambda: traces.mark("total"))
    async with cluster.worker(app, 4):
        with traces.span("bulk"):
            added = await part.send_many({"n": n} for n in (0, 1))
        with traces.span("flow"):
            added.append(await total.after(part.job(2), part.job(3)).send())
        await results(added)
    for n, above in enumerate([["send parts", "bulk"]] * 2 + [["send totals", "flow"]] * 2):
        assert traces.of(f"part {n}") == [[f"part {n}", "process parts", *above]]
    assert traces.of("total") == [["total", "process totals", "send totals", "flow"]]
    assert traces.named("send parts")[0].attributes["messaging.batch.message_count"] == 2


@in_memory
async def test_only_a_failure_is_an_error(cluster, traces):
    app, errors = cluster.app(), [Fail("no"), Retry(counts=False)]

    @app.queue("q").task
    async def doomed():
        raise errors.pop()

    async with cluster.worker(app):
        with pytest.raises(JobFailedError):
            await (await doomed.send()).result()
    types = [span.attributes.get("error.type") for span in traces.named("process q")]
    assert types == [None, f"{Fail.__module__}.Fail"]
    with pytest.raises(Exception, match="nowhere") as raised:
        await cluster.producer().send("nowhere", b"")
    assert traces.named("send nowhere")[0].attributes["error.type"].endswith(raised.typename)
    assert not trace.get_current_span().get_span_context().is_valid


@in_memory
async def test_malformed_headers_are_ignored(cluster, traces):
    await cluster.create_topic("t")
    app = cluster.app()
    task = app.queue("q").task(name="task")(lambda job: traces.mark())
    bad = [None, b"", b"\xff\xfe", b"00-zz", FOREIGN[:-1], FOREIGN + b"\nforged", b"0" * 9000]
    async with cluster.worker(app):
        for topic in ("q", "t"):
            for value in bad:
                headers = [("traceparent", value), ("baggage", b"a\nb"), ("tracestate", b"\x80")]
                await cluster.producer().send_and_wait(topic, b"{}", headers=headers)
        await (await task.send()).result()
    await reader(cluster).run(lambda record: traces.mark())
    untraced = [names for names in traces.of("inner") if len(names) == 2]
    assert untraced == [["inner", "process q"]] * len(bad) + [["inner", "process t"]] * len(bad)


@in_memory
async def test_a_trace_reaches_handlers_and_loops_of_records(cluster, traces):
    await cluster.create_topic("t")
    producer = cluster.producer()
    with traces.span("request"):
        await producer.send("t", b"0", headers={"own": "1"})
        await producer.send_many("t", [b"1", ProducerRecord(b"2", b"key", [("own", b"2")])])
        await producer.send_and_wait(topic="t", value=b"3")
    assert len(traces.named("send t")) == 3

    async def handle(record):
        await asyncio.sleep(0)
        traces.mark("run")
        assert record.value != b"3"

    await reader(cluster, group_id="g").run(handle, on_error=on_error.skip())
    last = traces.named("process t")[-1].attributes
    assert (last["messaging.consumer.group.name"], last["error.type"]) == ("g", "AssertionError")
    seen = []
    async for record in reader(cluster):
        traces.mark("loop")
        seen.append((record.key, dict(record.headers).get("own")))
        if record.value == b"3":
            break
    traces.mark("after")
    assert seen == [(None, b"1"), (None, None), (b"key", b"2"), (None, None)]
    assert traces.of("after") == [["after"]]
    for name in ("run", "loop"):
        assert traces.of(name) == [[name, "process t", "send t", "request"]] * 4
    await reader(cluster).run(each_batch=lambda batch: traces.mark("batch"))
    links = [link for span in traces.named("process t")[8:] for link in span.links]
    assert [link.context.span_id for link in links] == [
        span.context.span_id for span in traces.named("send t")
    ]
    assert traces.of("batch")[0] == ["batch", "process t"]


@in_memory
async def test_tracing_hides_neither_a_generator_nor_a_data_frame(cluster, traces):
    await cluster.create_topic("t")
    frame = type("DataFrame", (list,), {"columns": ["name"], "shape": (1, 1)})(["name"])
    with pytest.raises(ConfigError, match="not its rows"):
        await cluster.producer().send_many("t", frame)
    await cluster.producer().send_and_wait("t", b"0")
    for handler in each_lazy(GENERATORS, ["plain", "lambda"]):
        with never_runs(ConfigError):
            await reader(cluster).run(handler)


@in_memory
async def test_take_is_traced_and_still_closes(cluster, traces):
    queue = cluster.app().queue("q")
    added = await queue.add("scan")
    async with contextlib.aclosing(queue.take()) as messages:
        async for message in messages:
            traces.mark()
            message.ack(1)
            break
    assert await added.result(timeout=0) == 1
    assert traces.of("inner") == [["inner", "process q", "send q"]]


@in_memory
async def test_a_record_keeps_its_own_context_and_its_limit_of_headers(cluster, traces):
    await cluster.create_topic("t")
    given = [(("traceparent", FOREIGN),), tuple((f"h{n}", b"") for n in range(100))]
    for headers in given:
        await cluster.producer().send_and_wait("t", b"", headers=headers)
    assert [tuple(record.headers) async for record in reader(cluster)] == given
    assert traces.named("process t")[0].context.trace_id == int("ab" * 16, 16)


@pytest.mark.parametrize("path", ["pyproject.toml", "client/pyproject.toml"])
def test_the_entry_point_switches_it_on_and_off(path):
    project = tomllib.loads((ROOT / path).read_text())["project"]
    assert {"django", "otel"} <= project["optional-dependencies"].keys()
    instrumentor = resolve_name(project["entry-points"]["opentelemetry_instrumentor"]["logd"])()
    plain = aio.Producer.send
    try:
        for _ in range(2):
            instrumentor.instrument(skip_dep_check=True)
        assert aio.Producer.send.__wrapped__ is plain
    finally:
        instrumentor.uninstrument()
    assert aio.Producer.send is plain


def test_the_client_imports_neither_opentelemetry_nor_django():
    code = (
        "import sys; from logd_client import *; from logd_client.aio import *; print(*sys.modules)"
    )
    path = {"PYTHONPATH": str(ROOT / "client")}
    modules = subprocess.check_output([sys.executable, "-c", code], env=path, text=True).split()
    assert "logd_client.app" in modules
    assert not {"opentelemetry", "django", "logd_client.otel"} & set(modules)
