"""Readers that stand where the sockets of both ports would, so the edges run as they are."""

from __future__ import annotations

import asyncio

from logd_proto.v1 import log_pb2
from logd_wire import iter_headers
from logd_wire.errors import ErrorCode

from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.kafka.errors import Code
from logd.kafka.fetch import fetch
from logd.kafka.schema import SCHEMAS
from logd.node.caller import Caller
from logd.node.logins.origin import Origin
from logd.rpc.edge import Edge
from logd.rpc.fetch import FetchStream
from tests.sim.readers.checker import TOPIC, Answer
from tests.support.kafka import frame, response_of

USERS = ("ann", "bob")
PARTITIONS = 2
#: For the disk, and for a topic that the node does not know.
SLACK_MS = 1_000


class Reader:
    """Reads some partitions at the leader of the first, and connects anew after each refusal."""

    def __init__(self, checker, rng, number):
        self.checker, self.rng, self.number = checker, rng, number
        self.user, self.committed = rng.choice(USERS), rng.chance(0.5)
        self.caller = Caller(f"host:{number}", f"User:{self.user}")
        self.bytes_max = rng.choice([1, 400, 2**20, 2**20])
        self.wanted = rng.sample(range(PARTITIONS), rng.randint(1, PARTITIONS))
        self.topic_id, self.offsets = None, {}

    def __str__(self):
        return f"{self.port} reader {self.number} of {self.user}, committed={self.committed},"

    async def run(self):
        while True:
            await asyncio.sleep(self.rng.uniform(0.02, 0.2))
            for process in self.checker.cluster.processes.values():
                found = {each: self.checker.replica(process.node, each) for each in self.wanted}
                led = {each: it for each, it in found.items() if it and it.is_led_here}
                if first := led.get(self.wanted[0]):
                    self.node, self.replicas, self.is_refused = process.node, led, False
                    if first.id.topic_id != self.topic_id:
                        self.topic_id, self.offsets = first.id.topic_id, dict.fromkeys(found, 0)
                    await self.read()

    def refused(self, number, name):
        self.is_refused = True
        self.checker.note(f"{self} is refused: {name}")
        self.checker.counts[f"{self.port}: {name}"] += 1
        if name == "OFFSET_OUT_OF_RANGE":
            self.offsets[number] = self.replicas[number].view.start_offset

    def got(self, number, replica, records, aborted):
        answer = Answer(self.offsets[number], self.bytes_max, records, aborted)
        self.offsets[number] = self.checker.judge(self, replica, answer)


class KafkaReader(Reader):
    port = "kafka"

    async def read(self):
        rng, edge = self.rng, KafkaEdge(self.node.services, self.checker.cluster.clock)
        session = KafkaSession(edge, Origin(self.caller.peer))
        session.caller, self.version = self.caller, rng.choice([4, 11, 12, 17])
        self.terms = {
            "isolation_level": int(self.committed),
            "max_bytes": rng.choice([500, 2**30, 2**30]),
            "session_epoch": rng.choice([-1, 0]),
        }
        min_bytes, wait_ms = rng.choice([(1, 60_000), (1, 60_000), (1, 300), (2_000, 300)])
        self.terms |= {"min_bytes": min_bytes, "max_wait_ms": wait_ms}
        self.named = {}
        try:
            while not self.is_refused:
                await self._fetch(session)
                await asyncio.sleep(rng.choice([0.001, 0.001, 0.001, 0.03]))
                if session.after_response is not None:
                    session.after_response()
        finally:
            session.close()

    async def _fetch(self, session):
        entries = [
            {"partition": each, "fetch_offset": at, "partition_max_bytes": self.bytes_max}
            for each, at in self.offsets.items()
            if each in self.replicas and self.named.get(each) != at
        ]
        topics = [{"topic": TOPIC, "topic_id": self.topic_id, "partitions": entries}]
        # A name stands for the topic that has it when the request arrives.
        asked = {each: self.checker.replica(self.node, each) for each in self.replicas}
        self.is_refused = asked != self.replicas
        replied = asyncio.Event()

        def reply(parts):
            replied.set()
            is_sound = isinstance(parts, list)
            self.checker.require(is_sound, "defect", "" if is_sound else repr(parts))
            if is_sound:
                self._take(response_of(SCHEMAS["Fetch"], self.version, b"".join(parts)[8:]), asked)

        fetch(session, frame("Fetch", self.version, topics=topics, **self.terms), reply)
        try:
            async with asyncio.timeout((self.terms["max_wait_ms"] + SLACK_MS) / 1000):
                await replied.wait()
        except TimeoutError:
            self.checker.require(False, "late", self)
            self.is_refused = True

    def _take(self, response, asked):
        self.checker.require(not response["error_code"], "session-lost", self)
        if session_id := response["session_id"]:
            self.checker.counts["kafka: session"] += 1
            self.terms.update(session_id=session_id, session_epoch=self.terms["session_epoch"] + 1)
            self.named = dict(self.offsets)
        batches = b""
        for each in (each for topic in response["responses"] for each in topic["partitions"]):
            number = each["partition_index"]
            if each["error_code"]:
                self.refused(number, Code(each["error_code"]).name)
            elif records := bytes(each["records"]):
                listed = each["aborted_transactions"] or ()
                aborted = {(it["producer_id"], it["first_offset"]) for it in listed}
                self.got(
                    number,
                    asked[number] or self.checker.replica(self.node, number),
                    records,
                    aborted,
                )
                batches += records
        fits = len(batches) <= self.terms["max_bytes"] or len(list(iter_headers(batches))) == 1
        self.checker.require(fits, "over-limit", f"{self} in the whole response")


class StreamReader(Reader):
    port = "grpc"

    async def read(self):
        self.requests, self.credit = asyncio.Queue(), 0
        self.numbers = {
            self.rng.randrange(2**20) * PARTITIONS + each: each for each in self.replicas
        }
        request = log_pb2.FetchRequest(
            credit_bytes=self.rng.choice([300, 2**22]),
            partition_max_bytes=self.bytes_max,
            read_committed=self.committed,
        )
        for own, each in self.numbers.items():
            place = {"topic_id": self.topic_id, "partition": each, "offset": self.offsets[each]}
            request.add.add(subscription_id=own, leader_epoch=-1, **place)
        self.requests.put_nowait(request)
        edge = Edge(self.node.services, self.checker.cluster.clock, None)
        await FetchStream(edge, _Stream(self)).run()

    def take(self, message):
        size = 0
        for each in log_pb2.FetchResponse.FromString(message).partitions:
            number = self.numbers.get(each.subscription_id)
            self.checker.require(number is not None, "foreign-subscription", self)
            if each.HasField("error"):
                self.refused(number, ErrorCode(each.error.code).name)
                self.requests.put_nowait(None)
            elif each.records and number is not None:
                self.checker.require(self.credit > 0, "no-credit", self)
                aborted = {(it.producer_id, it.first_offset) for it in each.aborted}
                self.got(number, self.replicas[number], each.records, aborted)
                self.checker.require(each.next_offset == self.offsets[number], "wrong-place", self)
                size += len(each.records)
        self.credit -= size
        grant, delay_s = (
            log_pb2.FetchRequest(credit_bytes=size),
            self.rng.choice([0.001, 0.001, 0.1]),
        )
        asyncio.get_running_loop().call_later(delay_s, self.requests.put_nowait, grant)


class _Stream:
    """Implements `ServerStream`, with a transport that is full now and then."""

    def __init__(self, reader):
        self.caller, self._reader = reader.caller, reader

    async def read(self):
        if request := await self._reader.requests.get():
            self._reader.credit += request.credit_bytes
        return request

    async def write(self, message):
        self._reader.take(message.SerializeToString())
        if self._reader.rng.chance(0.1) and not self._reader.is_refused:
            await asyncio.sleep(0.03)

    def offer(self, message):
        if has_room := self._reader.rng.chance(0.9):
            self._reader.take(message)
        self._reader.checker.counts["grpc: pushed" if has_room else "grpc: declined"] += 1
        return has_room
