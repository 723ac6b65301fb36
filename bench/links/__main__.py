"""logd's client beside confluent-kafka on slow and on distant links; a part of `make bench`.

Both reach a node of logd through a proxy that limits the bandwidth and adds delay. Writes
links.json to bench/results and prints its tables. `python -m bench.publish --links` puts them into
the docs.
"""

from __future__ import annotations

import multiprocessing
import tempfile
from functools import partial
from importlib.metadata import version
from pathlib import Path

from logd_client import Admin

from bench.links import clients, tables
from bench.runner import Figures, new_document, parser_of, running
from tests.support.proxied import proxied_node
from tools.interrupts import run_interruptibly

_TOPIC = "events"


def _one_round(data_dir: Path | None, link: tables.Link, client: str) -> Figures:
    """The client has a process of its own, so that it shares no interpreter with the proxy."""
    with (
        tempfile.TemporaryDirectory(prefix="logd-bench-", dir=data_dir) as folder,
        multiprocessing.get_context("spawn").Pool(1) as pool,
        proxied_node(Path(folder).absolute()) as (grpc, kafka),
    ):
        with Admin(grpc.address) as admin:
            admin.create_topic(_TOPIC, partitions=link.partitions)
        is_ours = client == tables.OURS
        proxy, run = (grpc, clients.of_logd) if is_ours else (kafka, clients.of_confluent)
        proxy.round_trip_s = link.round_trip_ms / 1000
        proxy.rates = dict.fromkeys(proxy.rates, link.mbit_s and link.mbit_s * 1e6 / 8)
        return pool.apply(run, (proxy.address, _TOPIC, link.records, link.partitions))


def main() -> None:
    parser = parser_of("bench.links", __doc__, rounds=3)
    names = list(tables.LINKS)
    parser.add_argument("--only", nargs="+", choices=names, default=names, help="these links")
    arguments = parser.parse_args()
    with running(arguments, tables, new_document()) as runner:
        runner.versions[tables.THEIRS] = version(tables.THEIRS)
        for name in arguments.only:
            runs = {f"{name} {client}": client for client in tables.CLIENTS}
            runner.take_turns(runs, partial(_one_round, arguments.data_dir, tables.LINKS[name]))


if __name__ == "__main__":
    run_interruptibly(main)
