"""The admin port of a command that runs until it is stopped."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from abc import abstractmethod
from collections.abc import Iterator

from logd_wire.errors import ConfigError, LogdError
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4, generate_latest
from prometheus_client.registry import Collector

from logd.http.messages import Request, Response, json_response, text_response
from logd.http.server import HttpServer
from logd.model.addresses import parse_address


class CommandEndpoints(Collector):
    """A command's health and metrics, at the paths of a node's admin port."""

    def __init__(self, name: str) -> None:
        self._name = name
        # A scrape may query a database, so only one runs at a time.
        self._scraping = asyncio.Lock()

    @abstractmethod
    def problems(self) -> dict[str, str]:
        """Why the command is not ready: a message for each code."""

    async def __call__(self, request: Request) -> Response:
        if request.method not in ("GET", "HEAD"):
            return text_response(405, "read only: GET or HEAD", ("Allow", "GET, HEAD"))
        if request.path in ("/healthz", "/livez"):
            return json_response(200, {"status": "alive"})
        if request.path == "/readyz":
            reasons = [{"code": code, "message": text} for code, text in self.problems().items()]
            return json_response(
                503 if reasons else 200, {"ready": not reasons, "reasons": reasons}
            )
        if request.path == "/metrics":
            async with self._scraping:
                text = await asyncio.to_thread(generate_latest, self)
            return Response(200, CONTENT_TYPE_PLAIN_0_0_4, text)
        status = 200 if request.path == "/" else 404
        return text_response(status, f"logd {self._name}: /healthz /livez /readyz /metrics")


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
