"""What a deep backlog costs a node, beside BullMQ on Redis. It needs Linux.

ids, delays, keys        one node: memory, a neighbour's longest wait, and a restart after SIGKILL
failover                 three nodes, delayed jobs with ids: SIGKILL to the queue's leader
fair                     working off a fair queue with 100 000 keys, and a plain one
redis-ids, redis-delays  as ids and delays; they need `npm ci` in bullmq-logd

Writes backlog.json to bench/results and prints its tables.
"""

from __future__ import annotations

from functools import partial

from bench.backlog import on_logd, on_redis, tables
from bench.fleet import Setup
from bench.runner import Figures, at_least, new_document, parser_of, running
from tools.interrupts import run_interruptibly

_NODE, _REDIS = Setup("logd", "default", 1), Setup("redis", "none", 1)
_RUNS = {
    **{kind: (_NODE, partial(on_logd.restart, kind)) for kind in ("ids", "delays", "keys")},
    "failover": (Setup("logd", "default", 3), partial(on_logd.failover, "delays")),
    "fair": (_NODE, partial(on_logd.work_off, "keys")),
    **{f"redis-{kind}": (_REDIS, partial(on_redis.restart, kind)) for kind in ("ids", "delays")},
}


def main() -> None:
    parser = parser_of("bench.backlog", __doc__, rounds=1)
    parser.add_argument("--only", nargs="+", choices=_RUNS, default=list(_RUNS), help="these runs")
    parser.add_argument("--jobs", type=at_least(1_000), default=1_000_000, help="default: 1000000")
    arguments = parser.parse_args()
    with running(arguments, tables, new_document(jobs=arguments.jobs)) as runner:

        def measure(name: str) -> Figures:
            # Servers are fresh, so that no freed memory hides their growth.
            runner.fleet.keep_only(())
            setup, run = _RUNS[name]
            return run(runner.fleet.get(setup), arguments.jobs)

        runner.take_turns({name: name for name in arguments.only}, measure)


if __name__ == "__main__":
    run_interruptibly(main)
