"""A process with the members of a group, each on a thread. Readers.java speaks the same lines.

    python -m bench.partitions.reader CLIENT SERVERS TOPIC PARTITIONS MEMBERS GROUP

It prints `ready` when every member has its partitions. It then reads a count, and prints its CPU
seconds since the last report when the group has so many records, or after half a minute. After one
more line it prints a report: a JSON list with the `digest` and the `waits` in µs of each group.
"""

from __future__ import annotations

import gc
import json
import os
import sys
import threading
import time
import traceback
from collections.abc import Iterable, Sequence
from typing import Any

_PATIENCE_S = 30
#: A poll returns with the first record, so this only paces an idle member.
_POLL_S = 0.2
_POLL_RECORDS = 10_000
#: A group forms within two heartbeats.
_HEARTBEAT_MS = 1_000


class Member:
    """A consumer that only keeps what it gets. The records are looked at after the turn."""

    def __init__(self) -> None:
        self.assigned = self.count = 0
        self.polls: list[tuple[int, Sequence[Any]]] = []

    def run(self, servers: str, topic: str, group: str) -> None:
        raise NotImplementedError

    def fields(self, record: Any) -> tuple[int, int, bytes]:
        """The partition, the offset and the value."""
        raise NotImplementedError

    def keep(self, records: Sequence[Any]) -> None:
        self.polls.append((time.monotonic_ns(), records))
        self.count += len(records)


class Librdkafka(Member):
    """A member on Kafka's port."""

    def run(self, servers: str, topic: str, group: str) -> None:
        # A process loads only the client that it runs, and so starts sooner.
        from confluent_kafka import Consumer

        settings = {
            "bootstrap.servers": servers,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "heartbeat.interval.ms": _HEARTBEAT_MS,
            # By default librdkafka rests for a second whenever its queue is full.
            "fetch.queue.backoff.ms": 10,
        }
        consumer = Consumer(settings)
        consumer.subscribe([topic])
        while True:
            # `consume` alone would wait for its whole count or its whole time.
            if (first := consumer.poll(_POLL_S)) is not None:
                self.keep([first, *consumer.consume(_POLL_RECORDS, 0)])
            else:
                self.assigned = len(consumer.assignment())

    def fields(self, record: Any) -> tuple[int, int, bytes]:
        if error := record.error():
            raise SystemExit(f"librdkafka reports {error}")
        return record.partition(), record.offset(), record.value()


class Logd(Member):
    """A member on logd's own stream."""

    def run(self, servers: str, topic: str, group: str) -> None:
        # A process loads only the client that it runs, and so starts sooner.
        from logd_client import Consumer

        consumer: Consumer[bytes, bytes] = Consumer(
            bootstrap_servers=servers, group_id=group, auto_offset_reset="earliest"
        )
        consumer.subscribe([topic])
        while True:
            if found := consumer.getmany(timeout=_POLL_S, max_records=_POLL_RECORDS):
                self.keep([record for records in found.values() for record in records])
            else:
                self.assigned = len(consumer.assignment())

    def fields(self, record: Any) -> tuple[int, int, bytes]:
        return record.partition, record.offset, record.value


def report(members: Iterable[Member]) -> dict[str, object]:
    """Of the records since the last report. trial.c defines the digest."""
    digest, waits = 0, []
    for member in members:
        polls, member.polls, member.count = member.polls, [], 0
        for now, records in polls:
            for partition, offset, value in map(member.fields, records):
                due = int.from_bytes(value[-8:])
                digest += due * (offset << 16 | partition + 1)
                waits.append((now - due) // 1_000)
    return {"digest": digest % 2**64, "waits": waits}


def _end_process(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main() -> None:
    client, servers, topic, partitions, count, group = sys.argv[1:]
    threading.excepthook = _end_process
    members = [{"librdkafka": Librdkafka, "logd": Logd}[client]() for _ in range(int(count))]
    for member in members:
        threading.Thread(target=member.run, args=(servers, topic, group), daemon=True).start()
    deadline = time.monotonic() + 2 * _PATIENCE_S
    while True:
        shares = [member.assigned for member in members]
        if sum(shares) == int(partitions) and max(shares) - min(shares) <= 1:
            break
        if time.monotonic() > deadline:
            raise SystemExit(f"the members of {group} have {shares} of {partitions} partitions")
        time.sleep(0.02)
    # The collector would walk the records that are kept, again and again.
    gc.disable()
    print("ready", flush=True)
    cpu = time.process_time()
    while line := sys.stdin.readline():
        deadline = time.monotonic() + _PATIENCE_S
        while sum(it.count for it in members) < int(line) and time.monotonic() < deadline:
            time.sleep(0.002)
        print(time.process_time() - cpu, flush=True)
        sys.stdin.readline()
        found = json.dumps([report(members)])
        gc.collect()
        print(found, flush=True)
        cpu = time.process_time()


if __name__ == "__main__":
    main()
