"""Windows that follow the link: the machines of client and node, round trip by round trip."""

from logd_client._transport.call import Call
from logd_client._transport.http2 import Http2
from logd_wire.limits import KIB, MIB

from logd.rpc.http2.machine import LIMITS, Http2Server
from logd.rpc.http2.windows import WindowBudget, WindowSizer
from tests.unit.rpc.test_http2_server import PATH, carry

MESSAGE = bytes(64 * KIB)


class Upload:
    def __init__(self, budget, round_trip_s):
        self.now_s, self.round_trip_s = 0.0, round_trip_s
        self.client, self.call = Http2(), Call(PATH, is_unary=False)
        self.server = Http2Server(1, sizer=WindowSizer(budget, lambda: self.now_s))
        self.client.start(self.call)
        self.exchange(0)
        (self.served,) = self.server.changed

    def exchange(self, messages):
        carry(self.server, self.client)
        self.now_s += self.round_trip_s
        for _ in range(messages):
            self.client.write(self.call, MESSAGE)
        while carry(self.client, self.server):
            pass

    def run(self, round_trips, messages=300):
        """The bytes that the node reads in the last round trip."""
        for _ in range(round_trips):
            self.exchange(messages)
            read = sum(map(len, iter(lambda: self.server.read(self.served), None)))
        return read


def test_a_distant_client_fills_its_link_within_a_few_round_trips():
    assert Upload(WindowBudget(), 0.2).run(6) > 15 * MIB


def test_a_near_client_keeps_the_initial_window():
    assert Upload(WindowBudget(), 0.001).run(6) <= LIMITS.window_bytes + len(MESSAGE)


def test_a_slow_greeting_does_not_make_a_client_distant():
    upload = Upload(WindowBudget(), 0.2)
    upload.round_trip_s = 0.001
    assert upload.run(12) <= LIMITS.window_bytes + 2 * len(MESSAGE)


def test_a_window_shrinks_with_the_rate():
    upload = Upload(WindowBudget(), 0.2)
    upload.run(8, messages=16)
    assert upload.served.growth.held_bytes > 2 * MIB
    upload.run(300, messages=1)
    assert upload.served.growth.held_bytes < MIB


def test_streams_that_are_not_read_hold_no_more_than_the_budget_and_return_it():
    budget = WindowBudget(4 * MIB)
    uploads = [Upload(budget, 0.2) for _ in range(10)]
    for upload in uploads:
        upload.run(5)
        upload.exchange(300)
    held = [len(each.served.buffer) - LIMITS.window_bytes for each in uploads]
    assert min(held) > 0
    assert 3 * MIB < sum(held) <= 4 * MIB + 10 * len(MESSAGE)
    for upload in uploads:
        upload.server.close()
    assert budget.free_bytes == 4 * MIB
