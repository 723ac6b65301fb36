"""Producers of every kind of topic, which remember what was acknowledged."""

import itertools
import os
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from confluent_kafka import KafkaException

from tests.acceptance.mirror_guide.sites import Record
from tests.support.quorum import PATIENCE_S

ORDERS, PAYMENTS, STOCK, TRIMMED = "shop.orders", "shop.payments", "shop.stock", "shop.trimmed"
LARGE, STAMPED = "shop.large", "shop.stamped"
CODECS = {f"shop.{codec}": codec for codec in ("gzip", "snappy", "lz4", "zstd")}
TOPICS = {name: {} for name in (ORDERS, PAYMENTS, TRIMMED, *CODECS)} | {
    STOCK: {"cleanup.policy": "compact", "segment.ms": "2000", "min.cleanable.dirty.ratio": "0.01"},
    STAMPED: {"message.timestamp.type": "LogAppendTime"},
    LARGE: {"max.message.bytes": str(11 << 20)},
}
PARTITIONS = 3
#: Each topic gets so many records, and then a pause.
_BURST, _PAUSE_S = 24, 0.3
_KEYS = 30 * PARTITIONS


class Shop:
    """The applications that write to a site."""

    def __init__(self, site):
        #: By topic, then by partition and offset.
        self.committed = defaultdict(dict)
        self.aborted = 0
        self._site, self._sent, self._errors = site, Counter(), []
        self._stopping = threading.Event()

    @contextmanager
    def writing(self):
        self._stopping.clear()
        with ThreadPoolExecutor() as pool:
            writers = [pool.submit(self._write_streams), pool.submit(self._write_payments)]
            try:
                yield
            finally:
                self._stopping.set()
                for writer in writers:
                    writer.result()
        assert not self._errors

    def unsent_order(self):
        """An offset of partition 0 that no order has reached."""
        return self._sent[ORDERS] // PARTITIONS + 1

    def write_large_record(self):
        producer = self._site.producer()
        self._send(producer, LARGE, self.committed[LARGE], self._errors, os.urandom(10_000_000))
        # Each start of the mirror fetches a partition's last batch, so that one is kept small.
        for _ in range(PARTITIONS):
            self._send(producer, LARGE, self.committed[LARGE], self._errors)
        assert not producer.flush(PATIENCE_S)

    def _send(self, producer, topic, acknowledged, errors, filling=b"tea " * 25):
        number = self._sent[topic]
        self._sent[topic] += 1
        key, headers = b"%d" % (number % _KEYS), [("number", b"%d" % number), ("empty", None)]
        value = None if topic == STOCK and number % 7 == 0 else b"%d %b" % (number, filling)
        # Kafka answers a repeated batch with one time for all records, so reports cannot tell it.
        now_ms = time.time_ns() // 1_000_000

        def note(error, sent):
            if error:
                errors.append(error)
            else:
                record = Record(key, value, headers, now_ms)
                acknowledged[sent.partition(), sent.offset()] = record

        producer.produce(
            topic, value, key, number % PARTITIONS, note, timestamp=now_ms, headers=headers
        )

    def _write_streams(self):
        producers = dict.fromkeys((ORDERS, STOCK, TRIMMED, STAMPED), self._site.producer())
        for topic, codec in CODECS.items():
            producers[topic] = self._site.producer({"compression.type": codec})
        while not self._stopping.wait(_PAUSE_S):
            for topic, producer in producers.items():
                for _ in range(_BURST):
                    self._send(producer, topic, self.committed[topic], self._errors)
                producer.poll(0)
        assert not any(producer.flush(PATIENCE_S) for producer in producers.values())

    def _write_payments(self):
        """Two producers interleave their transactions, and abort every third."""
        producers = [self._site.producer({"transactional.id": f"till-{n}"}) for n in range(2)]
        for producer in producers:
            producer.init_transactions(PATIENCE_S)
        commits = itertools.cycle((True, False, True))
        while not self._stopping.wait(_PAUSE_S):
            written = [self._begin(producer) for producer in producers]
            for producer, records in zip(producers, written, strict=True):
                if next(commits) and _commit(producer):
                    self.committed[PAYMENTS].update(records)
                else:
                    producer.abort_transaction(PATIENCE_S)
                    self.aborted += len(records)

    def _begin(self, producer):
        records = {}
        producer.begin_transaction()
        for _ in range(_BURST):
            # A failed send fails the commit.
            self._send(producer, PAYMENTS, records, errors=[])
        assert not producer.flush(PATIENCE_S)
        return records


def _commit(producer):
    try:
        producer.commit_transaction(PATIENCE_S)
    except KafkaException as error:
        if not error.args[0].txn_requires_abort():
            raise
        return False
    return True
