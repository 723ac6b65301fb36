"""The neighbours of the quiet client that use raw sockets."""

from __future__ import annotations

import json
import select
import sys
import time
from contextlib import closing

from bench.crowd.kafka_links import Replayer, Visitor
from bench.crowd.load import Crowd, Values
from bench.crowd.order import Order
from bench.crowd.tally import Tally
from bench.crowd.writers import add_writers


def _is_told_to_stop() -> bool:
    return bool(select.select([sys.stdin], [], [], 0)[0])


def _join(crowd: Crowd, order: Order) -> None:
    values = Values(*order.sizes)
    match order.role:
        case "pipeline":
            add_writers(crowd, order.port, order.places, 1, values, window=order.count)
        case "crowd":
            add_writers(crowd, order.port, order.places, order.count, values)
        case "replay":
            Replayer(crowd, order.places[0])
        case _:
            for _ in range(order.count):
                Visitor(crowd, order.places[0].address)


def main() -> None:
    order, acks = Order.from_json(sys.argv[1]), Tally()
    with closing(Crowd()) as crowd:
        _join(crowd, order)
        crowd.connect()
        print("ready", flush=True)
        begin, cpu = time.monotonic(), time.process_time()
        if order.role == "pipeline":
            acks = crowd.flood(_is_told_to_stop)
        elif order.role == "crowd":
            acks = crowd.offer(order.rate, order.seconds, until=_is_told_to_stop).acks
        else:
            crowd.serve(order.seconds, _is_told_to_stop)
        seconds = time.monotonic() - begin
        figures = {
            "served": (crowd.acknowledged + crowd.delivered) / seconds,
            "failed": acks.errors.total() + len(crowd.losses),
            "load": (time.process_time() - cpu) / seconds,
        }
    print(json.dumps(figures), flush=True)


if __name__ == "__main__":
    main()
