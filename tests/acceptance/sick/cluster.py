"""Three nodes with default settings, and the ways in which one of them falls sick."""

import os
import re
import signal
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass

import pika

from tests.support import network
from tests.support.faulty_disk import HUNG, FaultyDisk
from tests.support.needs import need
from tests.support.quorum import RealCluster, wait_for

NUMBERS = (1, 2, 3)
#: A node that is well again returns within this time.
RETURN_S = 300


class SickCluster(RealCluster):
    """Three nodes with all ports and faulty disks. It has the logins that the soak's loads use."""

    #: The loads need no other nodes to ask, since `MixedLoad` gives them a client of a healthy one.
    beside_the_fault = ()

    def __init__(self, folder, switch=None, settings=None):
        super().__init__(folder, switch=switch, settings=settings)
        self.switch = switch
        for node in self.nodes.values():
            node.with_metrics()
        self.disks = {
            number: FaultyDisk(node.with_kafka().with_amqp()) for number, node in self.nodes.items()
        }

    def login(self):
        return {"bootstrap_servers": self.bootstrap}

    def variables(self):
        return {"LOGD_BOOTSTRAP_SERVERS": self.bootstrap}

    def kafka_login(self):
        return {"bootstrap.servers": ",".join(node.kafka for node in self.nodes.values())}

    def connect_amqp(self, number=1):
        return pika.BlockingConnection(pika.URLParameters(f"amqp://{self.nodes[number].amqp}"))

    def logged(self, state):
        """The node of each log line that says "node N is `state`"."""
        return [int(number) for number in re.findall(rf"node (\d+) is {state}", self.logs())]

    def wait_in_sync(self):
        def is_in_sync():
            time.sleep(0.2)
            topics = admin.describe_topics([each.name for each in admin.list_topics()])
            return all(len(each.isr) == 3 for topic in topics for each in topic.partitions)

        with self.admin() as admin:
            wait_for("all replicas are in sync", is_in_sync, RETURN_S)


@dataclass(frozen=True)
class Fault:
    """A lasting fault of one node. `on(cluster, number)` is the context in which it holds."""

    on: Callable
    needs_switch: bool = False


def _disk(**how):
    return Fault(lambda cluster, number: cluster.disks[number].fault(**how))


def _link(**how):
    def on(cluster, number):
        return cluster.switch.degraded(number, set(NUMBERS) - {number}, **how)

    return Fault(on, needs_switch=True)


@contextmanager
def _starved(cluster, number):
    """Let the node run for 4 ms in every 200, as a small CPU quota does."""
    pid, is_over = cluster.nodes[number].pid, threading.Event()

    def throttle():
        while not is_over.wait(0.004):
            os.kill(pid, signal.SIGSTOP)
            is_over.wait(0.196)
            os.kill(pid, signal.SIGCONT)

    thread = threading.Thread(target=throttle, daemon=True)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


#: The controller has those that begin with "controller", and another node the rest.
FAULTS = {
    "healthy": Fault(lambda *_: nullcontext()),
    "slow-sync": _disk(sync_ms=300),
    "slow-io": _disk(sync_ms=300, io_ms=300),
    "hung-sync": _disk(sync_ms=HUNG),
    "hung-io": _disk(sync_ms=HUNG, io_ms=HUNG),
    "full": _disk(full=True),
    "slow-link": _link(delay_s=0.15),
    "lossy-link": _link(loss=0.2),
    "starved": Fault(_starved),
    "controller-slow-sync": _disk(sync_ms=900),
    "controller-slow-io": _disk(sync_ms=900, io_ms=900),
}
FAULTS |= {
    f"controller-{name}": FAULTS[name]
    for name in ("hung-sync", "hung-io", "full", "slow-link", "lossy-link", "starved")
}


@contextmanager
def cluster_for(folder, fault, trial=1, settings=None):
    """Yield a new cluster, and the node that is to have the fault of this name."""
    with ExitStack() as stack:
        switch = None
        if FAULTS[fault].needs_switch:
            need(network.why_not() is None, network.why_not())
            switch = stack.enter_context(network.Switch(NUMBERS))
        cluster = stack.enter_context(SickCluster(folder, switch, settings))
        controller = cluster.controller()
        others = [number for number in NUMBERS if number != controller]
        yield cluster, controller if fault.startswith("controller") else others[trial % 2]
        assert all(node.alive for node in cluster.nodes.values())
        assert "Traceback" not in cluster.logs()
