"""A few quiet connections pass a crowd on the compiled path, and cannot slow it without bound."""

import random
import socket
from collections import Counter
from contextlib import ExitStack

import pytest
from logd_proto.v1.log_pb2 import ProduceRequest

from logd.platform.polling import ONLY_INPUT
from logd.runtime.replicas.outcomes import ProduceOutcome
from tests.support.kafka import batch, frame, producing
from tests.support.needs import compiled_only
from tests.support.produce_fuzz import TOPIC_IDS, Rig

pytestmark = compiled_only

REQUEST = frame("Produce", 9, **producing("t", batch(b"a")))
BATCH = {"topic_id": TOPIC_IDS["t"], "acks": -1, "leader_epoch": -1, "records": batch(b"a")}
MESSAGE = ProduceRequest(batches=[BATCH]).SerializeToString()
PORTS = {
    "kafka": lambda inlet: inlet.take_kafka(REQUEST),
    "stream": lambda inlet: inlet.take_message(MESSAGE, 9),
}


class Crowd(Rig):
    def __init__(self, send):
        super().__init__(random.Random(0), Counter())
        self.is_hostile, self.send, self.answered = False, send, []

    def connect(self, name, requests):
        inlet = self.open_inlet(lambda *_: self.answered.append(name))
        for _ in range(requests):
            self.send(inlet)
        return inlet

    def end_round(self):
        for _, run in self.take_runs():
            run.settle(ProduceOutcome(0, 4, 0, True, 1, 0, False, -1))


@pytest.fixture(params=PORTS)
def crowd(request):
    return Crowd(PORTS[request.param])


def test_a_quiet_inlet_is_answered_before_the_pass(crowd):
    busy = [crowd.connect("busy", 9) for _ in range(40)]
    crowd.connect("quiet", 1)
    crowd.end_round()
    assert crowd.answered == ["quiet"]
    crowd.hub.flush()
    assert len(crowd.answered) == 41

    for each in (busy[0], busy[0], busy[1]):
        crowd.send(each)
    crowd.end_round()
    assert len(crowd.answered) == 41, "one lone request makes no busy inlet quiet"


def test_the_scheduler_says_who_is_quiet(crowd):
    crowd.connect("busy", 9)
    changed = crowd.connect("changed", 9)
    assert changed.account.lightness < 0

    def is_answered_first():
        crowd.send(changed)
        crowd.connect("busy", 9)
        crowd.answered.clear()
        crowd.end_round()
        passed = crowd.answered == ["changed"]
        crowd.hub.flush()
        return passed

    assert not is_answered_first()
    changed.account.note_requests(100, 0)
    assert [is_answered_first() for _ in range(5)] == [False] * 3 + [True] * 2


@pytest.mark.parametrize(("quiet", "answered"), [(0, 40), (1, 16), (16, 16), (17, 40)])
def test_a_pass_is_short_while_a_few_quiet_inlets_wait(crowd, quiet, answered):
    for _ in range(40):
        crowd.connect("busy", 9)
    crowd.end_round()
    for _ in range(quiet):
        crowd.connect("quiet", 1)
    crowd.hub.flush()
    assert len(crowd.answered) == answered


def test_reads_are_short_only_for_a_while():
    crowd = Crowd(PORTS["kafka"])
    crowd.connect("quiet", 1)
    _unsettled = crowd.take_runs()
    with ExitStack() as stack:
        pairs = [[*map(stack.enter_context, socket.socketpair())] for _ in range(20)]
        for near, _ in pairs:
            crowd.connect("busy", 9).lend(near.fileno(), "busy")

        def most_in_one_read():
            for near, far in pairs:
                far.sendall(REQUEST * 60)
                crowd.hub.sort_out([(near.fileno(), ONLY_INPUT)])
            most = 0
            while crowd.hub.has_input:
                before = crowd.hub.batches
                crowd.hub.read(10**12)
                most = max(most, crowd.hub.batches - before)
            crowd.end_round()
            crowd.hub.flush()
            crowd.hub.flush()
            for _, far in pairs:
                far.recv(1 << 16)
            return most

        assert most_in_one_read() < 1_200
        assert any(most_in_one_read() > 600 for _ in range(200))
