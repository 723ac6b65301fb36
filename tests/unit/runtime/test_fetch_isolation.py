"""What a fetch session gives a `read_committed` reader, and when."""

from __future__ import annotations

import asyncio

from logd_wire import read_header
from logd_wire.control import encode_marker

from tests.support.loops import settle
from tests.unit.runtime.test_fetch_session import TOPIC, Node, offsets, put, read
from tests.unit.wire.test_isolation import data_batch


def write(partition, batch, *, commits=True):
    partition.log.append(batch, read_header(batch), leader_epoch=0, now_ms=1_000)
    if commits:
        point = partition.log.prepare_sync()
        point.run()
        partition.log.complete_sync(point)
        partition.published()


def reader(node, offset=0, *, committed=True, credit=1_000_000):
    session = node.session()
    session.configure(min_bytes=0, max_wait_ms=0, partition_max_bytes=0, read_committed=committed)
    session.add(1, TOPIC, 0, offset, -1)
    session.grant(credit)
    return session


async def test_a_reader_waits_at_the_stable_end_until_the_marker_is_committed():
    node = Node()
    partition = node.partition(0)
    put(partition)
    write(partition, data_batch(7, 0))
    put(partition)
    assert offsets(await read(reader(node, committed=False))) == [0, 1, 2]
    session = reader(node)
    (frame,) = await read(session)
    assert (offsets([frame]), frame.stable_end, frame.high_watermark) == ([0], 1, 3)

    waiting = asyncio.ensure_future(read(session))
    put(partition)
    write(partition, encode_marker(7, 0, True, 0), commits=False)
    partition.published()
    await settle()
    assert not waiting.done()
    put(partition)
    (frame,) = await waiting
    assert (frame.next_offset, frame.stable_end, list(frame.aborted)) == (6, None, [])


async def test_a_reader_beyond_the_stable_end_is_told_of_it_and_waits():
    node = Node()
    partition = node.partition(0)
    write(partition, data_batch(7, 0))
    put(partition, records=2)
    put(partition)
    session = reader(node, 3)
    (frame,) = await read(session)
    assert (frame.error, frame.records, frame.stable_end, frame.next_offset) == (None, b"", 0, 3)
    write(partition, encode_marker(7, 0, False, 0))
    assert (await read(session))[0].next_offset == 5


async def test_each_frame_names_the_aborted_transactions_that_span_it():
    node = Node()
    partition = node.partition(0)
    put(partition)
    write(partition, data_batch(7, 0))
    write(partition, data_batch(7, 1))
    write(partition, encode_marker(7, 0, False, 0))
    put(partition)
    session, named = reader(node, credit=1), []
    for _ in range(5):
        (frame,) = await read(session)
        session.grant(len(frame.records))
        named.append([tuple(each) for each in frame.aborted])
    assert named == [[], [(7, 1, 3)], [(7, 1, 3)], [(7, 1, 3)], []]
    (frame,) = await read(reader(node, committed=False))
    assert (frame.stable_end, list(frame.aborted)) == (None, [])
