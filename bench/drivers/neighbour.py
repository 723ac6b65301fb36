"""The busy neighbour of a quiet client: python -m bench.drivers.neighbour KIND PLACE

It prints a line when it is at work, and its rate after the next line of its input.
"""

from __future__ import annotations

import json
import select
import sys
import time
from contextlib import closing

from bench.crowd.kafka_links import Replayer
from bench.crowd.load import Crowd, Place, Values
from bench.crowd.tally import Tally
from bench.crowd.writers import add_writers

_PIPELINE = 1_000
_CROWD, _CROWD_RATE = 500, 40_000
_LONGEST_S = 600


def _is_told_to_stop() -> bool:
    return bool(select.select([sys.stdin], [], [], 0)[0])


def main() -> None:
    kind, place, acks = sys.argv[1], Place(*json.loads(sys.argv[2])), Tally()
    with closing(Crowd()) as crowd:
        if kind == "pipeline":
            add_writers(crowd, "kafka", [place], 1, Values(50, 450), window=_PIPELINE)
        elif kind == "crowd":
            add_writers(crowd, "kafka", [place], _CROWD, Values(50, 450))
        else:
            Replayer(crowd, place)
        crowd.connect()
        print("ready", flush=True)
        begin = time.monotonic()
        if kind == "pipeline":
            acks = crowd.flood(_is_told_to_stop)
        elif kind == "crowd":
            acks = crowd.offer(_CROWD_RATE, _LONGEST_S, until=_is_told_to_stop).acks
        else:
            crowd.serve(_LONGEST_S, _is_told_to_stop)
        if failures := [*acks.errors, *crowd.losses]:
            raise SystemExit(f"the neighbour has failed: {failures[0]}")
        print((crowd.acknowledged + crowd.delivered) / (time.monotonic() - begin), flush=True)


if __name__ == "__main__":
    main()
