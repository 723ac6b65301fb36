"""Faults of one node of a `MemoryCluster` that last until `cure`."""

from __future__ import annotations

import math
from dataclasses import replace

from logd.storage.memory_files import UNBOUNDED
from logd.testing.loop import OWNER

PACKET_BYTES = 1_400


def stall(cluster, node, stall_ms, stalled=("write", "sync", "read")):
    process = cluster.processes[node]
    process.set_latency(replace(process.latency, stall_ms=stall_ms, stalled=stalled))


def fill(cluster, node, free_bytes):
    files = cluster.processes[node].files
    files.capacity -= files.free_bytes() - free_bytes


def delay_link(cluster, node, delay_s, *, outward=True):
    """`delay_s()` is added to each message of connections to the node, and perhaps from it."""
    process = cluster.processes[node]

    def extra_delay(connection):
        is_outward = outward and connection.client == process.name
        return delay_s() if is_outward or connection.address == process.peer_address else 0.0

    cluster.network.extra_delay = extra_delay


def drop_large(cluster, *nodes, inward=True, outward=True):
    """The links between these nodes and their peers lose messages that fill a packet."""
    by_name = {it.name: node for node, it in cluster.processes.items()}
    by_address = {it.peer_address: node for node, it in cluster.processes.items()}

    def drops(connection, to_server, size):
        ends = by_name.get(connection.client), by_address.get(connection.address)
        sender, receiver = ends if to_server else reversed(ends)
        is_bad = (outward and sender in nodes) or (inward and receiver in nodes)
        return size > PACKET_BYTES and None not in ends and is_bad

    cluster.network.drops = drops


def starve(cluster, node, period_s):
    """The node runs for 10 ms of each period. Its timers and its messages wait for that."""
    process = cluster.processes[node]
    loop, call_at = process.loop, process.loop.call_at

    def wait_s(when):
        return 0.0 if when % period_s < 0.01 else period_s - when % period_s

    def late_call_at(when, callback, *args, context=None):
        owner = OWNER.get(None) if context is None else context.get(OWNER)
        late_s = wait_s(when) if owner is process.node else 0.0
        return call_at(when + late_s, callback, *args, context=context)

    loop.call_at = late_call_at
    delay_link(cluster, node, lambda: wait_s(loop.time()))


def cure(cluster, node):
    process = cluster.processes[node]
    stall(cluster, node, 0)
    process.files.capacity = UNBOUNDED
    cluster.network.extra_delay = cluster.network.drops = None
    vars(process.loop).pop("call_at", None)


def _slow_link(cluster, node, rng):
    delay_s = rng.uniform(0.06, 0.3)
    delay_link(cluster, node, lambda: delay_s, outward=rng.chance(0.7))


def _lossy_link(cluster, node, rng):
    # TCP sends a lost packet again after 200 ms.
    loss = rng.uniform(0.2, 0.4)
    delay_link(cluster, node, lambda: 0.2 * rng.chance(loss))


def _wrong_mtu(cluster, node, rng):
    inward, outward = rng.choice(((True, True), (True, False), (False, True)))
    drop_large(cluster, node, inward=inward, outward=outward)


#: Each takes the cluster, the node and a random generator.
FAULTS = {
    "slow_sync": lambda *at, rng: stall(*at, rng.uniform(100, 1500), ("sync",)),
    "slow_disk": lambda *at, rng: stall(*at, rng.uniform(100, 1000)),
    "hung_sync": lambda *at, rng: stall(*at, math.inf, ("sync",)),
    "hung_read": lambda *at, rng: stall(*at, math.inf, ("read",)),
    "hung_disk": lambda *at, rng: stall(*at, math.inf),
    "full_disk": lambda *at, rng: fill(*at, rng.choice((0, 2_000, 10 << 20))),
    "slow_link": _slow_link,
    "lossy_link": _lossy_link,
    "starved": lambda *at, rng: starve(*at, rng.choice((0.35, 0.7, 0.9))),
    "wrong_mtu": _wrong_mtu,
}
