"""A producer's waits while another process sends bad schemas without a pause, and without that."""

from __future__ import annotations

import argparse
import itertools
import json
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from statistics import median, quantiles
from typing import Final

from logd_client import Producer

from bench.console.figure import Figure
from bench.schemas.rest import ask, connect
from logd.testing import serve

_DEPTH: Final = 5_000
#: The type and the text of each bad schema. A unique name keeps it out of the node's cache.
_BAD: Final[dict[str, tuple[str, Callable[[str], str]]]] = {
    "too large": (
        "AVRO",
        lambda name: json.dumps({"type": "fixed", "name": name, "size": 1, "doc": "x" * 900_000}),
    ),
    "too deep": (
        "AVRO",
        lambda name: '{"type":"array","items":' * _DEPTH + f'"{name}"' + "}" * _DEPTH,
    ),
    "endless": ("JSON", lambda name: json.dumps({"title": name, "$ref": "#"})),
}


def _send_bad(url: str, seconds: float) -> dict[str, list[float]]:
    """Return the milliseconds that the refusals took, of at least one of each kind."""
    waits: dict[str, list[float]] = {kind: [] for kind in _BAD}
    end = time.perf_counter() + seconds
    with connect(url) as connection:
        for kind, (schema_type, text_of) in itertools.cycle(_BAD.items()):
            body = {"schemaType": schema_type, "schema": text_of(f"N{time.time_ns()}")}
            if (begun := time.perf_counter()) > end and waits[kind]:
                break
            ask(connection, "/subjects/bad/versions", 422, body)
            waits[kind].append((time.perf_counter() - begun) * 1e3)
    return waits


def _produce_ms(producer: Producer[bytes, bytes], seconds: float) -> tuple[float, float]:
    """The median and the 99th percentile of the waits for one record at a time."""
    waits: list[float] = []
    end = time.perf_counter() + seconds
    while (begun := time.perf_counter()) < end or len(waits) < 2:
        producer.send("waits", bytes(100)).result()
        waits.append((time.perf_counter() - begun) * 1e3)
    return median(waits), quantiles(waits, n=100, method="inclusive")[-1]


def measure(options: argparse.Namespace) -> Iterator[Figure]:
    quiet, loaded, refused = [], [], []
    with (
        serve(schema_registry=True) as node,
        Producer(node.grpc, linger_ms=0) as producer,
        ProcessPoolExecutor(1, get_context("spawn")) as sender,
    ):
        # This starts the sender and the node's checker, and creates the topic.
        sender.submit(_send_bad, node.schema_registry, 0).result()
        _produce_ms(producer, 0)
        for _ in range(options.rounds):
            quiet.append(_produce_ms(producer, options.seconds))
            sending = sender.submit(_send_bad, node.schema_registry, options.seconds)
            loaded.append(_produce_ms(producer, options.seconds))
            refused.append(sending.result())
    for kind in _BAD:
        waits = [wait for each in refused for wait in each[kind]]
        yield Figure(f"refusal: {kind}", median(waits), "ms", at_most=1_000, worst=max(waits))
    for index, (name, goal) in enumerate((("median wait", 2), ("p99", 5))):
        alone, beside = ([turn[index] for turn in turns] for turns in (quiet, loaded))
        ratios = [slow / fast for fast, slow in zip(alone, beside, strict=True)]
        yield Figure(f"{name}, alone", median(alone), "ms", worst=max(alone))
        yield Figure(f"{name}, beside refusals", median(beside), "ms", worst=max(beside))
        yield Figure(f"{name}, ratio", median(ratios), "ratio", at_most=goal, worst=max(ratios))
