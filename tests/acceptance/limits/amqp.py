"""Loads of AMQP's connections and topology."""

from __future__ import annotations

from typing import Any

from tests.acceptance.limits.rig import Rig, expect, share, until
from tests.support.amqp_edge import publishing


async def _links(rig: Rig) -> list[Any]:
    return [await rig.amqp() for _ in range(50)]


async def _exchange(link: Any, name: object) -> None:
    await link.call("exchange.declare", f"x{name}", "topic", False, True, False, False, False, {})


async def _memory_queue(link: Any, name: object) -> None:
    await link.call("queue.declare", f"q{name}", False, False, True, False, False, {})


async def consumers(rig: Rig, count: int) -> None:
    """Two on each channel of one connection. Each gets a message, and acknowledges none."""
    link, channels = await rig.amqp(), count // 2 - 1
    # One queue takes fewer consumers than a connection.
    for queue in "ab":
        await link.declare(queue)
    rig.phase("consume")
    for channel in range(2, channels + 1):
        await link.call("channel.open", "", channel=channel)
    for n in range(count):
        await link.call(
            "basic.consume", "ab"[n % 2], b"%d" % n, *[False] * 4, {}, channel=1 + n % channels
        )
    rig.phase("deliver")
    link.write((publishing("a") + publishing("b")) * (count // 2))
    for _ in range(count // 2 * 2):
        await link.expect("basic.deliver")
    rig.phase("close")


async def exchanges(rig: Rig, count: int) -> None:
    rig.phase("declare")
    await share(await _links(rig), range(count), _exchange)
    rig.phase("list")
    found = await rig.admin.list_exchanges()
    expect("exchanges", sum(each.name.startswith("x") for each in found), count)


async def memory_queues(rig: Rig, count: int) -> None:
    links = await _links(rig)
    rig.phase("declare")
    await share(links, range(count), _memory_queue)
    rig.phase("list")
    expect("queues", (await rig.admin.list_memory_queues())[1], count)
    await rig.scrape()
    rig.phase("close")
    for link in links:
        link.writer.close()

    async def are_gone() -> bool:
        return not (await rig.admin.list_memory_queues(limit=1))[1]

    await until(are_gone)


async def bindings(rig: Rig, count: int) -> None:
    """Fifty patterns for each queue, on one exchange. A message goes to all the queues."""

    async def bind(link: Any, queue: int) -> None:
        await _memory_queue(link, queue)
        for key in ("all.#", *(f"{queue}.*.{n}" for n in range(49))):
            await link.call("queue.bind", f"q{queue}", "x", key, False, {})

    links = await _links(rig)
    await _exchange(links[0], "")
    rig.phase("bind")
    await share(links, range(count // 50), bind)
    rig.phase("publish")
    expect("queues", len((await rig.admin.publish("x", "all", b"1")).queues), count // 50)
    rig.phase("describe")
    await rig.admin.describe_exchange("x")
    rig.phase("delete")
    await links[0].call("exchange.delete", "x", False, False)
