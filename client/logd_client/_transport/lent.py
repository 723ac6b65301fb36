"""A stream that its loop has left to other threads for a while (decision 51)."""

from __future__ import annotations

import socket
import traceback
from collections.abc import Callable
from typing import Final

from logd_wire.http2.frames import ProtocolError

from logd_client._transport.call import Call
from logd_client._transport.http2 import Http2
from logd_client._transport.sockets import Duplicate
from logd_client._transport.wire import Cipher, Wire, reason_of

#: What is expected is one small answer.
_RECEIVE_BYTES: Final = 16 * 1024
#: LookupError: the loop has closed the connection during the step.
_FAILURES: Final = (OSError, ProtocolError, LookupError)
#: Every module whose code a step runs.
_STEP_MODULES: Final = ("logd_client._transport.", "logd_wire.http2.", "ssl")


class LentStream(Wire):
    """The only call of a connection, driven by one thread at a time.

    It has a descriptor of its own, so a thread that is late never reaches another file under the
    number of a closed connection.
    """

    def __init__(
        self,
        own: Duplicate,
        tls: Cipher | None,
        http2: Http2,
        call: Call,
        take_back: Callable[[LentStream, Call, bool], None],
    ) -> None:
        super().__init__(own, tls, http2)
        self.descriptor = own.fileno()
        #: Received and not consumed. The loop reads those that are left.
        self.messages = call.messages
        #: Why the connection is over; empty if it is not.
        self.failure = ""
        self._call = call
        self._take_back = take_back

    def step(self, message: bytes | None = None) -> bool:
        """Write `message`, or without one take in what has arrived.

        False: only the loop can go on, for example with a full socket or after GOAWAY.
        """
        http2, call = self.http2, self._call
        try:
            if message is not None:
                if not self._write(call, message):
                    self._send()
            elif not http2.receive_sole(call, received := self._recv(_RECEIVE_BYTES)):
                http2.receive(received)
                self._send()
        except _FAILURES as error:
            if _is_of_a_signal_handler(error):
                raise
            if not isinstance(error, BlockingIOError):
                self.failure = reason_of(error) or "Socket closed"
        http2.changed.clear()
        return not (self.failure or self._backlog or call.unsent or call.status or http2.refusal)

    def consume(self) -> None:
        """Drop the first message. The next write renews the window, if that is due."""
        try:
            self.http2.read(self._call)
        except LookupError as error:
            if _is_of_a_signal_handler(error):
                raise

    def has_input(self) -> bool:
        """Whether bytes or the end have arrived. From any thread, at any time."""
        try:
            self._socket.recv(1, socket.MSG_PEEK)
        except OSError as error:
            return not isinstance(error, BlockingIOError)
        return True

    def give_back(self, *, is_intact: bool) -> None:
        """On the loop. The connection is closed unless every step has come to its end."""
        self._take_back(self, self._call, is_intact)


def _is_of_a_signal_handler(error: Exception) -> bool:
    """A handler of SIGALRM may raise TimeoutError, which is an OSError too."""
    *_, (frame, _) = traceback.walk_tb(error.__traceback__)
    return not frame.f_globals.get("__name__", "").startswith(_STEP_MODULES)
