"""A publisher without confirms, and the node's log, learn of what is refused."""

import pytest
from logd_wire.errors import NotEnoughReplicasError, RecordTooLargeError

from logd.amqp import methods
from logd.model.amqp_properties import encode_properties
from logd.runtime.messages import producer
from logd.runtime.messages.local_queues import LocalQueues
from tests.support.amqp_edge import amqp_node, publishing
from tests.support.loops import until

BODY = bytes(300_000)


@pytest.fixture
async def amqp(tmp_path):
    async with amqp_node(tmp_path) as running:
        running.node.broker.messages.memory.bytes_max = 500_000
        yield running


@pytest.fixture
async def client(amqp):
    client = await amqp.open()
    await client.declare("q", durable=False)
    return client


@pytest.fixture
def refuse(monkeypatch):
    def with_error(error):
        def append(_local, _call, reply):
            reply(error)

        monkeypatch.setattr(LocalQueues, "append", append)
        monkeypatch.setattr(producer, "RETRY_TIMEOUT_MS", 0)

    return with_error


def logged(caplog):
    return [each.getMessage() for each in caplog.records if each.name == "logd.amqp"]


async def test_full_memory_blocks_and_loses_nothing(amqp, client, caplog):
    client.write(publishing("q", BODY) * 2)
    assert await client.expect("connection.blocked") == ("low on memory",)
    client.send("queue.declare", "q", True, False, False, False, False, {})
    await until(lambda: amqp.server.held_bytes)
    await (await amqp.open()).call("basic.get", "q", True)
    await client.expect("connection.unblocked")
    assert await client.expect("queue.declare-ok") == ("q", 1, 0)
    assert "is blocked: a queue is low on memory" in caplog.text


async def test_full_memory_is_a_nack_with_confirms(client):
    await client.call("confirm.select", False)
    client.write(publishing("q", BODY) * 2)
    await client.expect("basic.ack")
    await client.expect("basic.nack")


async def test_a_blocked_publisher_that_gives_up_holds_no_budget(amqp, client, caplog):
    client.write(publishing("q", BODY) * 3)
    await client.expect("connection.blocked")
    client.send("queue.declare", "q", True, False, False, False, False, {})
    client.writer.close()
    await until(lambda: amqp.sweep(4_000) or not amqp.server.connections)
    await until(lambda: not amqp.node.broker.budgets["produce"].held)
    assert "gone without connection.close" in caplog.text
    assert "a message to queue 'q' is refused" in caplog.text


@pytest.mark.parametrize("then", [None, "channel.close", "connection.close"])
@pytest.mark.parametrize(
    ("error", "close", "code"),
    [
        (RecordTooLargeError("too large"), "channel.close", 406),
        (NotEnoughReplicasError("too few"), "connection.close", 320),
    ],
)
async def test_any_other_refusal_closes_even_what_is_closing(
    client, refuse, error, *, close, code, then
):
    refuse(error)
    last = methods.encode(int(then == "channel.close"), then, 200, "", 0, 0) if then else b""
    client.write(publishing("q") * 3 + last)
    told = await client.expect(close)
    assert told[0] == code and f"a message to queue 'q' is refused: {error}" in told[1]
    if then and close == "channel.close":
        await client.expect(f"{then}-ok")


async def test_a_queue_that_is_declared_to_refuse_returns_mandatory_messages(client):
    arguments = {"x-max-length": 1, "x-overflow": "reject-publish"}
    await client.call("queue.declare", "short", *[False] * 5, arguments)
    client.write(publishing("short") * 2)
    assert (await client.expect("basic.return"))[0] == 406
    assert await client.declare("q", durable=False) == 0


async def test_each_kind_of_channel_error_is_logged_once_and_as_text(client, caplog):
    def wrong(name):
        yield publishing("q", exchange=name.encode())
        yield publishing("q", properties=encode_properties({"user_id": name}))
        yield publishing("q", properties=encode_properties({"expiration": name}))
        yield methods.encode(1, "basic.get", name, True)
        yield methods.encode(1, "basic.ack", len(name), False)

    for number in range(5):
        for frames in wrong("é" * (number + 1)):
            client.write(frames)
            await client.expect("channel.close")
            client.send("channel.close-ok")
            await client.call("channel.open", "")
    assert len(lines := logged(caplog)) == 5
    assert all(each.startswith("closing channel 1 of the AMQP connection") for each in lines)
    assert all(each.isascii() for each in lines)


async def test_a_refusal_forges_no_line(client, refuse, caplog):
    refuse(RecordTooLargeError("one\ntwo\x1b[2J"))
    client.write(publishing("q"))
    await client.expect("channel.close")
    assert [each.endswith(r"one\ntwo\x1b[2J") for each in logged(caplog)] == [True, True]
