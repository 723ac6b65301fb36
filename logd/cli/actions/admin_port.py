"""The admin port of a command that runs until it is stopped."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from abc import abstractmethod
from collections.abc import Iterable, Iterator

from logd_client._health.endpoints import Endpoints, Reason
from logd_wire.errors import ConfigError, LogdError
from prometheus_client.exposition import generate_latest
from prometheus_client.registry import Collector

from logd.http.messages import Request, Response
from logd.http.server import HttpServer
from logd.model.addresses import parse_address


class CommandEndpoints(Endpoints, Collector):
    """A command's endpoints, with the metrics that its `collect` yields."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        # A scrape may query a database, so only one runs at a time.
        self._scraping = asyncio.Lock()

    @abstractmethod
    def problems(self) -> dict[str, str]:
        """Why the command is not ready: a message for each code."""

    def why_not_ready(self) -> Iterable[Reason]:
        return self.problems().items()

    async def metrics(self) -> bytes:
        async with self._scraping:
            return await asyncio.to_thread(generate_latest, self)

    async def __call__(self, request: Request) -> Response:
        return Response(*await self.respond(request.method, request.path))


@contextlib.contextmanager
def serving(endpoints: CommandEndpoints, address: str) -> Iterator[str]:
    """Answer from a thread, and yield the address with its real port. Raises ConfigError."""
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        server = HttpServer(endpoints)
        try:
            bound = loop.run_until_complete(server.start(parse_address(address)))
        except LogdError as error:
            hint = "give --admin a free HOST:PORT of this machine"
            raise ConfigError(error.message, hint=hint) from error
        thread = threading.Thread(target=loop.run_forever, name="logd admin port", daemon=True)
        thread.start()
        try:
            yield bound
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            loop.run_until_complete(server.stop(1))
