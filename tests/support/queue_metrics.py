"""Dead letters in a MemoryCluster, and what a scrape of its nodes says about queues."""

from __future__ import annotations

from prometheus_client.parser import text_string_to_metric_families

from logd.http.exposition import render
from logd.http.snapshot import Snapshot
from logd.runtime.pacing import unpaced


async def add_failed(queue, count, first=0):
    numbers = range(first, first + count)
    await queue.add_many(queue.job("task", {"n": n}, id=f"job{n}") for n in numbers)
    async for message in queue.take(100, timeout=0.5):
        message.fail(f"error {message.data['n']}")


def queue_lines(cluster, node=1):
    snapshot = Snapshot("1", node, True, 1, 1, 0, [], gauges=cluster.processes[node].node.gauges())
    lines = unpaced(render(snapshot, {}, "")).body.decode().splitlines()
    return [line for line in lines if line.startswith("logd_queue_")]


def queue_samples(cluster, node=1):
    """By the name without its prefix, and the values of the labels."""
    return {
        (sample.name.removeprefix("logd_queue_"), *sample.labels.values()): sample.value
        for family in text_string_to_metric_families("\n".join(queue_lines(cluster, node)))
        for sample in family.samples
    }
