"""A new cluster for one case, the clients that load it, and the steps that its nodes report."""

from __future__ import annotations

import asyncio
import json
import re
import sys
import time
import urllib.request
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Final, TypeVar

from logd_client import TopicInfo, aio

from tests.acceptance.limits.probe import Step
from tests.support import amqp_edge, kafka
from tests.support.nodes import RealNode, free_port
from tests.support.quorum import RealCluster

T = TypeVar("T")
C = TypeVar("C")

PATIENCE_MS: Final = 600_000
#: Kafka's codes for a leader or coordinator that is not ready, a time-out, and a busy transaction.
_RETRIABLE: Final = frozenset({3, 5, 6, 7, 14, 15, 16, 19, 51})
_RETRIES: Final = 100
_RETRY_S: Final = 0.3
#: Work that follows the last answer, such as closing connections, belongs to the case.
_AFTERMATH_S: Final = 1.0
_FENCED: Final = re.compile(r"node (\d+) is (?:fenced|out of service|evicted)")


def expect(what: str, found: object, wanted: object) -> None:
    """A case that has not reached its count has measured nothing."""
    if found != wanted:
        raise AssertionError(f"{what}: {found}, and not {wanted}")


def _errors(fields: Mapping[str, Any]) -> Iterator[int]:
    for name, value in fields.items():
        if name.endswith("error_code") and value:
            yield value
        elif isinstance(value, list) and value and isinstance(value[0], dict):
            for each in value:
                yield from _errors(each)


async def ask(link: Any, api: str, version: int, /, **fields: Any) -> Any:
    """A Kafka response that has no error in any of its parts."""
    for _ in range(_RETRIES):
        response = await link.call(api, version, **fields)
        if not (errors := set(_errors(response))):
            return response
        if not errors <= _RETRIABLE:
            break
        await asyncio.sleep(_RETRY_S)
    raise AssertionError(f"{api} got the errors {sorted(errors)}: {response!s:.300}")


async def share(
    links: Iterable[C], items: Iterable[T], do: Callable[[C, T], Awaitable[object]]
) -> None:
    """Each link takes the next item when it is free."""
    rest = iter(items)

    async def work(link: C) -> None:
        for item in rest:
            await do(link, item)

    await asyncio.gather(*map(work, links))


async def until(holds: Callable[[], Awaitable[bool]]) -> None:
    while True:
        if await holds():
            return
        await asyncio.sleep(_RETRY_S)


class Rig:
    """Probed nodes with all their ports. A case names its phases, to which steps are attributed."""

    admin: aio.Admin
    app: aio.App

    def __init__(self, folder: Path, nodes: int, settings: Mapping[str, str]) -> None:
        names = {f"LOGD__{key.upper().replace('.', '__')}": it for key, it in settings.items()}
        self.cluster = RealCluster(folder, nodes, settings=names)
        self.nodes = self.cluster.nodes
        self.held = AsyncExitStack()
        self.phases = [(time.monotonic(), "prepare")]
        self._file = folder / "steps"
        self._http = {number: f"127.0.0.1:{free_port()}" for number in self.nodes}
        for number, node in self.nodes.items():
            node.with_kafka().with_amqp().set("LOGD__LISTENERS__ADMIN", self._http[number])
            node.traced(sys.executable, "-m", "tests.acceptance.limits.probe", str(self._file))

    async def run(self, load: Callable[[Rig, int], Awaitable[None]], count: int) -> None:
        try:
            async with asyncio.timeout(PATIENCE_MS / 1000), self.held:
                hold, address = self.held.enter_async_context, self.cluster.bootstrap
                self.admin = await hold(aio.Admin(address, request_timeout_ms=PATIENCE_MS))
                self.app = await hold(aio.App(address))
                await load(self, count)
        except (TimeoutError, EOFError, AssertionError) as error:
            raise AssertionError(f"{self.phases[-1][1]}: {error!r}") from error
        await asyncio.sleep(_AFTERMATH_S)
        # A step is reported at its end, which an answer proves.
        await self.scrape()

    def phase(self, name: str) -> None:
        self.phases.append((time.monotonic(), name))

    def steps(self) -> list[tuple[str, Step]]:
        """Each with its phase, the longest first."""
        steps = [Step(*json.loads(line)) for line in self._file.read_text().splitlines()]
        return [
            (max(each for each in self.phases if each[0] <= step.began + step.ms / 1e3)[1], step)
            for step in sorted(steps, key=lambda step: -step.ms)
        ]

    def fenced(self) -> int:
        """How many nodes were out of service at some time, by their own or the controller's log."""
        logs = "".join(node.log_path.read_text() for node in self.nodes.values())
        return len(set(_FENCED.findall(logs)))

    async def scrape(self) -> str:
        """The metrics of all nodes."""

        def read(address: str) -> str:
            with urllib.request.urlopen(f"http://{address}/metrics", timeout=120) as answer:
                return str(answer.read().decode())

        return "".join([await asyncio.to_thread(read, each) for each in self._http.values()])

    async def topic(self, name: str, partitions: int = 1, **config: Any) -> TopicInfo:
        """On node 1 alone, so that one request can name all its partitions."""
        return await self.admin.create_topic(
            name, replica_assignment=[[1]] * partitions, config=config
        )

    async def kafka(self, node: RealNode | None = None) -> Any:
        link = await kafka.RawClient.connect((node or self.nodes[1]).kafka)
        self.held.callback(link.close)
        return link

    async def amqp(self) -> Any:
        host, _, port = self.nodes[1].amqp.rpartition(":")
        link = amqp_edge.RawClient(*await asyncio.open_connection(host, int(port)))
        self.held.callback(link.writer.transport.abort)
        return await link.open()

    async def coordinator(self, key: str, *, of_transaction: bool = False) -> RealNode:
        link = await self.kafka()
        found = await ask(link, "FindCoordinator", 3, key=key, key_type=int(of_transaction))
        return self.nodes[found["node_id"]]
