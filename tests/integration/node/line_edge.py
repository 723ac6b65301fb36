"""A whole protocol edge over `logd.node`: `PUT topic value` and `GET topic offset`."""

from __future__ import annotations

import asyncio
from contextlib import closing

from logd_wire import WireRecord, decode_records, encode_batch

from logd.node.incidents import presentable
from logd.node.services.produce_writer import Batch
from logd.observe import RequestMeters


async def answer(services, caller, line):
    try:
        verb, name, argument = line.split()
        topic_id = services.topics.describe(caller, name).topic_id
        return await {"PUT": put, "GET": get}[verb](services.records, caller, topic_id, argument)
    except Exception as error:
        return presentable(error, "line").code.name


async def put(records, caller, topic_id, value):
    done = asyncio.get_running_loop().create_future()
    meter = RequestMeters().of("Produce")
    writer = records.writer(caller, lambda _, got: done.set_result(got), meter=meter, where="PUT")
    encoded = encode_batch([WireRecord(0, 1, None, value.encode(), ())])
    await writer.write([Batch(0, topic_id, partition=0, leader_epoch=-1, acks=-1, records=encoded)])
    if isinstance(result := await done, Exception):
        raise result
    return str(result.base_offset)


async def get(records, caller, topic_id, offset):
    with closing(records.reader(caller)) as reader:
        if refusal := reader.add(1, topic_id, partition=0, offset=int(offset), leader_epoch=-1):
            raise refusal
        reader.grant(4096)
        (frame,) = await reader.next_frames()
    if frame.error:
        raise frame.error
    return decode_records(frame.records, 0, WireRecord)[0].value.decode()
