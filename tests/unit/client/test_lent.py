"""A lent stream tells the errors of its connection from those of a signal handler."""

from types import SimpleNamespace

import pytest
from logd_client._transport.call import Call
from logd_client._transport.http2 import Http2
from logd_client._transport.lent import LentStream
from logd_wire.http2.frames import SETTINGS, WINDOW_UPDATE, frame


def lent(recv):
    own = SimpleNamespace(fileno=lambda: -1, recv=recv)
    return LentStream(own, None, Http2(), Call(b"", is_unary=False), lambda *_: None)


def test_a_broken_frame_fails_the_stream():
    stream = lent(lambda _: frame(SETTINGS, 0, 0) + frame(WINDOW_UPDATE, 0, 0, b"x"))
    assert not stream.step()
    assert "has 1 bytes" in stream.failure


@pytest.mark.parametrize("error", [TimeoutError(), BrokenPipeError(32, "stdout"), KeyError("own")])
def test_an_error_of_the_application_reaches_the_caller(error):
    def interrupted(_):
        raise error

    stream = lent(interrupted)
    with pytest.raises(type(error)):
        stream.step()
    assert not stream.failure
