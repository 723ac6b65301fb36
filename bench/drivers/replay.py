"""Replays a whole topic with a handler that only counts."""

from __future__ import annotations

import json
import sys
import time
from itertools import count
from typing import Any

from logd_client import Consumer

from bench.task import Figures, Task


def replay(task: Task, call: str, order: Any) -> Figures:
    """Records for a second."""
    counter = count()

    def handle(_record: object) -> None:
        next(counter)

    with Consumer(task.topic, bootstrap_servers=task.address) as consumer:
        begin = time.monotonic()
        if call == "run":
            consumer.run(handle, since=0, order=order)
        else:
            for record in consumer.read_between(0, order=order):
                handle(record)
        seconds = time.monotonic() - begin
    assert next(counter) == task.records, "records are missing or doubled"
    return {"rate": task.records / seconds}


if __name__ == "__main__":
    asked = Task.from_json(sys.argv[1])
    print(json.dumps(replay(asked, *asked.api.split())), flush=True)
