"""pika and aio-pika on logd and on a quorum queue of RabbitMQ; a part of `make bench`.

Writes amqp.json to bench/results and prints its tables. `python -m bench.publish --amqp` puts them
into the docs.
"""

from __future__ import annotations

import argparse
from functools import partial
from itertools import product

from bench.amqp import tables
from bench.amqp.calls import declare, leader_of, output_of
from bench.amqp.tables import CLIENTS, PLACES, SYSTEMS
from bench.fleet import Setup
from bench.runner import (
    Figures,
    Runner,
    at_least,
    new_document,
    parser_of,
    running,
)
from tools.interrupts import run_interruptibly


def _arguments() -> argparse.Namespace:
    parser = parser_of("bench.amqp", __doc__, rounds=3)
    seconds = at_least(0.1, float, most=10)
    for flag, names in (("--only", PLACES), ("--client", CLIENTS), ("--system", SYSTEMS)):
        parser.add_argument(flag, nargs="+", choices=names, default=names)
    parser.add_argument(
        "--seconds", type=seconds, default=1.25, help="of a rate; twice for a latency"
    )
    return parser.parse_args()


def _measure(runner: Runner, seconds: float, lane: tuple[str, str, str]) -> Figures:
    (place, client, system), fleet = lane, runner.fleet
    setups = {name: Setup(name, "default", 1 if place == "one" else 3) for name in SYSTEMS}
    fleet.keep_only(setups.values())
    server = fleet.get(setups[system])
    addresses = server.address.split(",")
    ports = [address.rpartition(":")[2] for address in addresses]
    runner.versions.update(declare(server))
    port = ports[leader_of(system, addresses) - (place == "follower")]
    module = f"{client.replace('-', '_')}_client"
    figures: Figures = output_of(module, port, seconds, *server.processes.pids)
    server.processes.settle()
    return figures


def main() -> None:
    arguments = _arguments()
    with running(arguments, tables, new_document()) as runner:
        measure = partial(_measure, runner, arguments.seconds)
        for place in arguments.only:
            lanes = product([place], arguments.client, arguments.system)
            runner.take_turns({" ".join(lane): lane for lane in lanes}, measure)


if __name__ == "__main__":
    run_interruptibly(main)
