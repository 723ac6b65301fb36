"""A lookup by id on two nodes that take turns, one with ten times the schemas of the other."""

from __future__ import annotations

import argparse
import json
import random
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median
from typing import Final

from bench.console.figure import Figure
from bench.schemas.rest import ask, connect
from bench.sheet import spaced
from logd.testing import serve

_WRITERS: Final = 8


def _register(url: str, numbers: range) -> list[int]:
    ids = []
    with connect(url) as connection:
        for number in numbers:
            fields = [{"name": f"field_{each}", "type": "string"} for each in range(10)]
            text = json.dumps({"type": "record", "name": f"R{number:06}", "fields": fields})
            path = f"/subjects/topic-{number}-value/versions"
            ids.append(ask(connection, path, 200, {"schema": text})["id"])
    return ids


def _fill(url: str, count: int) -> list[int]:
    shares = [range(first, count, _WRITERS) for first in range(_WRITERS)]
    with ThreadPoolExecutor(_WRITERS) as pool:
        return [each for ids in pool.map(partial(_register, url), shares) for each in ids]


def _lookup_us(url: str, ids: list[int], seconds: float) -> float:
    waits, end = [], time.perf_counter() + seconds
    with connect(url) as connection:
        while (begun := time.perf_counter()) < end:
            ask(connection, f"/schemas/ids/{random.choice(ids)}", 200)
            waits.append(time.perf_counter() - begun)
    return median(waits) * 1e6


def measure(options: argparse.Namespace) -> Iterator[Figure]:
    counts = options.schemas // 10, options.schemas
    with serve(schema_registry=True) as small, serve(schema_registry=True) as large:
        urls = small.schema_registry, large.schema_registry
        lanes = [(url, _fill(url, count)) for url, count in zip(urls, counts, strict=True)]
        rounds = [
            [_lookup_us(url, ids, options.seconds) for url, ids in lanes]
            for _ in range(options.rounds)
        ]
    for count, waits in zip(counts, zip(*rounds, strict=True), strict=True):
        yield Figure(f"among {spaced(count)} schemas", median(waits), "µs", worst=max(waits))
    ratios = [many / few for few, many in rounds]
    yield Figure("many against few", median(ratios), "ratio", at_most=1.2, worst=max(ratios))
