"""The speed and the memory of a search, and the memory of tails that nobody reads."""

from __future__ import annotations

import os
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack
from statistics import median
from typing import Final

from logd_client import Admin, Producer

from bench.console.figure import Figure
from bench.interpreters import own
from bench.sheet import spaced
from tools.processes import HOST
from tools.served_console import Console, console_of

_MIB: Final = 2**20
_NEEDLE: Final = "needle"
#: It appears in a page only as part of the record that was found.
_BESIDE_NEEDLE: Final = b"in-the-oldest-record"
_VALUE: Final = b'{"order": %9d, "note": "%068d"}'
_PARTITIONS: Final = 4
_TABS: Final = 16


def _fill(address: str, topic: str, count: int) -> None:
    """Records of 100 bytes. A search begins at the newest, so it reads all to find the oldest."""
    with Admin(address) as admin, Producer(address) as producer:
        admin.create_topic(topic, partitions=_PARTITIONS)
        producer.send_and_wait(topic, _NEEDLE.encode() + b" " + _BESIDE_NEEDLE)
        for first in range(1, count, 10_000):
            numbers = range(first, min(first + 10_000, count))
            producer.send_many(topic, [_VALUE % (n, n) for n in numbers])
        producer.flush()


def _search_s(console: Console, topic: str) -> float:
    began = time.perf_counter()
    if _BESIDE_NEEDLE not in console.get(f"/topics/{topic}?search={_NEEDLE}"):
        raise SystemExit(f"the search has not found the oldest record of {topic}")
    return time.perf_counter() - began


def _consume_s(address: str, topic: str, *options: str) -> float:
    python, began = own(), time.perf_counter()
    command = python.command("logd", "consume", topic, "-b", address, "-e", *options)
    variables = os.environ | python.environment()
    subprocess.run(command, env=variables, stdout=subprocess.DEVNULL, check=True)
    return time.perf_counter() - began


def searches(address: str, *, records: int, rounds: int) -> Iterator[Figure]:
    """The command's time for a topic of one record is taken off, so its start does not count."""
    sizes = {"one": 1, "small": records // 4, "large": records}
    for topic, count in sizes.items():
        _fill(address, topic, count)
    with console_of(address) as console:
        for topic, count in sizes.items():
            _search_s(console, topic)
            name = f"peak memory after a search of {spaced(count)}"
            yield Figure(name, console.peak_bytes() / _MIB, "MiB")
        runs = [
            (_search_s(console, "large"), _consume_s(address, "large"), _consume_s(address, "one"))
            for _ in range(rounds)
        ]
    search_s, consume_s, start_s = map(median, zip(*runs, strict=True))
    reading_s = max(consume_s - start_s, 1e-3)
    yield Figure("search", records / search_s, "records/s")
    yield Figure("`logd consume -e`", records / reading_s, "records/s")
    yield Figure("search beside `logd consume -e`", reading_s / search_s, "times", at_least=0.5)


def _stalled_tab(console: Console, path: str) -> socket.socket:
    tab = socket.socket()
    tab.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    tab.settimeout(30)
    tab.connect((HOST, console.port))
    headers = f"Host: {HOST}:{console.port}\r\nAccept: text/event-stream"
    tab.sendall(f"GET {path} HTTP/1.1\r\n{headers}\r\n\r\n".encode())
    if not (answer := tab.recv(64)).startswith(b"HTTP/1.1 200"):
        raise SystemExit(f"{path} answers {answer!r}")
    return tab


def tails(address: str, *, seconds: float) -> Iterator[Figure]:
    """Tabs that read nothing while their topic grows. Bounded means that the two figures agree."""
    values = [b"x" * 4096] * 100
    with Admin(address) as admin:
        admin.create_topic("tailed", partitions=1)
    with console_of(address) as console, Producer(address) as producer, ExitStack() as tabs:
        producer.send_many("tailed", values)
        producer.flush()
        console.get("/topics/tailed")
        before, began, sent = console.processes.resident_bytes(), time.monotonic(), 0
        for _ in range(_TABS):
            tabs.enter_context(_stalled_tab(console, "/topics/tailed/tail"))
        for share in (0.5, 1):
            while time.monotonic() - began < share * seconds:
                producer.send_many("tailed", values)
                sent += sum(map(len, values))
                time.sleep(0.1)
            each = (console.processes.resident_bytes() - before) / _TABS
            yield Figure(f"one of {_TABS} tabs, {sent / _MIB:.0f} MiB behind", each / _MIB, "MiB")
