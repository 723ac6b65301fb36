"""Malformed requests to the queue `queued`. Each is answered with INVALID_REQUEST."""

from __future__ import annotations

import itertools
from functools import partial

from logd_proto.v1 import log_pb2
from logd_proto.v1 import queue_pb2 as pb
from logd_wire.errors import ErrorCode, InvalidRequestError

from tests.support.rpc_attacks import TOPIC, Case, connected
from tests.support.rpc_process import QUEUE_NAME
from tests.support.rpc_server import LOG, QUEUE, ClientStream, call

QUEUE_UNARY = {
    QUEUE + method.name: getattr(pb, method.input_type.name)
    for method in pb.DESCRIPTOR.services_by_name["Queue"].methods
    if not method.client_streaming
}


def faulty_queues():
    """Name, method, request, and the code of the answer."""
    for number, (method, fields) in enumerate(_faults()):
        request = QUEUE_UNARY[QUEUE + method](**{"queue": QUEUE_NAME, **fields})
        yield f"{number} {fields!a:.80}", QUEUE + method, request, ErrorCode.INVALID_REQUEST


def _faults():
    for place in ({"queue": TOPIC}, {"partition": -1}, {"partition": -(2**31)}):
        yield from ((method, place) for method in ("Describe", "Jobs", "Await", "Events", "Renew"))
        yield "Change", {"action": "pause", **place}
    for text in ("gone", "a\0b", "\x1b[31m", "a\u202eb", "a" * 500_000):
        yield "Jobs", {"state": text}
        yield "Change", {"action": text}
        yield "Change", {"action": "purge", "states": [text]}
    for fault in ({"limit": -1}, {"limit": 1_001}, {"cursor": [1]}, {"cursor": [1] * 500_000}):
        yield from (("Jobs", {"state": state, **fault}) for state in ("failed", "children"))
    yield "Change", {"action": "purge", "states": ["scheduled"]}
    yield "Change", {}
    for report in ({}, {"offset": -1, "value": b"1"}, {"value": bytes(1_025)}):
        yield "Change", {"action": "report", "report": report}
    yield from (("Describe", {"priorities": each}) for each in ([-1], [0] * 1_001))
    yield "Jobs", {"state": "waiting", "skip": -1}
    for action in ("reschedule", "throttle"):
        for terms in ({}, {"delay_ms": -1}, {"delay_ms": 2**62}, {"priority": 2**21 + 1}):
            yield "Change", {"action": action, **terms}
    yield "Change", {"action": "purge", "states": ["leased"]}
    for fields in ({"states": ["leased"]}, {"cursor": [1]}, {"cursor": [-1, 5]}):
        yield "Change", {"action": "purge_key", **fields}
    yield "Change", {"action": "retry", "states": ["waiting"]}
    yield "Change", {"action": "discard", "offsets": range(5_001)}
    for offsets in ([-1], range(1_001)):
        yield "Await", {"offsets": offsets}
    yield "Await", {"topic_id": b"other", "moved": True}
    for wait_ms in (-1, 30_001):
        yield "Await", {"offsets": [0], "max_wait_ms": wait_ms}
        yield "Events", {"max_wait_ms": wait_ms}
    yield from (("Events", {"cursor": each}) for each in ([1], [0, -1, 0], [1] * 500_000))
    yield from (("Events", each) for each in ({"limit": -1}, {"limit": 1_001}, {"since_ms": -2}))


def work_cases():
    """Faults in the attach, in the rest of the first frame, and in a later frame."""
    attaches = [{key: -1} for key in ("partition", "session", "attempt")]
    attaches += [{"timeout_ms": 999}, {"timeout_ms": 2**31 - 1}, {"held": [1] * 500_000}]
    frames = [{key: -1} for key in ("sequence", "window", "pull")] + [
        {"settled": range(10_001)},
        {"results": [b"1"]},
        {"settled": [0], "results": [bytes(65_537)]},
        {"progress": [{"value": bytes(1_025)}]},
    ]
    streams = [(attach, [{}]) for attach in attaches]
    streams += [({}, [frame]) for frame in (*frames, {"attach": None})]
    streams += [({}, [{}, frame]) for frame in (*frames, {"attach": {"session": 1}})]
    for attach, sent in streams:
        yield Case(f"Work: {attach!a:.40} {sent!a:.60}", partial(_bad_work, attach, sent))


_SESSIONS = itertools.count(1)


async def _bad_work(attach, frames, port):
    async with connected(port) as channel:
        request = log_pb2.GetMetadataRequest(topics=[QUEUE_NAME])
        found = await call(channel, LOG + "GetMetadata", request, log_pb2.GetMetadataResponse)
        good = {"session": next(_SESSIONS), "attempt": 1, "timeout_ms": 30_000}
        fields = {"sequence": 1, "attach": {"topic_id": found.topics[0].topic_id} | good | attach}
        stream = ClientStream(channel, QUEUE + "Work", pb.WorkResponse)
        for frame in frames[:-1]:
            await stream.send(pb.WorkRequest(**fields | frame))
            assert (await stream.receive()).confirmed == 1
            fields = {"sequence": 2}
        await stream.send(pb.WorkRequest(**fields | frames[-1]))
        try:
            answer = await stream.receive()
        except InvalidRequestError:
            return
    raise AssertionError(f"it was answered: {answer!r}")
