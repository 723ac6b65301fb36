"""What a benchmark asks of a running AMQP server, through a client in the peers' environment."""

from __future__ import annotations

import json
import os
import subprocess
from typing import Any

from logd_client import Admin

from bench import interpreters
from bench.amqp.workload import QUEUE
from bench.runs import Running
from tools.processes import ServerError

_PATIENCE_S = 180


def output_of(module: str, *arguments: object) -> Any:
    python = interpreters.of_peers()
    try:
        done = subprocess.run(
            python.command(f"bench.amqp.{module}", *map(str, arguments)),
            env={**os.environ, **python.environment()},
            capture_output=True,
            text=True,
            check=False,
            timeout=_PATIENCE_S,
        )
    except subprocess.TimeoutExpired:
        raise ServerError(f"{module} has not finished within {_PATIENCE_S} s") from None
    if done.returncode:
        raise ServerError(f"{module} has failed: {done.stderr.strip()[-600:]}")
    return json.loads(done.stdout)


def leader_of(system: str, addresses: list[str]) -> int:
    """Its index. RabbitMQ's leader is the node at which the queue is declared."""
    if system == "rabbitmq":
        return 0
    with Admin(addresses[0].rpartition(":")[0]) as admin:
        (partition,) = admin.describe_topic(QUEUE).partitions
    if partition.leader is None or len(partition.isr) != len(addresses):
        raise ServerError(f"the queue is not in sync on all nodes: {partition}")
    return partition.leader - 1


def declare(server: Running) -> dict[str, str]:
    """Declare the queue. Returns the versions of the server and the client libraries."""
    ports = [address.rpartition(":")[2] for address in server.address.split(",")]
    return dict(output_of("declare", *ports))
