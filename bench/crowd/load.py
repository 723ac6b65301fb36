"""Many connections on one thread, and the open loop that offers them requests.

    with closing(Crowd()) as crowd:
        add_writers(crowd, "kafka", places, 300, Values(50, 450))
        crowd.connect()
        acks = crowd.offer(20_000, seconds=2).acks
        print(acks.quantiles_ms(50, 99), acks.failed, crowd.acknowledged)

A request is due at a time that no answer moves, and its wait counts from then.
"""

from __future__ import annotations

import math
import random
import resource
import select
import socket
import struct
import sys
from collections import deque
from collections.abc import Callable, Sequence
from time import monotonic
from typing import Any, NamedTuple

from bench.crowd.tally import Tally
from tools.processes import ServerError

#: The end of each value: when it was due, by the clock that all processes share.
STAMP = struct.Struct(">d")
#: Unanswered requests of a connection, as Kafka's producers have it.
WINDOW = 5
PATIENCE_S = 3.0
_SETUP_S = 60.0
_LOOK_S = 0.02
_READ_BYTES = 2**16


class Place(NamedTuple):
    """A node's port, and the partitions that it leads. With AMQP, each is a queue `TOPIC-N`."""

    address: str
    topic: str
    partitions: Sequence[int]
    #: In hexadecimal, for gRPC.
    topic_id: str = ""


class Outcome(NamedTuple):
    """What became of an offer's requests, and of their deliveries to the readers."""

    acks: Tally
    deliveries: Tally


class Values:
    """Values of sizes between two bounds, each without the stamp that completes it."""

    def __init__(self, least: int, most: int, count: int = 33) -> None:
        draw = random.Random(0)
        sizes = [least + (most - least) * n // (count - 1) for n in range(count)]
        self.fillers = [draw.randbytes(size - STAMP.size) for size in draw.sample(sizes, count)]


class Link:
    """A connection that never blocks, not even while it connects."""

    def __init__(self, crowd: Crowd, address: str) -> None:
        host, _, port = address.rpartition(":")
        self.crowd = crowd
        #: Whether its handshake is done.
        self.is_ready = False
        #: Why it has ended.
        self.loss = ""
        self._unsent, self._rest = b"", b""
        #: The bytes to come that are dropped unread.
        self.skipping = 0
        self._socket = socket.socket()
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket.connect_ex((host, int(port)))
        crowd.links[self._socket.fileno()] = self
        crowd.epoll.register(self._socket, select.POLLIN)

    def parse(self, data: bytes, now: float) -> int:
        """Handle the whole frames at the start of `data`. Returns their length."""
        raise NotImplementedError

    def on_skipped(self) -> None:
        raise NotImplementedError

    def send(self, data: bytes) -> None:
        if self._unsent:
            self._unsent += data
        elif unsent := self._write(data):
            self._unsent = unsent
            self.crowd.epoll.modify(self._socket, select.POLLIN | select.POLLOUT)

    def _write(self, data: bytes) -> bytes:
        try:
            return data[self._socket.send(data) :]
        except BlockingIOError:
            return data
        except OSError as error:
            self.lose(str(error))
            return b""

    def on_event(self, event: int) -> None:
        if event & select.POLLOUT:
            self._unsent = self._write(self._unsent)
            if not (self._unsent or self.loss):
                self.crowd.epoll.modify(self._socket, select.POLLIN)
        if event != select.POLLOUT and not self.loss:
            self._read()

    def _read(self) -> None:
        buffer, skipping = self.crowd.buffer, self.skipping
        try:
            if skipping:
                size = self._socket.recv_into(buffer, min(skipping, _READ_BYTES), socket.MSG_TRUNC)
            else:
                size = self._socket.recv_into(buffer)
        except BlockingIOError:
            return
        except OSError as error:
            self.lose(str(error))
            return
        if size and skipping:
            self.skipping -= size
            if not self.skipping:
                self.on_skipped()
        elif size:
            data = self._rest + buffer[:size]
            self._rest = data[self.parse(data, monotonic()) :]
        else:
            self.lose("the server closed the connection")

    def lose(self, reason: str) -> None:
        if not self.loss:
            self.crowd.losses.append(reason)
            self.close(reason)

    def close(self, reason: str = "closed") -> None:
        if not self.loss:
            self.loss = reason
            del self.crowd.links[self._socket.fileno()]
            self._socket.close()


class Writer(Link):
    """A connection that sends lone records, and holds back those beyond its window."""

    def __init__(self, crowd: Crowd, address: str, window: int) -> None:
        super().__init__(crowd, address)
        self.window = window
        #: The due times of the requests that are sent, by their numbers, and of those to come.
        self.flying: dict[int, float] = {}
        self.held: deque[float] = deque()
        self._number = 0
        crowd.writers.append(self)

    def request(self, number: int, due: float) -> bytes:
        """The numbers count from 1."""
        raise NotImplementedError

    def submit(self, due: float) -> None:
        held = self.held
        if self.loss:
            self.crowd.acks.refuse(due, self.loss)
        elif held or len(self.flying) >= self.window or not self.is_ready:
            held.append(due)
            # A long overload must not fill the memory. What is given up counts as unanswered.
            if due - held[0] > self.crowd.patience_s:
                held.popleft()
        else:
            self._number = number = self._number + 1
            self.flying[number] = due
            self.send(self.request(number, due))

    def send_held(self) -> None:
        held, flying, requests = self.held, self.flying, []
        while held and len(flying) < self.window and self.is_ready:
            self._number = number = self._number + 1
            flying[number] = due = held.popleft()
            requests.append(self.request(number, due))
        if requests:
            self.send(b"".join(requests))

    def answered(self, number: int, now: float, error: str = "") -> None:
        due = self.flying.pop(number, None)
        if due is None:
            self.lose("an answer to no request")
        elif error:
            self.crowd.acks.refuse(due, error)
        else:
            self.crowd.acknowledged += 1
            self.crowd.acks.note(due, now)

    def close(self, reason: str = "closed") -> None:
        for due in (*self.flying.values(), *self.held):
            self.crowd.acks.refuse(due, reason)
        self.flying.clear()
        self.held.clear()
        super().close(reason)


def _never() -> bool:
    return False


def _epoll() -> Any:
    if sys.platform == "linux":
        return select.epoll()
    raise ServerError("a crowd needs epoll, which only Linux has")


class Crowd:
    """The connections of one thread. Each of its readers expects every record of its writers."""

    def __init__(self, patience_s: float = PATIENCE_S) -> None:
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        #: How long after an offer's end, or in a writer's hold, a request is waited for.
        self.patience_s = patience_s
        #: Its events have the numbers of `poll`'s.
        self.epoll = _epoll()
        self.buffer = memoryview(bytearray(_READ_BYTES))
        self.links: dict[int, Link] = {}
        self.writers: list[Writer] = []
        self.readers = 0
        #: Of the offer under way.
        self.acks, self.deliveries = Tally(), Tally()
        #: Since the start, however late.
        self.acknowledged = self.delivered = 0
        #: Why connections were lost.
        self.losses: list[str] = []
        self._draw = random.Random(1)

    def poll(self, seconds: float) -> None:
        """Serve the ready connections, or wait so long for one."""
        # epoll waits whole milliseconds, by which the requests of a low rate would be late.
        if seconds > 0.0003:
            select.select([self.epoll], [], [], seconds)
            seconds = 0
        links = self.links
        for number, event in self.epoll.poll(max(seconds, 0)):
            if link := links.get(number):
                link.on_event(event)

    def serve(self, seconds: float, until: Callable[[], bool] = _never) -> bool:
        """Serve the connections without new requests. False if the time is up first."""
        end = monotonic() + seconds
        while not until():
            if (left := end - monotonic()) <= 0:
                return False
            self.poll(min(left, _LOOK_S))
        return True

    def connect(self) -> None:
        """Wait for all handshakes. Raises ServerError."""
        waiting = list(self.links.values())

        def all_are_ready() -> bool:
            while waiting and waiting[-1].is_ready:
                waiting.pop()
            return not waiting or bool(self.losses)

        if not self.serve(_SETUP_S, all_are_ready) or self.losses:
            raise ServerError(f"cannot connect: {self.losses[0] if self.losses else 'no answer'}")

    def offer(
        self,
        rate: float,
        seconds: float,
        *,
        evenly: bool = False,
        until: Callable[[], bool] = _never,
    ) -> Outcome:
        """Requests at random times on random writers, or `evenly` in rotation."""
        count, due = max(round(rate * seconds), 1), monotonic()
        deadline = due + seconds + self.patience_s
        acks = self.acks = Tally(due, deadline, count)
        deliveries = self.deliveries = Tally(due, deadline, count * self.readers)

        def is_over() -> bool:
            return until() or (acks.is_complete and deliveries.is_complete)

        writers, draw, look, end = self.writers, self._draw.random, due, due + seconds
        while count:
            now = monotonic()
            while count and due <= now:
                writers[count % len(writers) if evenly else int(draw() * len(writers))].submit(due)
                # The earliest of `count` uniform times: a Poisson process that ends on time.
                count -= 1
                due += 1 / rate if evenly else (end - due) * (1 - draw() ** (1 / (count or 1)))
            if now > look:
                look = now + _LOOK_S
                if is_over():
                    break
            self.poll(min(due - monotonic(), _LOOK_S))
        self.serve(deadline - monotonic(), is_over)
        for writer in writers:
            writer.held.clear()
        # Answers that come from here on are too late for this offer.
        self.acks, self.deliveries = Tally(math.inf), Tally(math.inf)
        return Outcome(acks, deliveries)

    def flood(self, until: Callable[[], bool]) -> Tally:
        """A closed loop: keep every writer's window full."""
        self.acks = Tally(monotonic())
        while not until():
            now = monotonic()
            for writer in self.writers:
                if not writer.loss:
                    writer.held += [now] * (writer.window - len(writer.flying) - len(writer.held))
                    writer.send_held()
            self.poll(_LOOK_S)
        acks, self.acks = self.acks, Tally(math.inf)
        return acks

    def drain(self, seconds: float = _SETUP_S / 3) -> bool:
        """Wait until all that was sent is answered and delivered. False if the time is up first."""

        def is_drained() -> bool:
            is_delivered = self.delivered >= self.acknowledged * self.readers or bool(self.losses)
            return is_delivered and not any(writer.flying for writer in self.writers)

        return self.serve(seconds, is_drained)

    def close(self) -> None:
        for link in list(self.links.values()):
            link.close()
        self.epoll.close()
