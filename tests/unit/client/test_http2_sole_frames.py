"""The short ways for a frame with one small message do what the general ones do."""

from hypothesis import example, given
from hypothesis import strategies as st
from logd_wire.http2.frames import ProtocolError
from logd_wire.http2.multiplexer import Limits
from logd_wire.http2.status import Code, Status

from tests.unit.client.test_http2 import (
    DATA,
    GRPC,
    HEADERS,
    PING,
    SMALL,
    WINDOW,
    frame,
    framed,
    headers,
    opened,
)

SOLE = frame(DATA, 0, 1, framed(b"sole"))
HEAD = headers(1, GRPC)
PIECES = st.sampled_from(
    [
        *[SOLE, HEAD] * 3,
        frame(DATA, 0, 1, framed(bytes(600))),
        frame(DATA, 1, 1, framed(b"last")),
        frame(DATA, 0, 3, framed(b"other")),
        frame(DATA, 0, 1, b"\1" + framed(b"compressed")[1:]),
        frame(DATA, 0, 1, framed(b"one") + framed(b"two")),
        headers(1, {"grpc-status": 0}, last=True),
    ]
)


def taken_in(pieces, *, short, limits=SMALL):
    machine, call, _ = opened(2, limits)
    shortened = 0
    try:
        for piece in pieces:
            if short and machine.receive_sole(call, piece):
                shortened += 1
            else:
                machine.receive(piece)
    except ProtocolError as error:
        machine.close(Status(Code.UNAVAILABLE, str(error)))
    state = (list(call.messages), call.status, call.unacknowledged, machine._unacknowledged)
    return (*state, len(machine.changed), b"".join(machine.outgoing())), shortened


@given(st.lists(PIECES, max_size=8))
# What looks like a frame is the rest of a frame, of a message or of a prefix, or is out of order.
@example([HEAD, frame(DATA, 0, 3, SOLE)[:9], SOLE])
@example([HEAD, frame(99, 0, 0, SOLE)[:9], SOLE])
@example([HEAD, frame(DATA, 0, 1, framed(bytes(50))[:20]), SOLE])
@example([HEAD, frame(DATA, 0, 1, b"\0"), SOLE])
@example([HEAD, frame(HEADERS, 0, 3), SOLE])
@example([HEAD, *[frame(DATA, 0, 1, framed(bytes(600)))] * 2])
@example([SOLE])
def test_receiving_is_the_same(pieces):
    assert taken_in(pieces, short=True)[0] == taken_in(pieces, short=False)[0]


def test_only_a_message_within_the_limit_takes_the_short_way():
    assert taken_in([HEAD, SOLE, SOLE], short=True)[1] == 2
    assert taken_in([HEAD, SOLE], short=True, limits=Limits(message_bytes=3))[1] == 0


@given(st.lists(st.integers(0, 120) | st.sampled_from(["ping", "window", "other", "cancel"])))
@example([90, 90, 1, "window", "ping", 1, "other", 1, 1, "cancel", 1, 1])
def test_sending_is_the_same(steps):
    def written(*, short):
        machine, call, other = opened(2, window=100)
        data = b""
        for step in steps:
            if step == "ping":
                machine.receive(frame(PING, 0, 0, bytes(8)))
            elif step == "window":
                machine.receive(frame(WINDOW, 0, 1, (150).to_bytes(4)))
            elif step == "other":
                machine.write(other, b"other")
            elif step == "cancel":
                machine.cancel(call, Status(Code.CANCELLED))
            elif short and (sole := machine.sole_frame(call, bytes(step))):
                data += sole
            else:
                machine.write(call, bytes(step))
                data += b"".join(machine.outgoing())
        return data, call.send_window, machine._send_window

    assert written(short=True) == written(short=False)


def test_only_a_message_within_both_windows_takes_the_short_way():
    machine, call = opened(window=2**20)
    frames = iter(lambda: machine.sole_frame(call, bytes(4_000)), None)
    assert list(frames) == [frame(DATA, 0, 1, framed(bytes(4_000)))] * (65_535 // 4_005)
