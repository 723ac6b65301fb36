"""`logd consume --decode` on Avro, beside a confluent-kafka consumer with its AvroDeserializer.

Both read one partition of the same node in turns, and must print the same JSON. A rate leaves
the start out: the time of a run that reads one record is subtracted.
"""

from __future__ import annotations

import argparse
import filecmp
import json
import os
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from statistics import median

from logd_client import Admin, Producer
from logd_client.schemas import Schema, SchemaRegistry

from bench import install
from bench.console.figure import Figure
from bench.interpreters import Interpreter, of_peers, own
from bench.servers.peers import start_logd
from tools.processes import HOST, Processes, free_ports

_TOPIC = "orders"
_OURS, _THEIRS = "`logd consume --decode`", "confluent-kafka"
_FIELDS = {
    "id": "long",
    "customer": "string",
    "at": {"type": "long", "logicalType": "timestamp-millis"},
    "total": "double",
    "state": {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]},
    "items": {"type": "array", "items": "string"},
    "note": ["null", "string"],
}


def _fill(address: str, count: int) -> None:
    fields = [{"name": name, "type": kind} for name, kind in _FIELDS.items()]
    schema = Schema(json.dumps({"type": "record", "name": "Order", "fields": fields}))
    with Admin(address) as admin:
        admin.create_topic(_TOPIC, partitions=1)
        registry = SchemaRegistry(admin)
        codec = registry.codec(registry.register(f"{_TOPIC}-value", schema))
    orders = [
        {
            "id": number,
            "customer": f"customer-{number:07d}",
            "at": 1_700_000_000_000 + number,
            "total": number / 4,
            "state": "PAID",
            "items": [f"item-{number + each}" for each in range(3)],
            "note": None if number % 2 else "leave it at the door",
        }
        for number in range(1000)
    ]
    values = [codec.encode(order) for order in orders]
    with Producer(address) as producer:
        for start in range(0, count, len(values)):
            producer.send_many(_TOPIC, values[: count - start])


def _seconds(python: Interpreter, arguments: list[str], count: int, out: Path) -> float:
    command = python.command(*arguments, str(count))
    with out.open("wb") as file:
        started = time.perf_counter()
        subprocess.run(command, stdout=file, env={**os.environ, **python.environment()}, check=True)
        return time.perf_counter() - started


def _runs(count: int, rounds: int) -> dict[str, list[tuple[float, float]]]:
    """The seconds of each reader and round, for one record and for all."""
    install.ensure("confluent-avro")
    with tempfile.TemporaryDirectory(prefix="logd-bench-") as folder:
        processes = Processes(Path(folder))
        try:
            registry = f"{HOST}:{free_ports(1)[0]}"
            node = replace(own(), variables={"LOGD__LISTENERS__SCHEMA_REGISTRY": registry})
            kafka = start_logd(processes, "default", 1, node, kafka=True)
            _fill(address := processes.grpc_address, count)
            peer = ["bench.schemas.confluent_reader", kafka, f"http://{registry}", _TOPIC]
            readers = {
                _OURS: (own(), ["logd", "-b", address, "consume", _TOPIC, "--decode", "-n"]),
                _THEIRS: (of_peers("confluent-avro"), peer),
            }
            outputs = {name: Path(folder, f"out-{at}") for at, name in enumerate(readers)}
            runs: dict[str, list[tuple[float, float]]] = {name: [] for name in readers}
            # This run compiles the bytecode.
            for name, reader in readers.items():
                _seconds(*reader, 1, outputs[name])
            for _ in range(rounds):
                for name, reader in readers.items():
                    one, whole = (_seconds(*reader, each, outputs[name]) for each in (1, count))
                    runs[name].append((one, whole))
            if not filecmp.cmp(outputs[_OURS], outputs[_THEIRS], shallow=False):
                raise SystemExit("the two readers have printed different JSON")
            return runs
        finally:
            processes.kill()


def measure(options: argparse.Namespace) -> Iterator[Figure]:
    runs = _runs(options.records, options.rounds)
    rates = {name: [options.records / (whole - one) for one, whole in runs[name]] for name in runs}
    for name, each in rates.items():
        yield Figure(name, median(each), "records/s", worst=min(each))
        starts = [one for one, _ in runs[name]]
        yield Figure(f"{name}: one record, with the start", median(starts), "s", worst=max(starts))
    ratios = [ours / theirs for ours, theirs in zip(rates[_OURS], rates[_THEIRS], strict=True)]
    yield Figure(
        "logd against confluent-kafka", median(ratios), "ratio", at_least=1, worst=min(ratios)
    )
