"""The time of every page of a large cluster."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Iterator
from contextlib import closing
from statistics import median
from typing import Final

from logd_client import App, Offset, aio

from bench.console.figure import Figure
from tools.served_console import console_of

GOAL_MS: Final = 300
_AT_ONCE: Final = 50
_ERRORS: Final = (
    "smtp.example.com did not answer within {} ms",
    "no user with the id {}",
    "the template has no field first_name",
)
_PATHS: Final = (
    "/",
    "/topics",
    "/topics/topic-0",
    "/topics/topic-0/records/0/0",
    "/groups",
    "/groups/group-0",
    "/queues",
    "/queues/emails",
    "/queues/emails?state=failed",
    "/queues/emails/failures",
    "/queues/emails/jobs/job-0",
    "/exchanges",
    "/cluster",
)


async def _add_topics_and_groups(address: str, count: int) -> None:
    slots = asyncio.Semaphore(_AT_ONCE)
    async with aio.Admin(address) as admin, aio.Producer(address) as producer:

        async def add(number: int) -> None:
            topic = f"topic-{number}"
            values = [json.dumps({"order": n, "total": 12.5}).encode() for n in range(100)]
            async with slots:
                await admin.create_topic(topic, partitions=1)
                await (await producer.send_many(topic, values))
                await admin.alter_group_offsets(
                    f"group-{number}", Offset.BEGINNING, topics=[topic], dry_run=False
                )

        await asyncio.gather(*map(add, range(count)))


def _add_failed_jobs(address: str, count: int) -> None:
    with App(address) as app:
        queue = app.queue("emails")
        queue.add_many(queue.job("welcome", {"user": n}, id=f"job-{n}") for n in range(count))
        with closing(queue.take(1_000)) as messages:
            for number, message in zip(range(count), messages, strict=False):
                message.fail(_ERRORS[number % len(_ERRORS)].format(number))
        if (failed := queue.counts().failed) != count:
            raise SystemExit(f"{failed} of {count} jobs have failed")


def measure(address: str, *, topics: int, failed: int, rounds: int) -> Iterator[Figure]:
    """The pages take turns, so that each meets the console's sampling and expired caches."""
    asyncio.run(_add_topics_and_groups(address, topics))
    _add_failed_jobs(address, failed)
    times_ms: dict[str, list[float]] = {path: [] for path in _PATHS}
    with console_of(address) as console:
        for path in _PATHS * rounds:
            began = time.perf_counter()
            console.get(path)
            times_ms[path].append(1000 * (time.perf_counter() - began))
            time.sleep(0.1)
    for path, found in times_ms.items():
        yield Figure(f"`{path}`", median(found), "ms", at_most=GOAL_MS, worst=max(found))
