"""The short way to send a frame with one small message does what the general one does."""

from hypothesis import example, given
from hypothesis import strategies as st
from logd_wire.http2.status import Code, Status

from tests.unit.client.test_http2 import DATA, PING, WINDOW, frame, framed, opened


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
