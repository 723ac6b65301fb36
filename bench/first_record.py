"""Time from the start of a node until it has acknowledged the first record of a Kafka client.

    python -m bench.first_record [--rounds N]

The client is aiokafka with `acks="all"`, loaded beforehand, and the topic does not exist yet. The
data directory is in TMPDIR. The exit code is 1 if a median exceeds the goal.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from statistics import median

from aiokafka import AIOKafkaProducer

from bench.interpreters import Interpreter, own
from bench.sheet import table
from logd.testing import serve
from tools.interrupts import run_interruptibly

GOAL_MS = 800
_HOST = "127.0.0.1"


@contextmanager
def _dev(python: Interpreter) -> Iterator[str]:
    """Yield the Kafka address as soon as it takes connections."""
    with socket.create_server((_HOST, 0)) as probe:
        port = probe.getsockname()[1]
    ports = {"LOGD__LISTENERS__KAFKA": f"{_HOST}:{port}", "LOGD__LISTENERS__ADMIN": f"{_HOST}:0"}
    ports["LOGD__LISTENERS__AMQP"] = f"{_HOST}:0"
    command = python.command("logd", "serve", "--dev", "--port", "0", "-q")
    variables = os.environ | python.environment() | ports
    with subprocess.Popen(command, env=variables, stdout=subprocess.DEVNULL) as node:
        try:
            while not _accepts(port):
                if node.poll() is not None:
                    raise SystemExit(f"the node ended with exit code {node.returncode}")
                time.sleep(0.005)
            yield f"{_HOST}:{port}"
        finally:
            node.terminate()


def _accepts(port: int) -> bool:
    with suppress(ConnectionRefusedError), socket.create_connection((_HOST, port)):
        return True
    return False


@contextmanager
def _fixture() -> Iterator[str]:
    with serve() as node:
        yield node.kafka


async def _produce(address: str) -> tuple[float, float]:
    async with AIOKafkaProducer(bootstrap_servers=address, acks="all") as producer:
        answered = time.perf_counter()
        await producer.send_and_wait("first", b"hello")
        return answered, time.perf_counter()


def _measure(start: Callable[[], AbstractContextManager[str]]) -> list[float]:
    """Milliseconds until the client can connect, has metadata, and has the acknowledgement."""
    began = time.perf_counter()
    with start() as address:
        moments = (time.perf_counter(), *asyncio.run(_produce(address)))
    return [1000 * (moment - began) for moment in moments]


def first_record_ms(python: Interpreter) -> float:
    """From the start of that checkout's `logd serve --dev` to the acknowledgement."""
    return _measure(lambda: _dev(python))[-1]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.first_record", description=__doc__)
    parser.add_argument("--rounds", type=int, default=10, metavar="N")
    count = parser.parse_args().rounds
    if count < 1:
        parser.error("--rounds must be at least 1")
    os.environ.update(own().environment())
    starts = {"logd serve --dev": lambda: _dev(own()), "logd.testing.serve()": _fixture}
    # The first round compiles the bytecode, as an installation does.
    rounds = [{name: _measure(each) for name, each in starts.items()} for _ in range(count + 1)][1:]
    rows, missed = [], False
    for name in starts:
        connected, answered, taken = zip(*(each[name] for each in rounds), strict=True)
        figures = (median(connected), median(answered), median(taken), max(taken))
        rows.append([f"`{name}`", *(f"{figure:.0f}" for figure in figures)])
        missed |= median(taken) > GOAL_MS
    print(table(["Start", "connects, ms", "metadata, ms", "first record, ms", "slowest"], rows))
    if missed:
        raise SystemExit(f"the goal of {GOAL_MS} ms is missed")


if __name__ == "__main__":
    run_interruptibly(main)
