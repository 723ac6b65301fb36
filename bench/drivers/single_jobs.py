"""The sender of `steady_jobs` with the blocking App, on one queue."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from logd_client import App

from bench.drivers.steady import Waits, histogram_of, paced_count, warm_count, warm_up_of
from bench.drivers.worker import Measure, task_of_arguments, value_of
from bench.task import Task

#: They share the load, each in a blocking call, as those of a web server do.
_THREADS = 100


def main() -> None:
    task = task_of_arguments()
    measure, waits, text = Measure(task), Waits(), value_of(task).hex()[: task.size]
    with App(task.address, **measure.configured({})) as app, ThreadPoolExecutor(_THREADS) as pool:
        queue = app.queue(f"{task.topic}-0")

        def add(due_ns: int) -> None:
            queue.add("probe", {"due_ns": due_ns, "text": text})
            waits.note(due_ns, None, None)

        def send(count: int, begin_ns: int, thread: int) -> list[int]:
            late_ns = []
            for number in range(thread, count, _THREADS):
                due_ns = begin_ns + round(number / task.rate * 1e9)
                time.sleep(max(due_ns - time.monotonic_ns(), 0) / 1e9)
                late_ns.append(time.monotonic_ns() - due_ns)
                add(due_ns)
            return late_ns

        def paced(phase: Task) -> None:
            share = partial(send, paced_count(phase), time.monotonic_ns())
            shares = pool.map(share, range(_THREADS))
            measure.lateness = histogram_of(each for late_ns in shares for each in late_ns)

        add(0)
        paced(warm_up_of(task))
        waits.take(warm_count(task))
        measure.begin()
        paced(task)
        measure.latency = waits.take(paced_count(task))
        measure.finish(paced_count(task))


if __name__ == "__main__":
    main()
