"""Errors: what a peer is told, what the log is told, and who may do what."""

from __future__ import annotations

import logging
from typing import Any

import grpc
import grpc.aio
import pytest
from google.protobuf.message import Message
from grpc_health.v1 import health_pb2
from logd_client._errors import from_proto
from logd_proto.v1 import admin_pb2, common_pb2, log_pb2
from logd_wire import WireRecord, encode_batch
from logd_wire.errors import (
    ErrorCode,
    LogdError,
    NotLeaderError,
    OverloadedError,
    error_for,
)

from logd.node.incidents import presentable
from logd.rpc.errors import details_of, status_of, to_proto, trailers
from tests.support.rpc_broker import frame
from tests.support.rpc_server import (
    ADMIN,
    HEALTH,
    LOG,
    ClientStream,
    Serving,
    call,
    eventually,
    hello,
    typed,
)

SECRET = "password of /srv/secret"


@pytest.mark.parametrize("code", [code for code in ErrorCode if code > 0])
def test_every_error_of_the_cluster_has_a_status_and_survives_the_wire(code: ErrorCode) -> None:
    assert status_of(code) is not grpc.StatusCode.OK
    error = error_for(code, "what and where", hint="what to do", next_offset=42)
    back = from_proto(common_pb2.Error.FromString(to_proto(error).SerializeToString()))
    assert type(back) is type(error)
    assert (back.code, back.message, back.hint) == (error.code, error.message, error.hint)
    assert (back.retriable, back.next_offset) == (error.retriable, 42)


def test_a_leader_hint_survives_the_wire() -> None:
    error = NotLeaderError("elsewhere")
    error.leader_id, error.leader_epoch, error.leader_address = 2, 7, "host:1"
    back = from_proto(to_proto(error), broker="here:1")
    assert isinstance(back, NotLeaderError) and back.broker == "here:1"
    assert (back.leader_id, back.leader_epoch, back.leader_address) == (2, 7, "host:1")


def test_the_longest_error_fits_the_metadata_of_a_call() -> None:
    error = LogdError("\u202e\U0001f4a5\n" * 100_000, hint="\U0001f4a5" * 100_000)
    ((_, trailer),) = trailers(error)
    assert len(details_of(error)) + len(trailer) * 4 // 3 < 8_000
    assert details_of(error).isascii()


UNARY_FAILURES = [
    ("read", LOG + "Read", log_pb2.ReadRequest(topic="t")),
    ("init_producer_id", LOG + "InitProducerId", log_pb2.InitProducerIdRequest()),
    ("metadata_for", LOG + "GetMetadata", log_pb2.GetMetadataRequest(topics=["t"])),
    ("create_topic", ADMIN + "CreateTopic", admin_pb2.CreateTopicRequest(name="u")),
    (
        "produce",
        LOG + "Append",
        log_pb2.AppendRequest(topic="t", records=[common_pb2.Record(value=b"v")]),
    ),
]


@pytest.mark.parametrize(("method", "name", "request_"), UNARY_FAILURES)
async def test_a_defect_is_logged_and_leaks_nothing(
    edge: Serving, caplog: pytest.LogCaptureFixture, method: str, name: str, request_: Message
) -> None:
    await edge.broker.topics.create_topic("t")
    edge.broker.failures[method] = RuntimeError(SECRET)
    with pytest.raises(LogdError) as caught:
        await call(edge.channel, name, request_, log_pb2.HelloResponse)
    assert caught.value.code is ErrorCode.UNKNOWN_SERVER_ERROR
    assert "incident" in caught.value.message and caught.value.hint
    cause = caught.value.__cause__
    assert isinstance(cause, grpc.aio.AioRpcError)
    told = f"{caught.value} {cause.details()} {cause.trailing_metadata()}"
    assert "secret" not in told and "RuntimeError" not in told and ".py" not in told
    assert SECRET in caplog.text and "Traceback" in caplog.text
    edge.broker.failures.clear()
    await hello(edge.channel)
    assert edge.broker.budget.held == 0


async def test_a_defect_of_one_entry_leaks_nothing_and_spares_the_others(
    edge: Serving, caplog: pytest.LogCaptureFixture
) -> None:
    await edge.broker.topics.create_topic("t")
    edge.broker.failures = dict.fromkeys(("list_offset", "describe_partition"), OSError(SECRET))
    offsets = await call(
        edge.channel,
        LOG + "ListOffsets",
        log_pb2.ListOffsetsRequest(queries=[log_pb2.OffsetQuery(topic="t", latest=True)]),
        log_pb2.ListOffsetsResponse,
    )
    described = await call(
        edge.channel, ADMIN + "DescribeTopics", b"", admin_pb2.DescribeTopicsResponse
    )
    for error in (offsets.answers[0].error, described.topics[0].error):
        assert error.code == ErrorCode.UNKNOWN_SERVER_ERROR
        assert "secret" not in str(error)
    assert SECRET in caplog.text


async def test_a_defect_behind_a_produced_batch_leaks_nothing(edge: Serving) -> None:
    topic = await edge.broker.topics.create_topic("t")
    records = encode_batch([WireRecord(0, 1, None, b"v", ())])
    entry = log_pb2.ProduceBatch(id=1, topic_id=topic.topic_id, records=records, acks=-1)
    stream = ClientStream(edge.channel, LOG + "Produce", log_pb2.ProduceResponse)
    edge.broker.hold = True
    await stream.send(log_pb2.ProduceRequest(batches=[entry]))
    await eventually(lambda: bool(edge.broker.held))
    edge.broker.answer_held(RuntimeError(SECRET))
    error = (await stream.receive()).results[0].error
    assert error.code == ErrorCode.UNKNOWN_SERVER_ERROR and "secret" not in str(error)
    edge.broker.failures["produce"] = RuntimeError(SECRET)
    await stream.send(log_pb2.ProduceRequest(batches=[entry]))
    error = (await stream.receive()).results[0].error
    assert error.code == ErrorCode.UNKNOWN_SERVER_ERROR and "secret" not in str(error)


async def test_a_defect_of_a_fetch_session_leaks_nothing(
    edge: Serving, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Session:
        frames: Any = (frame(1, b"", 0, 0, ValueError(SECRET)),)

        async def next_frames(self) -> list[Any]:
            if not self.frames:
                raise KeyError(SECRET)
            frames, self.frames = list(self.frames), ()
            return frames

        def __getattr__(self, name: str) -> Any:
            return lambda *_, **__: None

    monkeypatch.setattr(edge.broker, "fetch_session", lambda peer: Session())
    stream = ClientStream(edge.channel, LOG + "Fetch", log_pb2.FetchResponse)
    await stream.send(b"")
    error = (await stream.receive()).partitions[0].error
    assert error.code == ErrorCode.UNKNOWN_SERVER_ERROR and "secret" not in str(error)
    with pytest.raises(LogdError) as caught:
        await stream.receive()
    assert caught.value.code is ErrorCode.UNKNOWN_SERVER_ERROR
    assert "secret" not in f"{caught.value} {caught.value.__cause__}"


def test_refusals_are_logged_by_nobody(caplog: pytest.LogCaptureFixture) -> None:
    """A client that is refused a thousand times a second must not fill the log."""
    with caplog.at_level(logging.DEBUG):
        presentable(OverloadedError("x"), "here")
    assert not caplog.records


async def test_typed_needs_a_trailer(edge: Serving) -> None:
    request = health_pb2.HealthCheckRequest(service="x").SerializeToString()
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await edge.channel.unary_unary(HEALTH + "Check")(request)
    with pytest.raises(AssertionError):
        typed(caught.value)
