"""Take every page of the console in light, in dark and in a window of 400 pixels.

    python -m tools.screenshots [--out FOLDER] [--seconds N] [--only PAGE ...] [--readme]

Three real nodes carry the load of an invented shop. The exit code is 1 if a page is wider than its
window or causes an error in the browser.
"""

from __future__ import annotations

import argparse
import asyncio
import logging
import tempfile
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from typing import Final, Literal, NamedTuple

from playwright.async_api import Browser

from tests.support.quorum import LONG_SESSIONS, RealCluster
from tools import browser
from tools.interrupts import run_interruptibly
from tools.screenshots import jobs, streams
from tools.served_console import ROOT, console_of

README_PICTURE: Final = ROOT / "docs" / "console.png"

PAGES: Final = {
    "overview": "/",
    "topics": "/topics",
    "topic": "/topics/orders",
    "topic-search": "/topics/orders?search=farah",
    "record": "/topics/orders/records/0/0",
    "topic-binary": "/topics/sensors",
    "topic-empty": "/topics/returns",
    "groups": "/groups",
    "group": "/groups/fraud-check",
    "group-idle": "/groups/refunds",
    "seek": "/groups/refunds/seek?to=-10m&topic=orders",
    "queues": "/queues",
    "queue": "/queues/emails",
    "queue-failed": "/queues/emails?state=failed",
    "queue-schedules": "/queues/reports",
    "job": f"/queues/emails/jobs/{jobs.FAILED}",
    "flow": f"/queues/invoices/jobs/{jobs.FLOW}",
    "exchanges": "/exchanges?exchange=shop.events&key=order.paid",
    "cluster": "/cluster",
    "clients": "/cluster/clients",
    "login": "/login",
    "not-found": "/topics/ordres",
}


class Look(NamedTuple):
    """A window and its colours."""

    scheme: Literal["light", "dark"]
    width: int
    height: int


LOOKS: Final = {
    "light": Look("light", 1280, 800),
    "dark": Look("dark", 1280, 800),
    "narrow": Look("light", 400, 800),
}
README_LOOK: Final = Look("light", 1480, 842)


@contextmanager
def _cluster() -> Iterator[RealCluster]:
    with tempfile.TemporaryDirectory(prefix="logd-screenshots-") as folder:
        cluster = RealCluster(Path(folder), settings=LONG_SESSIONS)
        cluster.nodes[1].with_amqp()
        with cluster:
            jobs.declare_exchanges(cluster.nodes[1].amqp)
            yield cluster


@asynccontextmanager
async def _load(address: str) -> AsyncIterator[None]:
    await streams.fill(address)
    async with asyncio.TaskGroup() as tasks:
        running = [tasks.create_task(each.run(address)) for each in (streams, jobs)]
        yield
        for task in running:
            task.cancel()


async def _take(
    chromium: Browser, look: Look, urls: Mapping[Path, str], *, whole: bool = True
) -> list[str]:
    """Save a picture of each URL, and return what is wrong with the pages."""
    async with await chromium.new_context(
        color_scheme=look.scheme, viewport={"width": look.width, "height": look.height}
    ) as context:
        page = await context.new_page()
        problems = browser.complaints_of(page)
        for path, url in urls.items():
            await page.goto(url)
            # A search shows its results as they come.
            await asyncio.sleep(1 if "search=" in url else 0)
            await page.screenshot(path=path, full_page=whole)
            if excess := await browser.overflow_px(page):
                problems.append(f"{url}: {excess} pixels wider than a window of {look.width}")
            print(path)
    return [each for each in problems if PAGES["not-found"] not in each or "404" not in each]


async def _photograph(address: str, url: str, options: argparse.Namespace) -> list[str]:
    problems = []
    async with _load(address), browser.chromium() as chromium:
        # The console samples from its first visit on, and the charts need a history.
        async with await chromium.new_page() as page:
            await page.goto(url)
            await asyncio.sleep(options.seconds)
        if options.readme:
            problems += await _take(chromium, README_LOOK, {README_PICTURE: url}, whole=False)
        for title in options.looks:
            urls = {options.out / f"{name}-{title}.png": url + PAGES[name] for name in options.only}
            problems += await _take(chromium, LOOKS[title], urls)
    return problems


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tools.screenshots",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--out", type=Path, default=ROOT / "build" / "screenshots", metavar="FOLDER")
    add("--seconds", type=float, default=120, metavar="N", help="of load before the first picture")
    add("--only", nargs="*", choices=PAGES, default=PAGES, metavar="PAGE", help=", ".join(PAGES))
    add("--looks", nargs="+", choices=LOOKS, default=LOOKS)
    add("--readme", action="store_true", help="also write docs/console.png")
    options = parser.parse_args()
    if browser.find() is None:
        raise SystemExit(browser.MISSING)
    # The shop's jobs fail on purpose.
    logging.disable(logging.ERROR)
    with _cluster() as cluster, console_of(cluster.bootstrap) as console:
        problems = asyncio.run(_photograph(cluster.bootstrap, console.url, options))
    if problems:
        raise SystemExit("\n".join(problems))


if __name__ == "__main__":
    run_interruptibly(main)
