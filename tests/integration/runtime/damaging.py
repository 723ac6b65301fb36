"""Fills a simulated cluster, damages its logs, and waits for their repair."""

from __future__ import annotations

import asyncio

from tests.integration.backup.rig import partition_of
from tests.sim.rot import WITHOUT_JOURNAL
from tests.support.flips import flip, intact_batches, unobserved
from tests.support.replicated_topic import (
    NODES,
    all_alike,
    created,
    others,
    send,
    until,
)

SCRUBBED = {**WITHOUT_JOURNAL, "scrub.interval_ms": "2s"}
UNSCRUBBED = {**WITHOUT_JOURNAL, "scrub.bytes_per_second": "0"}


def files_of(cluster, node):
    return cluster.processes[node].files


def batches_on(cluster, node, name="t", number=0):
    folder = partition_of(cluster, name, number, node).view.directory
    return intact_batches(files_of(cluster, node), folder)


def damage(cluster, node, offset, name="t", number=0):
    (batch,) = (one for one in batches_on(cluster, node, name, number) if offset in one.offsets)
    flip(files_of(cluster, node), batch)
    return batch


def meters(cluster, node):
    return cluster.processes[node].node.meters.repair


async def filled(cluster, count=60, **config):
    """The leader and the bytes of topic t, which has one record in each batch."""
    leader = await created(cluster, **config)
    await send(cluster.producer(), 0, count)
    return leader, await all_alike(cluster)


async def scrubbed(cluster):
    """Wait until every node has made a whole pass, and knows of no damage."""
    wanted = {node: meters(cluster, node).scrub_passes + 2 for node in NODES}
    await until(lambda: all(meters(cluster, n).scrub_passes >= wanted[n] for n in NODES))
    copies = [one for n in NODES for one in cluster.processes[n].node._partitions.all()]
    await until(lambda: not any(one.is_damaged for one in copies))


async def replace(cluster, node):
    await cluster.stop(node)
    await cluster.admin(node=others(node)[0]).replace_node(node)
    await cluster.add(node, peers=NODES)


async def restart_all(cluster, meanwhile=lambda: None):
    for node in NODES:
        await cluster.stop(node)
    meanwhile()
    await asyncio.gather(*map(cluster.restart, NODES))


def remove(cluster, node, paths):
    with unobserved(files_of(cluster, node)) as files:
        for path in paths:
            files.unlink(path)


def segment_paths(cluster, node):
    return sorted({batch.path for batch in batches_on(cluster, node)})


async def queue_with_jobs(cluster):
    """An app with 20 waiting jobs, and the list of those that have run."""
    app, done = cluster.app(), []

    @app.queue("q").task(name="note")
    async def note(number: int):
        done.append(number)

    offsets = [(await note.send(number)).offset for number in range(20)]
    return app, done, offsets
