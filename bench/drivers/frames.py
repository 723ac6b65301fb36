"""One frame through logd's client or through confluent-kafka, by the client's CPU time.

confluent-kafka gets logd's own conversions between a frame and values, so both do the same work in
Polars, and the rest is the client's.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, Final

import confluent_kafka as kafka
import polars as pl
from logd_client import Admin, Consumer, Producer
from logd_client._frames.chunk import Chunk
from logd_client._frames.consuming import CHUNK_BYTES, RECORD_BYTES
from logd_client._frames.reading import FrameReader
from logd_client._frames.writing import EncodedFrame
from logd_client.schemas import AvroSerializer, SchemaRegistry

from bench.task import Figures, Task

#: So few messages stay in the processor's cache, as logd's records do.
_TAKEN_RECORDS: Final = 500
_FLIGHT_NUMBERS: Final = (
    *("year", "month", "day", "dep_time", "sched_dep_time", "dep_delay", "arr_time"),
    *("sched_arr_time", "arr_delay", "flight", "air_time", "distance", "hour", "minute"),
)
_AVRO_TYPES: Final[dict[Any, Any]] = {
    pl.Int64: ["null", "long"],
    pl.String: "string",
    pl.Datetime: {"type": "long", "logicalType": "timestamp-micros"},
}


def _frame(kind: str, rows: int) -> pl.DataFrame:
    """As JSON, a row has about 300 bytes, or 70 if it is narrow, or 2 400 if it is wide."""
    row = pl.int_range(rows)

    def number(seed: int, below: int) -> pl.Expr:
        return (row.hash(seed) % below).cast(pl.Int64)

    names = {"narrow": ["delay"], "wide": [f"n{n}" for n in range(200)]}.get(kind, _FLIGHT_NUMBERS)
    texts = () if kind == "narrow" else ("carrier", "origin", "dest")
    return pl.select(
        ("N" + number(0, 4000).cast(pl.String)).alias("tailnum"),
        # As in real data, a column may begin with many nulls.
        *(pl.when(row >= 20 * n).then(number(n, 1000)).alias(it) for n, it in enumerate(names)),
        *(number(n, 1000).cast(pl.String).alias(it) for n, it in enumerate(texts)),
        time_hour=((int(time.time()) - (rows - row) // 100) * 10**6).cast(pl.Datetime("us", "UTC")),
    )


def _serializer(registry: SchemaRegistry, topic: str, frame: pl.DataFrame) -> AvroSerializer:
    fields = [{"name": it.name, "type": _AVRO_TYPES[it.dtype.base_type()]} for it in frame]
    schema = {"type": "record", "name": "Flight", "fields": fields}
    return AvroSerializer(registry, f"{topic}-value", schema)


def _write_logd(task: Task, frame: pl.DataFrame, serializer: Any) -> int:
    address = task.address.split(",")[0]
    with Producer(address, value_serializer=serializer, batch_size=256 * 1024, linger_ms=20) as it:
        # Closing raises if a record has failed.
        return len(it.send_dataframe(task.topic, frame, key="tailnum", timestamp="time_hour"))


def _write_confluent(task: Task, frame: pl.DataFrame, serializer: Any) -> int:
    settings = {"enable.idempotence": True, "linger.ms": 20, "queue.buffering.max.messages": 2**21}
    producer = kafka.Producer({"bootstrap.servers": task.address.split(",")[1], **settings})
    send: Callable[..., None] = producer.produce
    topic = task.topic
    for columns in EncodedFrame(frame, "tailnum", "time_hour", value_serializer=serializer).lists():
        for value, key, stamp in zip(*columns, strict=True):
            send(topic, value, key, timestamp=stamp)
    return len(frame) - producer.flush()


def _read_logd(task: Task, _registry: SchemaRegistry) -> pl.DataFrame:
    with Consumer(task.topic, bootstrap_servers=task.address.split(",")[0]) as consumer:
        return consumer.read_dataframe()


def _read_confluent(task: Task, registry: SchemaRegistry) -> pl.DataFrame:
    reader, parts, chunk = FrameReader(None, registry), [], Chunk()
    message: Any = kafka.Message
    for taken in _messages(task):
        chunk.topics += [task.topic] * len(taken)
        chunk.partitions += map(message.partition, taken)
        chunk.offsets += map(message.offset, taken)
        chunk.timestamps += [each.timestamp()[1] for each in taken]
        chunk.keys += map(message.key, taken)
        chunk.values += map(message.value, taken)
        if len(chunk) * (len(chunk.values[0]) + RECORD_BYTES) >= CHUNK_BYTES:
            parts.append(reader.of_chunk(chunk))
            chunk = Chunk()
    return reader.joined([*parts, reader.of_chunk(chunk)] if chunk else parts)


def _messages(task: Task) -> Iterator[list[Any]]:
    settings = {
        "bootstrap.servers": task.address.split(",")[1],
        "group.id": "unused",
        "enable.auto.commit": False,
        "fetch.queue.backoff.ms": 10,
        "check.crcs": True,
    }
    with closing(kafka.Consumer(settings)) as consumer:
        consumer.assign([kafka.TopicPartition(task.topic, n, 0) for n in range(task.partitions)])
        left = task.records
        while left:
            taken = consumer.consume(min(left, _TAKEN_RECORDS), 20)
            assert taken, f"{left} records have not arrived"
            left -= len(taken)
            yield taken


def _memory_bytes(name: str) -> int:
    return int(Path("/proc/self/status").read_text().partition(f"{name}:")[2].split()[0]) * 1024


def _write(task: Task, client: str, kind: str, registry: SchemaRegistry) -> Figures:
    frame = _frame(kind, task.records)
    serializer = _serializer(registry, task.topic, frame) if kind == "avro" else None
    begin = time.process_time()
    sent = (_write_logd if client == "logd" else _write_confluent)(task, frame, serializer)
    assert sent == task.records, f"{sent} records were sent"
    return {"write": sent / (time.process_time() - begin)}


def _read(task: Task, client: str, kind: str, registry: SchemaRegistry) -> Figures:
    before, begin = _memory_bytes("VmRSS"), time.process_time()
    frame = (_read_logd if client == "logd" else _read_confluent)(task, registry)
    seconds, grown = time.process_time() - begin, _memory_bytes("VmHWM") - before
    sent = _frame(kind, task.records).drop("time_hour")
    assert frame.select(sent.columns).hash_rows().sum() == sent.hash_rows().sum(), "rows differ"
    # Polars' own estimate leaves out 16 bytes for each text.
    size = frame.to_arrow(compat_level=pl.CompatLevel.newest()).nbytes
    return {"read": len(frame) / seconds, "memory": size / grown}


if __name__ == "__main__":
    task = Task.from_json(sys.argv[1])
    verb, client, kind = task.api.split()
    with Admin(task.address.split(",")[0]) as admin:
        run = _write if verb == "write" else _read
        print(json.dumps(run(task, client, kind, SchemaRegistry(admin))), flush=True)
