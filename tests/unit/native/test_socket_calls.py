"""Both twins of the socket calls."""

from __future__ import annotations

import socket

import pytest

from logd.native import socket_calls


@pytest.mark.parametrize("twin", ["pure_", ""], ids=["pure", "in use"])
def test_bytes_limits_and_ends(twin):
    receive, receive_into, send = (
        getattr(socket_calls, twin + name) for name in socket_calls.__all__
    )
    near, far = socket.socketpair()
    near.setblocking(False)
    far.setblocking(False)
    with near, far:
        with pytest.raises(BlockingIOError):
            receive(far.fileno(), 1)
        assert send(near.fileno(), memoryview(b"abcdefgh")) == 8
        buffer = memoryview(bytearray(3))
        assert (receive_into(far.fileno(), buffer, 2), bytes(buffer)) == (2, b"ab\0")
        assert (receive_into(far.fileno(), buffer, 9), bytes(buffer)) == (3, b"cde")
        assert [receive(far.fileno(), size) for size in (1, 1 << 20)] == [b"f", b"gh"]
        far.close()
        assert receive(near.fileno(), 1) == b""
        with pytest.raises(BrokenPipeError):
            send(near.fileno(), bytes(1 << 20))
