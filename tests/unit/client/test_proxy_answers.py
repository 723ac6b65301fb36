"""What the client makes of a proxy's own answers, and how it leaves a connection."""

import pytest
from logd_client._transport import methods
from logd_client._transport.errors import translate
from logd_wire.errors import NetworkError
from logd_wire.http2.status import Code, Status

from tests.unit.client.test_http2 import GOAWAY, GRPC, HEADERS, frame, headers
from tests.unit.client.test_http2_channel import answer, ask, peer

ANSWERS = {
    "INTERNAL .HTTP status 400": {":status": "400"},
    "UNAUTHENTICATED .HTTP status 401": {":status": "401"},
    "PERMISSION_DENIED .HTTP status 403": {":status": "403"},
    "UNIMPLEMENTED .HTTP status 404": {":status": "404"},
    "UNAVAILABLE .HTTP status 429": {":status": "429"},
    "UNKNOWN .HTTP status 500": {":status": "500"},
    "UNAVAILABLE .HTTP status 503": {":status": "503"},
    "no route": GRPC | {"grpc-status": "12"},
    "rate limit": GRPC | {"grpc-status": "8", "grpc-message": "rate limit"},
}


@pytest.mark.parametrize("words", ANSWERS)
async def test_a_proxys_answer_is_named_and_retriable(words):
    def reply(_, kind, stream):
        return kind == HEADERS and headers(stream, ANSWERS[words], last=True)

    async with peer(reply) as channel:
        for method in (methods.HELLO, methods.GROUP_HEARTBEAT, methods.LIST_CLIENTS):
            with pytest.raises(NetworkError, match=words) as caught:
                await ask(channel, method=method)
            assert caught.value.retriable
        with pytest.raises(NetworkError, match=words) as caught:
            await channel.stream(methods.FETCH).read()
        assert caught.value.retriable


def test_a_missing_method_and_a_large_message_are_final():
    missing = Status(Code.UNIMPLEMENTED, "Method not found!")
    large = Status(Code.RESOURCE_EXHAUSTED, "Received message larger than max (9 vs. 8)")
    assert not any(translate(each, "n:1", methods.HELLO).retriable for each in (missing, large))


async def test_too_many_pings_is_logged(caplog):
    complaint = frame(GOAWAY, 0, 0, (11).to_bytes(8) + b"too_many_pings")

    def reply(connection, kind, stream):
        return kind == HEADERS and (complaint if connection == 1 else answer(stream))

    async with peer(reply) as channel:
        await ask(channel)
    assert caplog.text.count("too_many_pings: the client will ping after 3 s") == 1


async def test_the_last_frame_is_goaway():
    def reply(_, kind, stream):
        kinds.append(kind)
        return kind == HEADERS and answer(stream)

    kinds = []
    async with peer(reply) as channel:
        await ask(channel)
    assert kinds[-1] == GOAWAY
