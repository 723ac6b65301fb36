"""A fuzzer of the compiled produce path, which compares each of its parsers with the definition.

    python -m tests.support.produce_fuzz --cpu-seconds 60 --first-seed 0

Inputs are valid ones with a few changes, after which lengths and checksums are mostly repaired.
A failure names its seed. tests/integration/gathering/test_fuzz.py runs this under the sanitizers.
"""

from __future__ import annotations

import argparse
import ctypes
import gc
import json
import random
import socket
import struct
import sys
import time
from collections import Counter
from contextlib import suppress

from google.protobuf.message import DecodeError
from logd_proto.v1 import log_pb2
from logd_wire import WireRecord, encode_batch, read_header, verify_produced_batch
from logd_wire.errors import LogdError, NotLeaderError

from logd.fairness import Account
from logd.kafka.primitives import MalformedError
from logd.kafka.produce_codec import PRODUCE, read_fields, read_request, write_success
from logd.native import compiled
from logd.native.counters import PartitionCounters
from logd.native.producer_table import BATCH, ProducerTable, PureProducerTable
from logd.observe import Traffic
from logd.observe.histogram import BOUNDS_NS, Histogram
from logd.rpc.produce import _response
from logd.runtime.budget import ByteBudget, ConnectionBudget
from logd.runtime.replicas.outcomes import ProduceOutcome
from logd.runtime.replicas.tail_terms import TailTerms
from tests.support.kafka import frame

TOPIC_IDS = {"t": b"t" * 16, "n" * 200: b"n" * 16}
PARTITIONS = (0, 1, 300)
LEADER_EPOCH = 4
#: Position and size of the numbers in a batch's header.
_FIELDS = ((0, 8), (8, 4), (12, 4), (16, 1), (21, 2), (23, 4), (27, 8), (35, 8))
_FIELDS += ((43, 8), (51, 2), (53, 4), (57, 4))
_SEQUENCES = 2**31
_REFUSAL = NotLeaderError("refused by the fuzzer")


def _crc_table():
    for value in range(256):
        crc = value
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
        yield crc


_CRC_TABLE = list(_crc_table())


def with_crc(batch):
    crc = 0xFFFFFFFF
    for byte in batch[21:]:
        crc = _CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8
    return batch[:17] + (crc ^ 0xFFFFFFFF).to_bytes(4) + batch[21:]


def number(rng, bits):
    """A signed number, often one at a border."""
    high = 1 << bits - 1
    borders = (-high, high - 1, high // 2, -2, -1, 0, 1, 2, 1 << rng.randrange(bits - 1))
    return rng.choice((*borders, rng.randrange(100), rng.randrange(-high, high)))


def damaged(rng, data):
    data = bytearray(data)
    for _ in range(rng.choice([1, 1, 1, 2, 5])):
        # The structure is mostly at the two ends.
        at = rng.randrange(min(len(data), rng.choice([50, len(data)])) + 1)
        at = max(len(data) - rng.randrange(5), 0) if rng.random() < 0.15 else at
        size = rng.choice([1, 1, 2, 4])
        new = number(rng, 8 * size).to_bytes(size, signed=True)
        kind = rng.randrange(8)
        if kind == 0:
            del data[at : rng.choice([at + size, len(data)])]
        elif kind == 1:
            data[at:at] = rng.choice([new, b"\x80" * rng.randrange(11), data[:at][-70:]])
        elif kind == 2 and at < len(data):
            # The same varint, with a needless byte.
            data[at : at + 1] = bytes([data[at] | 0x80, 0])
        else:
            data[at : at + size] = new
    return bytes(data)


def valid_batch(rng, **producer):
    size = rng.choices([0, 20, 1_000, 16_310], [5, 50, 5, 1])[0] + rng.randrange(10)
    count = rng.choice([1, 1, 3]) if size < 2_000 else 1
    records = [WireRecord(at, rng.randrange(9, 99), None, bytes(size)) for at in range(count)]
    return encode_batch(records, **producer)


def odd_batch(rng, batch):
    if rng.random() < 0.2:
        return damaged(rng, batch)
    for at, size in rng.sample(_FIELDS, rng.choice([1, 1, 2])):
        batch = batch[:at] + number(rng, 8 * size).to_bytes(size, signed=True) + batch[at + size :]
    return with_crc(batch) if len(batch) < 2_000 else batch


def any_batch(rng, oddness):
    producer = {"producer_id": rng.randrange(10**6), "producer_epoch": 0}
    producer["base_sequence"] = rng.randrange(3)
    batch = valid_batch(rng, **(producer if rng.random() < 0.5 else {}))
    return odd_batch(rng, batch) if rng.random() < oddness else batch


def _batch_count(rng):
    return rng.choices([1, 2, 5, 300, 560], [300, 100, 50, 1, 1])[0]


def kafka_frame(rng, oddness):
    """A Produce request. It is valid if `oddness` is 0."""

    def odd(usual, bits):
        return number(rng, bits) if rng.random() < oddness / 4 else usual

    def topic():
        count = _batch_count(rng)
        batches = [any_batch(rng, oddness) for _ in range(count if count < 9 else 0)]
        batches = batches or [encode_batch([WireRecord(0, 9, None, None)])] * count
        data = [{"index": odd(rng.choice(PARTITIONS), 32), "records": each} for each in batches]
        is_odd = rng.random() < oddness / 4
        name = rng.choice(["", "é", "other"] if is_odd else list(TOPIC_IDS))
        return {"name": name, "partition_data": data}

    fields = {"acks": odd(rng.randrange(-1, 2), 16), "timeout_ms": number(rng, 32)}
    fields["transactional_id"] = "x" if rng.random() < oddness / 8 else rng.choice([None, ""])
    fields["topic_data"] = [topic() for _ in range(rng.choice([1, 1, 2]))]
    data = frame("Produce", rng.choice(PRODUCE.versions), number(rng, 32), **fields)
    if rng.random() < oddness:
        body = damaged(rng, data[4:])
        return struct.pack(">i", odd(len(body), 32)) + body
    return data


class _Partition(PartitionCounters):
    def __init__(self, key, tails, tail_terms):
        self.key, self.traffic, self.tail_terms = key, Traffic(), tail_terms
        self.tail, self.is_queue = compiled.Tail(tails, self), key[1] == PARTITIONS[0]


class Rig:
    """A hub and an inlet, before a writer that answers as the seed decides."""

    def __init__(self, rng, counts):
        self.rng, self.counts, self.now_ns = rng, counts, 0
        keys = [(each, index) for each in TOPIC_IDS.values() for index in PARTITIONS]
        tails = compiled.Tails(self._disturb, self._evict, None, 0)
        self.partitions = {key: _Partition(key, tails, self._terms) for key in keys}
        self.runs, self.returned, self.refused = [], [], []
        #: Each batch with its partition, and the leader epochs that it may have named.
        self.epochs = []
        self.node, self.durations = ByteBudget(1 << 20), Histogram()
        self.budget = ConnectionBudget(self.node, 1 << 19)
        #: For each partition, its batches with their acks and results, in order.
        self.stored = {key: [] for key in keys}
        self.hub = compiled.Hub(
            partitions=self.partitions,
            full_topics={},
            budget=self.node,
            now_ns=lambda: self.now_ns,
            wall_ms=lambda: 0,
            submit=self._submit,
            on_answers=lambda _: None,
            on_deadline=lambda: None,
            takes_jobs=self._takes_jobs,
            bounds_ns=BOUNDS_NS,
        )
        self.inlet = self.open_inlet(lambda *given: self.returned.append(given))
        #: Whether the callbacks close the inlet and start the collector.
        self.is_hostile = rng.random() < 0.1

    def open_inlet(self, on_return):
        inlet = compiled.Inlet(
            hub=self.hub,
            streams=set(TOPIC_IDS.values()),
            topic_ids=dict(TOPIC_IDS),
            own_budget=self.budget.own,
            budget=self.budget,
            durations=self.durations,
            on_refusal=self._on_refusal,
            on_return=on_return,
        )
        inlet.account = Account("")
        inlet.grant(b"test", 32_764, 5_000)
        return inlet

    def _disturb(self):
        if self.is_hostile and self.rng.random() < 0.3:
            self.rng.choice([self.inlet.close, self.hub.expire, self.hub.flush, self.hub.revoke])()
            gc.collect(0)

    def _on_refusal(self, batch_id, _partition, _sequenced, _arrived_ns, error):
        self.refused.append(batch_id)
        self._disturb()
        return error

    def _takes_jobs(self, _partition, _batch):
        gc.collect(0)
        return True

    def _terms(self):
        self._disturb()
        epoch = self.rng.choice([-1, *[LEADER_EPOCH] * 5])
        bytes_max = self.rng.choice([200, 1 << 20, 1 << 20])
        return TailTerms(epoch, bytes_max, 10_000, False, -1, 0, 3)

    def _queue(self, partition, run, epochs):
        self.runs.append((partition, run))
        self.epochs += [(partition.key, batch, epochs) for batch, _ in run.batches()]
        if self.is_hostile and self.rng.random() < 0.3:
            run.settle(_REFUSAL)
        self._disturb()

    def _evict(self, partition):
        if (run := partition.tail.take_run()) is not None:
            self._queue(partition, run, (-1, run.leader_epoch))

    def _submit(self, partition, run):
        self._evict(partition)
        self._queue(partition, run, (run.leader_epoch,))

    def take_runs(self):
        """End the open runs, and return all that have no result."""
        for partition in self.partitions.values():
            self._evict(partition)
        runs, self.runs = self.runs, []
        return runs

    def settle(self):
        """Give each batch its result, and note both in `stored`."""
        rng = self.rng
        for partition, run in self.take_runs():
            batches, kind = run.batches(), rng.randrange(8)
            assert run.size == sum(len(each) for each, _ in batches)
            offset, start, time_ms = (rng.randrange(2 ** rng.randrange(62)) for _ in range(3))
            stamp_ms = rng.choice([-1, time_ms])
            first = ProduceOutcome(offset, 4, time_ms, True, 3, start, kind == 1, stamp_ms)
            if kind == 2:
                # What a tail makes of a run that it has not appended.
                offset, first = 0, ProduceOutcome(0, run.leader_epoch, time_ms, False, 3, 0, False)
            for index, (batch, acks) in enumerate(batches):
                result = first._replace(base_offset=offset, replicas=3 if acks == -1 else 1)
                offset += read_header(batch).records_count
                if kind == 0 or (kind == 1 and rng.random() < 0.3):
                    result = _REFUSAL
                if kind == 1:
                    run.settle_one(index, result)
                self.stored[partition.key].append((batch, acks, result))
            if kind == 2:
                waiting = sum(acks == -1 for _, acks in batches)
                partition.high_watermark = -1
                partition.tail.settle(run, time_ms)
                assert not run.size and len(run) <= 2 * waiting, "it keeps what no budget counts"
                partition.high_watermark = 0
                partition.tail.note_committed()
            assert kind != 1 or not (run.size or len(run))
            run.settle(_REFUSAL if kind == 0 else first)
        self.hub.flush()

    def result_of(self, topic_id, index, batch, acks):
        """Python must accept the batch too, and it must be the next one of its partition."""
        verify_produced_batch(batch)
        found, found_acks, result = self.stored[topic_id, index].pop(0)
        assert (found, found_acks) == (batch, acks)
        self.counts["batches_taken"] += 1
        return result

    def check_end(self):
        assert (self.node.held, self.budget.held) == (0, 0)
        assert self.durations.cumulative()[-1] + len(self.refused) == self.hub.batches
        assert self.is_hostile or not any(self.stored.values())


def exact(data):
    """A copy without a spare byte behind it, which would hide a read beyond the end."""
    return (ctypes.c_char * len(data)).from_buffer_copy(data)


def fuzz_kafka(rng, counts):
    rig, oddness = Rig(rng, counts), rng.choice([0, 0.05, 0.3])
    frames = [kafka_frame(rng, oddness) for _ in range(rng.randrange(1, 5))]
    data = b"".join(frames)[:60_000]
    is_lent = rng.random() < 0.3
    used, sent = _through_a_socket(rig, data) if is_lent else _directly(rig, data)
    if not oddness and len(frames[0]) < 16_000 and not rig.is_hostile:
        assert used >= len(frames[0]), "an ordinary request is taken"
    counts["inputs_left_to_python"] += used < len(data)
    expected, at = [], 0
    while at < used and not rig.is_hostile:
        end = at + 4 + int.from_bytes(data[at : at + 4])
        expected.append(_kafka_response(rig, data[at:end]))
        at = end
    found = [sent]
    while rig.inlet.answered < rig.inlet.taken:
        found.append(rig.inlet.take_responses(rig.inlet.taken))
        if failed := rig.inlet.take_failed():
            found.append(repr(failed).encode())
    assert rig.is_hostile or (at, b"".join(found)) == (used, b"".join(expected))
    assert rig.inlet.weight == 0
    rig.check_end()


def _directly(rig, data):
    used, _ = rig.inlet.take_kafka(exact(data))
    rig.settle()
    return used, b""


def _through_a_socket(rig, data):
    client, own = socket.socketpair()
    with client, own:
        for end in (client, own):
            end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 200_000)
        client.sendall(data)
        rig.inlet.lend(own.fileno(), "client")
        assert rig.hub.sort_out([(own.fileno(), 1), (-7, 1)]) == [(-7, 1)]
        while rig.hub.has_input:
            rig.hub.read(10**6)
        rig.settle()
        rig.inlet.take_back()
        sent = b""
        with suppress(BlockingIOError):
            sent = client.recv(1 << 20, socket.MSG_DONTWAIT)
    unread, unsent = (b"".join(each[at] for each in rig.returned) for at in (0, 1))
    used = rig.inlet.bytes_in - len(unread)
    assert unread == data[used : used + len(unread)]
    return used, sent + unsent


def _kafka_response(rig, data):
    """What the inlet owes for a request that it has taken."""
    version, correlation_id, client_id, name, acks, _, topics, batches = read_fields(data)
    assert (client_id, name) == ("test", "") and acks in (-1, 0, 1)
    rows, results, rest = [], [], iter(batches)
    for topic, partitions in topics:
        for at, index in enumerate(partitions):
            result = shown = rig.result_of(TOPIC_IDS[topic], index, bytes(next(rest)), acks)
            if result is not _REFUSAL:
                shown = (result.base_offset, result.log_append_time_ms, result.log_start_offset)
            results.append(result)
            rows.append((None if at else topic, index, shown))
    if _REFUSAL in results:
        return repr((version, correlation_id, acks, rows)).encode()
    return write_success(read_request(data), results) if acks else b""


def fuzz_reader(rng, counts):
    valid = kafka_frame(rng, rng.choice([0, 0.3]))
    for data in (valid, *(damaged(rng, valid) for _ in range(20))):
        if (found := compiled.read_kafka_produce(data)) is not None:
            counts["frames_read"] += 1
            try:
                assert found == read_fields(data)
            except MalformedError as error:
                raise AssertionError("only compiled code reads this frame") from error


def fuzz_stream(rng, counts):
    rig, oddness, request = Rig(rng, counts), rng.choice([0, 0.05, 0.3]), log_pb2.ProduceRequest()

    def odd(usual, bits):
        return number(rng, bits) if rng.random() < oddness / 4 else usual

    count = _batch_count(rng)
    for _ in range(count):
        fields = {"id": number(rng, 64) % 2**64, "topic_id": rng.choice([*TOPIC_IDS.values()])}
        fields |= {"partition": odd(rng.choice(PARTITIONS), 32) % 2**31}
        fields |= {"leader_epoch": odd(rng.choice([-1, 0, LEADER_EPOCH]), 32)}
        records = any_batch(rng, oddness) if count < 9 else valid_batch(random.Random(1))
        request.batches.add(acks=odd(rng.randrange(-1, 2), 32), records=records, **fields)
    data = request.SerializeToString()
    if rng.random() < 2 * oddness:
        data = damaged(rng, data)
    owed = rig.inlet.take_message(data, 5_000)
    rig.settle()
    if owed < 0:
        counts["inputs_left_to_python"] += 1
        assert rig.hub.batches == 0
        assert oddness or len(data) > 16_000, "an ordinary request is taken"
    elif not rig.is_hostile:
        _check_results(rig, data, owed)
    rig.check_end()


def _check_results(rig, data, owed):
    try:
        request = log_pb2.ProduceRequest.FromString(data)
    except DecodeError as error:
        raise AssertionError("only compiled code reads this message") from error
    assert not request.transactional_id and not any(each.size for each in request.batches)
    given = request.batches
    named = {((x.topic_id, x.partition), x.records, x.leader_epoch) for x in given}
    assert all(any((key, batch, x) in named for x in epochs) for key, batch, epochs in rig.epochs)
    results = [(x, rig.result_of(x.topic_id, x.partition, x.records, x.acks)) for x in given]
    answered = [(each.id, result) for each, result in results if each.acks]
    expected = _response([each for each in answered if each[1] is not _REFUSAL]).results
    assert (owed, rig.inlet.results_count) == (len(answered), len(expected))
    found = log_pb2.ProduceResponse.FromString(rig.inlet.take_results()).results
    assert sorted(map(str, found)) == sorted(map(str, expected))
    refused = Counter(each.id if each.acks else None for each, r in results if r is _REFUSAL)
    assert Counter(rig.refused) == refused


def is_verified(batch):
    try:
        verify_produced_batch(batch)
    except LogdError:
        return False
    return True


def _tables(window):
    return ProducerTable(window), PureProducerTable(window)


def fuzz_table(rng, counts):
    tables = _tables(rng.choice([1, 3, 32]))
    ids = [number(rng, 64) for _ in range(rng.choice([2, 20, 200]))]

    def both(method, *arguments):
        results = []
        for table in tables:
            try:
                results.append(getattr(table, method)(*arguments))
            except ValueError as error:
                results.append(str(error))
        assert results[0] == results[1], method
        counts["table_calls"] += 1
        return results[0]

    def window():
        return BATCH.pack(*(number(rng, bits) for bits in (32, 32, 64, 64)))

    for _ in range(rng.randrange(12)):
        epochs = [7] * 20 + [number(rng, 16)]
        some = rng.choices(ids, k=rng.choice([1, 40]))
        both("remember", [(each, rng.choice(epochs), window()) for each in some], number(rng, 64))
        idlest = both("idlest", rng.randrange(len(ids)), dict.fromkeys(rng.choices(ids, k=2)))
        if rng.random() < 0.3:
            both("remove", idlest)
        if rng.random() < 0.3:
            both("load", damaged(rng, b"".join(idlest)))
        both("get", rng.choice(ids))
        both("last_uses", rng.randrange(4), rng.randrange(1, 4))
        both("encode")


FUZZERS = (fuzz_kafka,) * 4 + (fuzz_stream,) * 3 + (fuzz_reader, fuzz_table)


def fuzz(fuzzers, seeds, cpu_seconds=float("inf")):
    """Run a case for each seed, until the time is used. Returns what has happened how often."""
    counts, unraised, hook = Counter(), [], sys.unraisablehook
    end_s, sys.unraisablehook = time.process_time() + cpu_seconds, unraised.append
    try:
        for seed in seeds:
            fuzzer = fuzzers[seed % len(fuzzers)]
            try:
                fuzzer(random.Random(seed), counts)
                assert not unraised, unraised[0].exc_value
            except Exception as error:
                error.add_note(f"repeat it with --first-seed {seed}")
                raise
            counts["cases"] += 1
            counts[f"cases_of_{fuzzer.__name__}"] += 1
            if time.process_time() > end_s:
                break
    finally:
        sys.unraisablehook = hook
    return counts


def main(fuzzers):
    parser = argparse.ArgumentParser(description="Compare compiled code with its definition.")
    parser.add_argument("--cpu-seconds", type=float, required=True)
    parser.add_argument("--first-seed", type=int, default=0)
    options = parser.parse_args()
    counts = fuzz(fuzzers, range(options.first_seed, sys.maxsize), options.cpu_seconds)
    files = [compiled.__file__, sys.modules["logd_wire._speed"].__file__]
    print(json.dumps({"counts": counts, "files": files}))


if __name__ == "__main__":
    main(FUZZERS)
