"""The client's HTTP/2 machine against a peer that the test plays: rules, limits and fuzzing."""

import base64
import contextlib
import struct

import hpack
import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_client._transport.call import Call
from logd_client._transport.http2 import Http2
from logd_wire.http2.frames import PREFACE, ProtocolError, header_block
from logd_wire.http2.multiplexer import BURST_BYTES, Limits
from logd_wire.http2.status import Code, Status

DATA, HEADERS, _, RST, SETTINGS, PUSH, PING, GOAWAY, WINDOW, CONTINUATION = range(10)
SMALL = Limits(window_bytes=1_000, message_bytes=5_000, header_bytes=300, control_frames=50)
GRPC = {":status": "200", "content-type": "application/grpc"}


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


def settings(streams=100, window=65_535, size=16_384):
    return frame(SETTINGS, 0, 0, struct.pack(">HIHIHI", 3, streams, 4, window, 5, size))


def headers(stream, fields, *, last=False):
    return frame(HEADERS, 4 | last, stream, hpack.Encoder().encode(fields))


def framed(message):
    return b"\0" + len(message).to_bytes(4) + message


def sent(machine):
    """The frames that the machine has to send: type, flags, stream and payload."""
    data = b""
    while pieces := machine.outgoing():
        data += b"".join(pieces)
    data, found, at = data.removeprefix(PREFACE), [], 0
    while at < len(data):
        end = at + 9 + int.from_bytes(data[at : at + 3])
        assert end <= len(data)
        found.append((*struct.unpack_from(">BBI", data, at + 3), data[at + 9 : end]))
        at = end
    return found


def started(machine, *, unary=False):
    call = Call(header_block([(":path", "/x")]), is_unary=unary)
    machine.start(call)
    return call


def opened(count=1, limits=SMALL, **peer):
    machine = Http2(limits)
    machine.receive(settings(**peer))
    calls = [started(machine) for _ in range(count)]
    sent(machine)
    return machine, *calls


def feed(machine, data, sizes):
    for size in sizes:
        machine.receive(data[:size])
        data = data[size:]
    machine.receive(data)


@given(st.lists(st.tuples(st.text(), st.text() | st.integers(120, 300).map("x".__mul__))))
def test_header_blocks_are_read_by_another_implementation(fields):
    assert hpack.Decoder().decode(header_block(fields)) == fields


def test_long_headers_continue():
    (machine,) = opened(0)
    machine.start(Call(header_block([("a", "b" * 20_000)]), is_unary=False))
    first, second = sent(machine)
    assert (first[:3], second[:3]) == ((HEADERS, 0, 1), (CONTINUATION, 4, 1))
    assert hpack.Decoder().decode(first[3] + second[3]) == [("a", "b" * 20_000)]


@given(
    messages=st.lists(st.binary(max_size=20).flatmap(lambda b: st.sampled_from([b, b * 700]))),
    cuts=st.lists(st.tuples(st.integers(0, 9) | st.just(5_000), st.none() | st.integers(0, 255))),
    reads=st.lists(st.integers(1, 12) | st.just(4_500), max_size=200),
)
def test_messages_arrive_however_they_are_framed_padded_and_cut(messages, cuts, reads):
    machine, call, other = opened(2, Limits())
    block, body = hpack.Encoder().encode(GRPC), b"".join(map(framed, messages))
    wire = frame(HEADERS, 0x28, 1, b"\2" + bytes(5) + block[:3] + bytes(2))
    wire += frame(CONTINUATION, 4, 1, block[3:]) + headers(3, GRPC)
    for size, padding in cuts:
        part, body = body[:size], body[size:]
        padded = part if padding is None else bytes([padding]) + part + bytes(padding)
        wire += frame(DATA, 0 if padding is None else 8, 1, padded)
        wire += frame(DATA, 0, 3, framed(b"other")) + frame(99, 0, 0, b"unknown")
    feed(
        machine, wire + frame(DATA, 0, 1, body) + headers(1, {"grpc-status": "0"}, last=True), reads
    )
    assert (list(call.messages), call.status) == (messages, Status(Code.OK))
    assert (list(other.messages), other.status) == ([b"other"] * len(cuts), None)


@given(
    sizes=st.lists(st.integers(0, 100_000), min_size=1, max_size=3),
    steps=st.lists(st.tuples(st.sampled_from([0, 1, 3, 5, None]), st.integers(1, 70_000))),
)
def test_sending_keeps_within_every_window_and_finishes(sizes, steps):
    machine, *calls = opened(3, window=100)
    windows, initial = {0: 65_535, 1: 100, 3: 100, 5: 100}, 100
    wanted = {call.id: (bytes(range(251)) * 400)[:n] for call, n in zip(calls, sizes, strict=False)}
    got = dict.fromkeys(wanted, b"")
    for stream, message in wanted.items():
        machine.write(calls[stream // 2], message)
    for stream, amount in [*steps, (0, 10**6), (None, 10**6)]:
        if stream is None:
            machine.receive(settings(window=amount))
            windows |= {each: windows[each] + amount - initial for each in (1, 3, 5)}
            initial = amount
        else:
            machine.receive(frame(WINDOW, 0, stream, amount.to_bytes(4)))
            windows[stream] += amount
        for kind, _, on, payload in sent(machine):
            if kind == DATA:
                assert len(payload) <= min(16_384, windows[0], windows[on])
                windows[0] -= len(payload)
                windows[on] -= len(payload)
                got[on] += payload
    assert got == {stream: framed(message) for stream, message in wanted.items()}


def test_a_large_message_holds_no_other_call_up():
    machine, large, small = opened(2, window=2**30, size=2**22)
    machine.receive(frame(WINDOW, 0, 0, (2**30).to_bytes(4)))
    machine.write(large, bytes(3 * BURST_BYTES))
    machine.write(small, b"x")
    machine.outgoing()
    assert [stream for _, _, stream, _ in sent(machine)] == [3, 1, 1, 1]


def test_the_window_is_renewed_for_a_message_under_way_but_not_behind_an_unread_one():
    machine, call = opened()
    machine.receive(headers(1, GRPC) + frame(DATA, 0, 1, framed(bytes(1_495))[:900]))
    assert sent(machine) == [(WINDOW, 0, 1, (900).to_bytes(4))]
    machine.receive(frame(DATA, 0, 1, bytes(600)) + frame(DATA, 0, 1, framed(bytes(900))[:400]))
    assert sent(machine) == []
    assert machine.read(call) == bytes(1_495)
    assert sent(machine) == [(WINDOW, 0, 1, (1_000).to_bytes(4))]


def test_the_window_of_the_connection_is_renewed_also_for_ended_calls():
    machine, call = opened()
    machine.cancel(call, Status(Code.CANCELLED))
    data = frame(DATA, 0, 1, bytes(2**20))
    for _ in range(256):
        machine.receive(data)
    assert sent(machine) == [(RST, 0, 1, (8).to_bytes(4)), (WINDOW, 0, 0, (2**28).to_bytes(4))]


def test_calls_wait_for_a_free_stream():
    machine, first, given_up, third = opened(3, streams=1)
    machine.cancel(given_up, Status(Code.CANCELLED))
    assert (first.id, third.id, sent(machine)) == (1, 0, [])
    machine.receive(headers(1, {"grpc-status": "0"}, last=True))
    assert [each[::2] for each in sent(machine)] == [(RST, 1), (HEADERS, 3)]


def test_goaway_ends_only_the_calls_that_the_peer_has_not_seen():
    machine, seen, unseen, waiting = opened(3, streams=2)
    machine.receive(frame(GOAWAY, 0, 0, struct.pack(">II", 1, 11) + b"too_many_pings"))
    assert seen.status is None and machine.is_pinged_too_often
    assert unseen.status.is_unseen and waiting.status.is_unseen
    assert started(machine).status.is_unseen
    machine.close(Status(Code.UNAVAILABLE))
    assert not seen.status.is_unseen


def test_the_last_stream_id_is_used_once():
    machine = Http2(first_id=2**31 - 1)
    machine.receive(settings())
    last, beyond = started(machine), started(machine)
    sent(machine)
    assert (last.id, last.status, beyond.status.is_unseen) == (2**31 - 1, None, True)


def test_trailers_give_the_status():
    machine, call = opened()
    error = base64.b64encode(b"abcd").rstrip(b"=")
    fields = {"grpc-status": "9", "grpc-message": "n%C3%B6", "logd-error-bin": error}
    machine.receive(headers(1, GRPC | fields, last=True) + frame(PING, 0, 0, b"12345678"))
    assert call.status == Status(Code.FAILED_PRECONDITION, "nö", b"abcd")
    assert (PING, 1, 0, b"12345678") in sent(machine)


BEGUN = headers(1, GRPC)
OK = headers(1, {"grpc-status": "0"}, last=True)
ENDS_THE_CALL = {
    "status: 502": (Code.UNAVAILABLE, headers(1, {":status": "502"}) + frame(DATA, 1, 1, b"<p>")),
    "status: 404": (Code.UNIMPLEMENTED, headers(1, {":status": "404"}, last=True)),
    "not gRPC": (Code.UNKNOWN, headers(1, {":status": "200"})),
    "no headers": (Code.INTERNAL, frame(DATA, 0, 1, framed(b""))),
    "no status": (Code.UNKNOWN, BEGUN + frame(DATA, 1, 1)),
    "compressed": (Code.INTERNAL, BEGUN + frame(DATA, 0, 1, b"\1\0\0\0\0")),
    "larger": (Code.RESOURCE_EXHAUSTED, BEGUN + frame(DATA, 0, 1, framed(bytes(5_001))[:5])),
    "inside of a message": (Code.INTERNAL, BEGUN + frame(DATA, 0, 1, framed(b"ab")[:-1]) + OK),
    "error code 8": (Code.CANCELLED, frame(RST, 0, 1, (8).to_bytes(4))),
}
ENDS_THE_CONNECTION = {
    "has 301 bytes": frame(99, 0, 0, bytes(301))[:9],
    "longer than 300": frame(HEADERS, 0, 1, bytes(200)) + frame(CONTINUATION, 0, 1, bytes(200)),
    "Oversized": frame(HEADERS, 4, 1, b"\x90" * 100),
    "cannot be read": frame(HEADERS, 4, 1, b"\xff\x7f"),
    "out of order": frame(HEADERS, 0, 1) + frame(PING, 0, 0, bytes(8)),
    "block is out": frame(CONTINUATION, 4, 0),
    "never opened": frame(DATA, 0, 3),
    "more padding": frame(DATA, 8, 1, b"\2a"),
    "more than the window": BEGUN + frame(DATA, 0, 1, framed(b"a" * 95)) * 11,
    "does not read": frame(PING, 0, 0, bytes(8)) * 51,
    "overflows": frame(WINDOW, 0, 0, (2**31 - 1).to_bytes(4)),
    "out of range": settings(size=0),
    "pushes": frame(PUSH, 4, 1, bytes(4)),
}


@pytest.mark.parametrize("words", ENDS_THE_CALL)
def test_a_bad_response_ends_its_call_alone(words):
    machine, call, other = opened(2)
    code, wire = ENDS_THE_CALL[words]
    machine.receive(wire)
    assert call.status.code is code and words in call.status.details
    assert call in machine.changed and other.status is None


@pytest.mark.parametrize("words", ENDS_THE_CONNECTION)
def test_a_broken_rule_or_limit_ends_the_connection(words):
    machine, _ = opened()
    with pytest.raises(ProtocolError, match=words):
        machine.receive(ENDS_THE_CONNECTION[words])


VALID = [BEGUN, OK, frame(DATA, 0, 1, framed(b"abc")), frame(GOAWAY, 0, 0, bytes(8)), settings()]
VALID += [wire for _, wire in ENDS_THE_CALL.values()]
VALID += [headers(3, {"grpc-status": "2", "logd-error-bin": "a"}, last=True)]
ANY_FRAME = st.builds(
    frame,
    st.integers(0, 10),
    st.sampled_from([0, 1, 4, 5, 8, 9, 12, 0x24, 0xFF]),
    st.integers(0, 3),
    st.sampled_from([0, 1, 4, 6, 8, 20]).flatmap(lambda n: st.binary(min_size=n, max_size=n)),
)


@given(
    parts=st.lists(st.sampled_from(VALID) | ANY_FRAME, min_size=1),
    flips=st.lists(st.tuples(st.integers(0), st.integers(1, 255)), max_size=2),
    reads=st.lists(st.integers(1, 12), max_size=100),
)
def test_any_bytes_have_one_outcome_however_they_are_cut(parts, flips, reads):
    wire = bytearray(b"".join(parts))
    for at, bits in flips:
        wire[at % len(wire)] ^= bits

    def outcome(sizes):
        machine, *calls = opened(2)
        machine.write(calls[1], b"request")
        with contextlib.suppress(ProtocolError):
            feed(machine, bytes(wire), sizes)
            sent(machine)
        machine.close(Status(Code.UNAVAILABLE))
        assert all(call in machine.changed for call in calls) and not machine.has_calls
        return [(call.status, list(call.messages)) for call in calls]

    assert outcome(reads) == outcome([])
