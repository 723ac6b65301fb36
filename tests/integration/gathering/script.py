"""A seeded script of requests and events, whose outcome does not depend on timing.

In a round, each partition is written by one connection. Events come between rounds.
"""

from __future__ import annotations

import random
from collections import Counter
from typing import NamedTuple

from logd_wire import Compression, WireRecord, encode_batch

CONNECTIONS = 2
PARTITIONS = 2 * CONNECTIONS
#: The time of every record and write. It lies before that of any clock.
NOW_MS = 1_000_000
#: `rolled` may lose its right, `brief` is deleted, and the leaders of `moved` change.
TOPICS = {
    "plain": {},
    "rolled": {"segment.bytes": "4096"},
    "brief": {"max.message.bytes": "3000"},
    "moved": {},
    # The cleaner would roll and rewrite segments at times of its own.
    "compacted": {
        "cleanup.policy": "compact",
        "min.compaction.lag.ms": str(2**50),
        "max.compaction.lag.ms": str(2**50),
    },
    "stamped": {"message.timestamp.type": "LogAppendTime"},
}
#: Each lasts for one round, at whose end the connections break off in the middle of a request.
TROUBLES = ("revoked", "deleted", "moved", "full")
_WEIGHTS = (6, 3, 2, 3, 1, 1)


class Part(NamedTuple):
    topic: str
    partition: int
    records: bytes


class Request(NamedTuple):
    """Without parts, it asks for metadata."""

    acks: int
    parts: list[Part]


class Round(NamedTuple):
    trouble: str | None
    #: For each connection.
    requests: list[list[Request]]


def rounds(seed, requests):
    rng = random.Random(seed)
    batches = _Batches(rng)
    for trouble in rng.sample(TROUBLES, len(TROUBLES)):
        batches.producer_id += 1
        for state, count in ((None, requests), (trouble, requests // 3)):
            shift, sent = rng.randrange(CONNECTIONS), []
            for at in range(CONNECTIONS):
                own = range((at + shift) % CONNECTIONS, PARTITIONS, CONNECTIONS)
                sent.append([_request(rng, batches, own, state) for _ in range(count)])
            yield Round(state, sent)


def _request(rng, batches, partitions, trouble):
    if rng.random() < 0.04:
        return Request(1, [])
    if trouble != "full" and rng.random() < 0.08:
        # A refusal would close a Kafka connection, at a moment that nothing decides.
        return Request(0, [Part("plain", rng.choice(partitions), batches.plain())])
    names = rng.choices(list(TOPICS), _WEIGHTS, k=rng.choice([1, 1, 1, 2, 4]))
    places = dict.fromkeys((name, rng.choice(partitions)) for name in sorted(names))
    parts = [Part(*place, batches.next_for(place)) for place in places]
    if rng.random() < 0.01:
        parts.append(Part(parts[-1].topic, PARTITIONS, batches.plain()))
    return Request(rng.choice([-1, -1, 1]), parts)


class _Batches:
    def __init__(self, rng):
        self._rng = rng
        self.producer_id = 0
        self._sequences = Counter()
        self._last = {}

    def plain(self):
        return encode_batch([WireRecord(0, NOW_MS, b"key", self._rng.randbytes(20))])

    def next_for(self, place):
        rng, key = self._rng, (place, self.producer_id)
        oddity = rng.randrange(150)
        if oddity < 4 and key in self._last:
            return self._last[key]
        size = rng.choices([10, 300, 5_000, 17_000, 40_000], [150, 40, 4, 1, 1])[0]
        time_ms = 2**60 if oddity == 4 else NOW_MS
        records = [
            WireRecord(at, time_ms + at, None if oddity == 5 else b"key", rng.randbytes(size))
            for at in range(rng.choice([1, 1, 1, 3]))
        ]
        fields = {"compression": rng.choice([Compression.NONE] * 8 + list(Compression))}
        if place[1] >= CONNECTIONS or self.producer_id % 2:
            # With oddity 6, this batch lies behind a gap.
            sequence = self._sequences[key] + 5 * (oddity == 6)
            self._sequences[key] += len(records) * (oddity not in (4, 6, 7))
            fields |= {"producer_id": self.producer_id, "producer_epoch": 0}
            fields["base_sequence"] = sequence
        batch = encode_batch(records, **fields)
        if oddity == 7 and fields.get("base_sequence") != 0:
            return batch[:-1] + bytes([batch[-1] ^ 1])
        self._last[key] = batch
        return batch
