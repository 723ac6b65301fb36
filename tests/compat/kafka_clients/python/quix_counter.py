"""Counts `orders` by key into `counts`, exactly once, with Quix Streams.

Arguments: the address, the folder of its state, and after how many orders it stops.
"""

import sys

from quixstreams import Application


def count(order, state):
    state.set("orders", state.get("orders", 0) + 1)
    return f"{order}:{state.get('orders')}"


def main(address, state_dir, orders):
    app = Application(
        broker_address=address,
        consumer_group="quix",
        auto_offset_reset="earliest",
        state_dir=state_dir,
        processing_guarantee="exactly-once",
        commit_every=100,
    )
    counts = app.dataframe(app.topic("orders")).apply(count, stateful=True)
    counts.to_topic(app.topic("counts", value_serializer="str"))
    app.run(count=int(orders))


if __name__ == "__main__":
    main(*sys.argv[1:])
