"""Fuzzers of the tails, which compare appends, shipping and readers' frames with the definition.

    python -m tests.support.tail_fuzz --cpu-seconds 60 --first-seed 0

Each log has a twin that only Python writes. A tail may leave anything but ordinary input to Python,
and what it takes must have the twin's result. `produce_fuzz` has the damage and the loop.
"""

from __future__ import annotations

import gc
import struct
from contextlib import suppress
from functools import partial
from types import SimpleNamespace

from logd_proto.v1 import log_pb2, peer_pb2
from logd_wire import read_header, verify_batch
from logd_wire.errors import LogdError

from logd.kafka.codec import codec_of
from logd.kafka.fetch_codec import FETCH, FIRST_VERSION_BY_ID, FIRST_VERSION_WITH_SESSIONS
from logd.model.ids import TopicPartitionId
from logd.native import compiled
from logd.native.counters import PartitionCounters
from logd.observe import Traffic
from logd.rpc.peers import replica_codec
from logd.runtime.replica_frames import EpochEnd, Hole, ReplicaChunk, ReplicaPosition
from logd.runtime.replicas.tail_terms import TailTerms
from logd.storage import LogConfig, create_log
from logd.storage.idle_producers import IdleProducers, ProducerBudget
from logd.storage.journal_format import ENTRY
from logd.storage.memory_files import MemoryFiles
from tests.support.kafka import frame, response_of
from tests.support.produce_fuzz import (
    LEADER_EPOCH,
    damaged,
    exact,
    is_verified,
    main,
    number,
    odd_batch,
    valid_batch,
)

_NODE_EPOCH = 7
_ALL = 1 << 30
_COUNTERS = ("size", "next_offset", "batches", "max_timestamp", "last_append_ms", "header_crc")
_COUNTERS += ("last_crc", "last_position", "indexed_position", "base_offset")


def _sync(log):
    if (point := log.prepare_sync()) is not None:
        point.run()
        log.complete_sync(point)


def _spilling_log(config, start):
    log = create_log(files := MemoryFiles(), "log", config, start_offset=start)
    log.producer_state.spill_to(IdleProducers(files, "log", ProducerBudget(lambda: _ALL)))
    return log


def _split(data):
    """The batches with their headers. Raises LogdError unless all are intact."""
    while data:
        size = read_header(data).batch_length + 12
        yield data[:size], verify_batch(data[:size])
        data = data[size:]


class Rig:
    """The tails of a node, whose callbacks may close things and start the collector."""

    def __init__(self, rng, counts):
        self.rng, self.counts, self.now_ms = rng, counts, 1_000
        self.oddness, self.is_hostile = rng.choice([0, 0.05, 0.3]), rng.random() < 0.15
        self.is_ordinary = not (self.oddness or self.is_hostile)
        self.closers, self.evicted = [], []
        memory_bytes = rng.choice([2_000, _ALL, _ALL]) if self.oddness else _ALL
        self.tails = compiled.Tails(self.disturb, self._evict, self.disturb, memory_bytes)

    def disturb(self, *_):
        if self.is_hostile and self.rng.random() < 0.3:
            if self.closers:
                self.closers.pop(self.rng.randrange(len(self.closers)))()
            self.tails.trim(0)
            gc.collect(0)

    def _evict(self, owner):
        self.evicted.append(owner.tail.stop_following()[-2:])

    def happens(self, share=1):
        return self.rng.random() < self.oddness * share

    def odd(self, usual, bits=64):
        if not self.happens(1 / 4):
            return usual
        return self.rng.choice([number(self.rng, bits), usual - 1, usual + 1])

    def commit(self, append):
        """Returns the result of `append`, and the entries of the frame."""
        self.now_ms += self.rng.randrange(-3, 10)
        self.tails.begin(self.rng.randrange(300) if self.happens(0.2) else _ALL, 1, self.now_ms, 0)
        result, entries = append(), self.tails.take_entries()
        self.tails.publish({}, 0)
        return result, entries

    def count(self, kind, is_compared):
        self.counts[kind + ("_compared" if is_compared else "_left_to_python")] += 1
        return is_compared


class Owner(PartitionCounters):
    """A partition with a tail, and the twin of its log."""

    def __init__(self, rig, index=0):
        rng, self.rig, self.traffic = rig.rng, rig, Traffic()
        self.key = TopicPartitionId(b"t" * 16, index)
        config = LogConfig(
            segment_bytes=rng.choice([1_000, _ALL]) if rig.happens() else _ALL,
            segment_ms=20 if rig.happens() else _ALL,
            index_interval_bytes=rng.choice([1, 200, 4_096]),
            producer_ids_max=2 if rig.happens() else 100,
        )
        start = rng.choice([0, 2**31 - 3, 2**55])
        self.log, self.twin = (_spilling_log(config, start) for _ in range(2))
        self.tail, self.committed = compiled.Tail(rig.tails, self), rig.disturb
        self.high_watermark, self.read_epoch, self._sequences = start, LEADER_EPOCH, {}
        self.append_in_python([valid_batch(rng)])
        self.high_watermark = self.log.written_end

    def tail_terms(self):
        self.rig.disturb()
        return TailTerms(LEADER_EPOCH, _ALL, _ALL, False, self.read_epoch, self.log.start_offset, 1)

    def next_batches(self):
        rig, batches = self.rig, []
        for _ in range(rig.rng.choice([1, 1, 2, 4])):
            producer = rig.rng.randrange(-2, 4)
            sequence = rig.odd(self._sequences.get(producer, 0), 32) % 2**31
            fields = {"producer_id": producer, "producer_epoch": 0, "base_sequence": sequence}
            batch = valid_batch(rig.rng, **(fields if producer >= 0 else {}))
            if len(batch) < 2_000 or rig.oddness:
                self._sequences[producer] = sequence + read_header(batch).records_count
                batches.append(batch)
        return batches or [valid_batch(rig.rng)]

    def next_copy(self):
        """What a leader would send next, or nearly."""
        rig, offset, data = self.rig, self.twin.written_end, b""
        for batch in self.next_batches():
            head = rig.odd(offset), len(batch) - 12, rig.odd(LEADER_EPOCH, 32)
            offset += read_header(batch).records_count
            stored = struct.pack(">qii", *head) + batch[16:]
            data += odd_batch(rig.rng, stored) if rig.happens() else stored
        return data

    def append_in_python(self, batches):
        headers, now_ms = [*map(read_header, batches)], self.rig.now_ms
        self.log.append_run(batches, headers, LEADER_EPOCH, now_ms)
        self.twin.producer_state.recall(each.producer_id for each in headers)
        for each, header in zip(batches, headers, strict=True):
            with suppress(LogdError):
                self.twin.append(each, header, leader_epoch=LEADER_EPOCH, now_ms=now_ms)
        _sync(self.log)
        _sync(self.twin)

    def produce(self):
        """Append by the tail if it agrees, and return whether it did."""
        rig, tail = self.rig, self.tail
        batches = [odd_batch(rig.rng, x) if rig.happens() else x for x in self.next_batches()]
        batches = [each for each in batches if is_verified(each)]
        epoch, start = rig.odd(LEADER_EPOCH), self.log.written_end
        is_journaled = tail.leads or not self.log.is_open_for_writing or rig.rng.random() < 0.8
        time_ms, entries = rig.commit(lambda: tail.append(b"".join(batches), epoch, is_journaled))
        if time_ms is None:
            assert rig.oddness, "ordinary batches are appended"
            assert (entries, self.log.written_end) == (b"", start)
            self.append_in_python(batches)
            return False
        for each in batches:
            result = self.twin.append(
                each, read_header(each), leader_epoch=epoch, now_ms=rig.now_ms
            )
            assert result[2:] == (time_ms, False)
        _sync(self.twin)
        if is_journaled:
            assert entries[ENTRY.size :] == self.stored(start, self.twin.written_end)
        else:
            self.log.plan_owed()
            _sync(self.log)
        return True

    def copy_to_twin(self, data, append_ms):
        """Python must accept the batches too."""
        for batch, header in _split(data):
            assert header.leader_epoch == LEADER_EPOCH
            time_ms = self.rig.now_ms if append_ms < 0 else append_ms
            self.twin.append_stored(batch, header, append_ms=time_ms)
        _sync(self.twin)

    def stored(self, offset, end):
        return self.twin.view.read(offset, bytes_max=_ALL, limit_offset=end)[0]

    def any_offset(self):
        return self.rig.rng.randint(self.twin.start_offset, self.twin.written_end)

    def age(self):
        """What happens to a tail's memory and its log between appends."""
        rng = self.rig.rng
        if rng.random() < 0.3:
            self.log.write_owed()
        if rng.random() < 0.4:
            self.rig.tails.trim(rng.randrange(3))
        if self.rig.happens():
            for log in (self.log, self.twin):
                log.producer_state.spill(1)
        if self.rig.happens():
            offset = min(self.any_offset(), self.high_watermark)
            for log in (self.log, self.twin):
                log.trim(offset)
                _sync(log)
            self.tail.note_change()

    def assert_like_twin(self):
        def state(log):
            segment = log.active_segment
            index = [getattr(segment.index, name) for name in segment.index.__slots__]
            counters = [getattr(segment, name) for name in _COUNTERS]
            return log.written_end, log.durable_end, counters, index, log.producer_state.encode()

        assert state(self.log) == state(self.twin)

    def compare_a_read(self):
        rig, offset, end = self.rig, self.any_offset(), self.twin.written_end
        bytes_max = rig.rng.choice([0, 100, 300, _ALL])
        if rig.rng.random() < 0.5:
            # A limit lies between two batches.
            end = self.twin.view.read(offset, bytes_max=200, limit_offset=end)[1]
        expected, by_view = (
            tuple(log.view.read(offset, bytes_max=bytes_max, limit_offset=end))
            for log in (self.twin, self.log)
        )
        found = self.tail.read(self.log.active_segment, offset, bytes_max, end)
        assert by_view == expected
        assert not rig.count("reads", found is not None) or found == expected
        self.tail.read(self.log.active_segment, *(number(rig.rng, 64) for _ in range(3)))
        self.tail.owed(self.log.active_segment, number(rig.rng, 64), number(rig.rng, 64))


def fuzz_appends(rng, counts):
    rig = Rig(rng, counts)
    owner = Owner(rig)
    log, tail, copies = owner.log, owner.tail, rng.random() < 0.5
    for _ in range(rng.randrange(1, 16)):
        if copies:
            data, append_ms = owner.next_copy(), rig.odd(rig.now_ms)
            time_ms, entries = rig.commit(lambda: tail.append_copy(data, append_ms, True))  # noqa: B023
            if rig.count("copies", time_ms is not None):
                owner.copy_to_twin(data, append_ms)
                assert entries[ENTRY.size :] == data
            assert time_ms is not None or rig.oddness, "ordinary batches are copied"
        else:
            rig.count("appends", owner.produce())
            if rng.random() < 0.3:
                owner.append_in_python(owner.next_batches())
        owner.high_watermark = log.written_end
        owner.assert_like_twin()
        owner.age()
        owner.compare_a_read()
    log.write_owed()
    rig.tails.trim(0)
    assert (rig.tails.memory_bytes, rig.tails.owed_bytes, tail.has_memory) == (0, 0, False)
    owner.compare_a_read()
    # Nothing defines the result for batches that nobody has verified, but memory must stay intact.
    if (end := log.tail_end(False)) is not None:
        unverified = [exact(damaged(rng, each)) for each in owner.next_batches()]
        compiled.stamp_run(unverified, rng.randrange(-1, 3), end, rig.odd(rig.now_ms))
    rig.commit(lambda: tail.append(damaged(rng, valid_batch(rng)), LEADER_EPOCH, True))


_UNUSUAL = {
    "diverging": EpochEnd(1, 2),
    "too_low": True,
    "earlier_times": ((1, 2),),
    "hole": Hole(1, 2, 3),
}


def _encoded(rig, encode, rows):
    """A frame, which may be damaged. An odd number that its field cannot hold empties it."""
    try:
        data = encode(rows).SerializeToString()
    except ValueError:
        return b""
    return damaged(rig.rng, data) if rig.happens(0.5) else data


def _sifted(sift, data, decode):
    """What Python reads in the part of a frame that is taken, which must be its beginning."""
    rest = sift(data)
    assert data.endswith(rest)
    return decode(data[: len(data) - len(rest)])


def _chunks_of(data):
    return replica_codec.decode_chunks(peer_pb2.ReplicateResponse.FromString(data), broker="")


def _positions_of(data):
    return replica_codec.decode_positions(peer_pb2.ReplicateRequest.FromString(data))


def fuzz_chunks(rng, counts):
    rig = Rig(rng, counts)
    owner = Owner(rig)
    tail, twin = owner.tail, owner.twin
    receiver = compiled.Receiver(rig.tails, rig.disturb)
    rig.closers.append(lambda: tail.follows and tail.stop_following())
    for _ in range(rng.randrange(1, 10)):
        end, start, known = twin.written_end, twin.start_offset, owner.high_watermark
        if not tail.follows:
            tail.follow(receiver, lambda _: None, LEADER_EPOCH, end, start, known)
        records = owner.next_copy() if rng.random() < 0.8 else b""
        numbers = map(rig.odd, (rig.now_ms, max(end + rng.randrange(-2, 9), 0), start, 0, 0))
        key = owner.key._replace(partition=rig.odd(0))
        chunk = ReplicaChunk(key, rig.odd(LEADER_EPOCH), records, *numbers)
        if rig.happens():
            chunk = chunk._replace(**dict([rng.choice(list(_UNUSUAL.items()))]))
        data = _encoded(rig, replica_codec.encode_chunks, [chunk])
        if is_taken := bool(taken := _sifted(receiver.sift, data, _chunks_of)):
            chunk, records = taken[-1], taken[-1].records
        try:
            rig.commit(rig.tails.append_ready)
        except AssertionError as error:
            if rig.is_hostile and str(error) == "an append ends no role":
                return
            raise
        is_copied = owner.log.written_end != end
        if is_copied:
            owner.copy_to_twin(records, chunk.append_time_ms)
        owner.assert_like_twin()
        assert (rig.tails.open_bytes, rig.tails.open_batches) == (0, 0)
        positions = [_positions_of(each) for each in receiver.take_frames(_NODE_EPOCH)]
        if rig.count("chunks", is_taken and tail.follows):
            assert chunk[:2] == (owner.key, LEADER_EPOCH) and not any(chunk[8:])
            assert chunk.log_start_offset <= start and chunk.forgotten_end <= end
            assert is_copied == bool(records)
            end = twin.written_end
            assert owner.high_watermark == max(known, min(chunk.high_watermark, end))
            told = ReplicaPosition(owner.key, LEADER_EPOCH, _NODE_EPOCH, end, LEADER_EPOCH, start)
            assert positions == ([[told]] if records else [])
        elif not rig.is_hostile:
            assert rig.oddness, "an ordinary chunk is taken"
            assert (
                not positions
                and not is_copied
                and rig.evicted == [(records, chunk.append_time_ms)] * is_taken
            )
        rig.evicted.clear()


def fuzz_positions(rng, counts):
    rig = Rig(rng, counts)
    owner = Owner(rig)
    tail, end, start = owner.tail, owner.log.written_end, owner.log.start_offset
    shippers = [
        compiled.Shipper(rig.tails, rig.disturb, rig.disturb, rig.disturb)
        for _ in range(rng.choice([1, 2]))
    ]
    ends, sent = dict.fromkeys(shippers, end), dict.fromkeys(shippers, end)
    followers = [(each, end, end, _NODE_EPOCH, start, 0) for each in shippers]
    tail.lead(LEADER_EPOCH, end, end, start, 0, False, followers)
    rig.closers.append(tail.stop_leading)
    for _ in range(rng.randrange(30)):
        by, step = rng.choice(shippers), rng.randrange(3)
        if step == 0 and not owner.produce():
            return
        if step == 1:
            frames, _, left = by.take_frames(_ALL, 0, rng.random() < 0.5)
            chunks = _chunks_of(b"".join(frames))
            if left:
                assert not rig.is_ordinary, "ordinary records are shipped"
                return
            end, known = owner.twin.written_end, owner.high_watermark
            if tail.leads and ends[by] == sent[by] < end:
                records, time_ms = (
                    owner.stored(ends[by], end),
                    owner.twin.active_segment.last_append_ms,
                )
                assert chunks.pop() == ReplicaChunk(
                    owner.key, LEADER_EPOCH, records, time_ms, known, start
                )
                sent[by] = end
            news = ReplicaChunk(owner.key, LEADER_EPOCH, b"", -1, known, start)
            assert chunks in ([], [news])
        if step == 2 and tail.leads:
            numbers = LEADER_EPOCH, _NODE_EPOCH, sent[by], LEADER_EPOCH, start
            flags = rig.happens(0.3), rig.happens(0.3)
            key = owner.key._replace(partition=rig.odd(0))
            said = ReplicaPosition(key, *map(rig.odd, numbers), *flags)
            plain = ReplicaPosition(owner.key, *numbers)
            data = _encoded(rig, replica_codec.encode_positions, [said])
            taken = _sifted(by.sift, data, _positions_of)
            confirms, is_awaited = rig.count("positions", bool(taken)), sent[by] > ends[by]
            assert taken in ([], [plain] * is_awaited)
            if data == replica_codec.encode_positions([plain]).SerializeToString():
                assert confirms == is_awaited
            ends[by] = sent[by] if confirms else ends[by]
        assert owner.high_watermark == min(ends.values())
    if tail.leads:
        assert [each[:2] for each in tail.stop_leading()[1]] == [(ends[x], sent[x]) for x in ends]


def _place(owner, **more):
    """What a reader that has caught up knows of a partition."""
    told = owner.high_watermark, owner.log.start_offset
    return SimpleNamespace(owner=owner, offset=owner.high_watermark, told=told, **more)


def _go_on(rig, owners):
    for owner in owners:
        if rig.rng.random() < 0.5:
            owner.produce()
        if rig.rng.random() < 0.7 and owner.high_watermark < owner.log.written_end:
            owner.high_watermark = owner.log.written_end
            owner.tail.note_committed()
        if rig.happens():
            owner.age()
        if rig.happens(0.1):
            owner.read_epoch = rig.rng.choice([-1, LEADER_EPOCH + 1])
            owner.tail.note_change()


def _news(place):
    """The records and offsets that Python has for a reader. Raises if it would refuse that."""
    owner = place.owner
    assert owner.read_epoch >= 0
    records = owner.stored(place.offset, owner.high_watermark)
    return records, (owner.high_watermark, owner.log.start_offset)


def fuzz_frames(rng, counts):
    rig = Rig(rng, counts)
    owners = [Owner(rig, index) for index in range(rng.choice([1, 3]))]
    reader = compiled.TailReader(rig.disturb)
    places = {number(rng, 64) % 2**63: _place(each) for each in owners * 2}
    for own, place in places.items():
        place.offset = rig.odd(place.offset)
        cursor = reader.follow(place.owner.tail, own, place.offset, *place.told)
        rig.closers.append(cursor.close)
    for _ in range(rng.randrange(1, 8)):
        reader.wants_news = True
        _go_on(rig, owners)
        room = rng.choice([0, 200, number(rng, 64)]) if rig.happens() else _ALL
        message, size, told, left = reader.encode_frames(room)
        rig.disturb()
        reader.advance(told)
        assert rig.oddness or rig.is_hostile or not left, "ordinary records are encoded"
        for cursor in left:
            rig.count("frames", False)
            del places[cursor.id]
            cursor.close()
        expected = log_pb2.FetchResponse()
        for cursor in told:
            rig.count("frames", True)
            place = places[cursor.id]
            records, place.told = _news(place)
            place.offset, start = place.told
            fields = {"high_watermark": place.offset, "next_offset": place.offset}
            fields |= {"log_start_offset": start, "leader_epoch": place.owner.read_epoch}
            fields |= {"subscription_id": cursor.id, "records": records, "preferred_replica": -1}
            expected.partitions.add(**fields)
        assert message == expected.SerializeToString()
        assert size == sum(len(each.records) for each in expected.partitions) <= max(room, 0)
        assert rig.is_hostile or all(_news(x) == (b"", x.told) for x in places.values())


class Connection:
    """A client of Kafka's Fetch, and what the schema's tables make of its requests."""

    def __init__(self, rig):
        rng, self.rig, self.reader = rig.rng, rig, compiled.TailReader(rig.disturb)
        self.version = rng.choice(FETCH.versions)
        self.is_committed = rng.random() < 0.5
        self.session_id = rng.choice([0, 77]) * (self.version >= FIRST_VERSION_WITH_SESSIONS)
        self.naming = "topic_id" if self.version >= FIRST_VERSION_BY_ID else "topic"
        names = ["t", "n" * 200] if self.naming == "topic" else [b"t" * 16, b"n" * 16]
        self.owners = [Owner(rig, index) for index in range(rng.choice([1, 2]))]
        self.places, self.cursors = {}, {}
        for order, name in enumerate(names):
            key = name.encode() if self.naming == "topic" else name
            for index in rng.sample([0, 1, 300, 2**31 - 1], rng.choice([1, 3])):
                place = _place(rng.choice(self.owners), is_asked=True, entry={})
                place.wanted, self.places[name, index] = place.offset, place
                at = order << 32 | index, place.offset, *place.told
                cursor = self.reader.follow(place.owner.tail, *at, key, -1, -1, _ALL)
                self.cursors.setdefault(key, {})[index] = cursor
                rig.closers.append(partial(self._close, cursor, place))

    def _close(self, cursor, place):
        cursor.close()
        place.is_asked = False

    def request(self, epoch):
        rig, rng, topics, forgotten = self.rig, self.rig.rng, {}, {}
        for (name, index), place in rng.sample(list(self.places.items()), len(self.places)):
            if self.session_id and rng.random() < 0.1:
                forgotten.setdefault(name, []).append(rig.odd(index, 31) % 2**31)
            elif place.wanted != place.offset or rng.random() < 0.6 or not topics:
                entry = {"partition": index if rng.random() > rig.oddness / 8 else 1}
                entry["fetch_offset"] = rig.odd(place.wanted)
                entry["partition_max_bytes"] = rig.odd(_ALL, 32)
                entry["current_leader_epoch"] = rig.odd(rng.choice([-1, LEADER_EPOCH]), 32)
                entry["last_fetched_epoch"] = rig.odd(rng.choice([-1, LEADER_EPOCH]), 32)
                topics.setdefault(name, []).append(entry)
        fields = {
            side: [{self.naming: name, "partitions": each} for name, each in named.items()]
            for side, named in (("topics", topics), ("forgotten_topics_data", forgotten))
        }
        fields |= {"session_id": rig.odd(self.session_id, 32), "session_epoch": rig.odd(epoch, 32)}
        fields |= {"max_wait_ms": number(rng, 32), "max_bytes": rig.odd(_ALL, 32)}
        fields |= {"min_bytes": rng.choice([0, 1, 1, 300, number(rng, 32)])}
        fields |= {"isolation_level": rig.odd(int(self.is_committed), 8)}
        fields |= {"rack_id": "é" if rig.happens(0.2) else rng.choice(["", "rack"])}
        data = frame("Fetch", self.version, number(rng, 32), **fields)
        return data[:4] + damaged(rng, data[4:]) if rig.happens(2) else data

    def read(self, data, epoch):
        """Python must read the request too. Returns its fields."""
        flexible = self.version in FETCH.flexible
        head = struct.pack(">hh4sh4s", FETCH.key, self.version, data[8:12], 4, b"test")
        assert data[4:].startswith(head + bytes(flexible))
        request = codec_of(FETCH, "request", self.version).read(data, 4 + len(head) + flexible)
        assert (request["isolation_level"], request["session_epoch"]) == (self.is_committed, epoch)
        assert not self.session_id or request["session_id"] == self.session_id
        self.named = []
        for topic in request["topics"]:
            for entry in topic["partitions"]:
                self.named.append((topic[self.naming], entry["partition"]))
                place = self.places[self.named[-1]]
                place.told = place.told if place.is_asked else None
                place.offset, place.entry, place.is_asked = entry["fetch_offset"], entry, True
        for topic in request["forgotten_topics_data"] or ():
            for index in topic["partitions"]:
                self.places[topic[self.naming], index].is_asked = False
        return request

    def answers(self):
        """What Python would answer for each partition."""
        asked = [key for key, place in self.places.items() if place.is_asked]
        answers = {}
        for key in asked if self.session_id else self.named:
            place = self.places[key]
            records, told = _news(place)
            assert len(records) <= max(place.entry.get("partition_max_bytes", _ALL), 0)
            assert place.entry.get("current_leader_epoch", -1) in (-1, place.owner.read_epoch)
            if records or told != place.told or not self.session_id:
                answer = {"partition_index": key[1], "records": records}
                answer |= {"high_watermark": told[0], "last_stable_offset": told[0]}
                answer["aborted_transactions"] = [] if self.is_committed else None
                answers[key] = answer | {"log_start_offset": told[1]}
        return answers

    def check(self, data, response, answers):
        topics, keys = [], list(answers)
        if self.session_id:
            names = [name for name, _ in self.places]
            keys.sort(key=lambda key: (names.index(key[0]), key[1]))
        for key in keys:
            if not topics or topics[-1][self.naming] != key[0]:
                topics.append({self.naming: key[0], "partitions": []})
            topics[-1]["partitions"].append(answers[key])
            place = self.places[key]
            place.told = answers[key]["high_watermark"], answers[key]["log_start_offset"]
            # A client may ask for the same records again.
            place.wanted = place.told[0] if self.rig.rng.random() < 0.8 else place.offset
        codec, tags = codec_of(FETCH, "response", self.version), self.version in FETCH.flexible
        body = bytes(tags) + codec.encode({"session_id": self.session_id, "responses": topics})
        assert response_of(FETCH, self.version, response[8:]) == codec.read(body, int(tags))
        assert response == struct.pack(">i", len(body) + 4) + data[8:12] + body

    def fetch(self, epoch):
        """Whether the tails have answered."""
        rig, reader, data = self.rig, self.reader, self.request(epoch)
        kind = self.cursors, b"test", self.version, self.is_committed, self.session_id, epoch
        if (wait_ms := reader.take_fetch(exact(data), *kind)) is None:
            return False
        request = self.read(data, epoch)
        assert wait_ms == request["max_wait_ms"]
        for may_wait in (True, True, False):
            room = 100 if rig.happens(0.2) else _ALL
            if (response := reader.answer_fetch(room, may_wait, self.session_id)) is None:
                return False
            answers = self.answers()
            size = sum(len(each["records"]) for each in answers.values())
            assert size == reader.records_bytes <= request["max_bytes"]
            is_short = size < min(request["min_bytes"], max(request["max_bytes"], 1))
            assert reader.wants_news == (may_wait and is_short)
            assert bool(response) == (size <= room and not reader.wants_news)
            if response:
                self.check(data, response, answers)
                return True
            _go_on(rig, self.owners)
        return False


def fuzz_fetches(rng, counts):
    rig = Rig(rng, counts)
    connection = Connection(rig)
    for epoch in range(1, rng.randrange(2, 10)):
        _go_on(rig, connection.owners)
        if not rig.count("fetches", connection.fetch(epoch if connection.session_id else -1)):
            assert not rig.is_ordinary, "an ordinary request is answered"
            break
    # Damaged frames are cheap, and most end a case before it has come far.
    kind = b"test", connection.version, connection.is_committed, connection.session_id
    epoch, rig.oddness = 1 if connection.session_id else -1, 0
    valid = connection.request(epoch)
    for _ in range(30):
        data = valid[:4] + damaged(rng, valid[4:])
        if connection.reader.take_fetch(exact(data), connection.cursors, *kind, epoch) is not None:
            counts["damaged_fetches_compared"] += 1
            connection.read(data, epoch)
            connection.reader.answer_fetch(_ALL, False, connection.session_id)


FUZZERS = (fuzz_fetches,) * 3 + (fuzz_appends,) * 2 + (fuzz_frames, fuzz_chunks, fuzz_positions)

if __name__ == "__main__":
    main(FUZZERS)
