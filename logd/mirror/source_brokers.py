"""The source's brokers: their addresses, and a pool of connections to each."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Final, TypeVar

from logd_wire.errors import InvalidConfigError

from logd.kafka.codec import Fields
from logd.mirror.properties import SourceConfig
from logd.mirror.source_connection import Connection, Disconnected
from logd.mirror.source_errors import BadSourceConfig, SourceError, SourceUnavailable, WrongSource
from logd.model.addresses import parse_address

K = TypeVar("K")
V = TypeVar("V")

_IDLE_CONNECTIONS_MAX: Final = 8


class Brokers:
    """Sends requests to the brokers of one cluster. Concurrent calls share no connection."""

    def __init__(self, bootstrap: str, config: SourceConfig, timeout: float) -> None:
        self._bootstrap = _parse_bootstrap(bootstrap)
        self._config, self._timeout = config, timeout
        self._idle: dict[str, list[Connection]] = {}
        self._versions: dict[str, Mapping[str, int]] = {}
        self._failed: set[str] = set()
        self._turn = 0
        self._is_closed = False
        self.cluster_id: str | None = None
        #: Of the brokers in service, by node id.
        self.addresses: dict[int, str] = {}

    def close(self) -> None:
        self._is_closed = True
        for address in list(self._idle):
            self._disconnect(address)

    async def metadata(self, names: Iterable[str] | None, **flags: bool) -> Fields:
        """The metadata of these topics, or of all."""
        answer = await self.call_any("Metadata", metadata_request(names) | flags)
        if not answer["brokers"]:
            raise SourceUnavailable("the source has no broker in service")
        self.addresses = {each["node_id"]: address_of(each) for each in answer["brokers"]}
        for address in self._idle.keys() - {*self.addresses.values(), *self._bootstrap}:
            self._disconnect(address)
        return answer

    async def call_any(self, api: str, request: Fields) -> Fields:
        """Ask the brokers in turns, so that one with outdated metadata cannot mislead for long."""
        known = list(self.addresses.values())
        self._turn = (self._turn + 1) % max(len(known), 1)
        order = dict.fromkeys((*known[self._turn :], *known[: self._turn], *self._bootstrap))
        errors = []
        for address in sorted(order, key=self._failed.__contains__):
            answer = await outcome(self.call(address, api, request))
            if not isinstance(answer, SourceError):
                return answer
            errors.append(answer)
        raise next((each for each in errors if not isinstance(each, SourceUnavailable)), errors[0])

    async def call_all(self, api: str, request: Fields) -> dict[str, Fields | SourceError]:
        addresses = list(self.addresses.values())
        calls = (outcome(self.call(address, api, request)) for address in addresses)
        return dict(zip(addresses, await asyncio.gather(*calls), strict=True))

    async def version(self, address: str, api: str) -> int:
        """The version in which the broker is asked, or -1 if it lacks the API."""
        if address not in self._versions:
            await self.call(address, "Metadata", metadata_request(()))
        return self._versions[address].get(api, -1)

    async def call(
        self, address: str, api: str, request: Fields, highest: int | None = None
    ) -> Fields:
        while True:
            reused = self._take_idle(address)
            connection = reused or Connection(address, self._config, self._timeout)
            is_kept = False
            try:
                if not reused:
                    self._check_cluster(address, await connection.open())
                    self._versions[address] = connection.versions
                answer = await connection.call(api, request, highest)
                self._failed.discard(address)
                is_kept = self._keep(address, connection)
                return answer
            except SourceError as error:
                self._failed.add(address)
                self._disconnect(address)
                # Brokers close idle connections, and every request is safe to repeat.
                if not (reused and isinstance(error, Disconnected)):
                    raise
            finally:
                if not is_kept:
                    connection.close()

    def _check_cluster(self, address: str, cluster_id: str) -> None:
        if self.cluster_id is None:
            self.cluster_id = cluster_id
        elif cluster_id != self.cluster_id:
            raise WrongSource(
                f"{address} belongs to the cluster {cluster_id}, not to {self.cluster_id}: the"
                " source was replaced, or advertises a wrong address"
            )

    def _take_idle(self, address: str) -> Connection | None:
        while idle := self._idle.get(address):
            if (connection := idle.pop()).is_usable:
                return connection
            connection.close()
        return None

    def _keep(self, address: str, connection: Connection) -> bool:
        idle = self._idle.setdefault(address, [])
        if self._is_closed or len(idle) >= _IDLE_CONNECTIONS_MAX:
            return False
        idle.append(connection)
        return True

    def _disconnect(self, address: str) -> None:
        for connection in self._idle.pop(address, ()):
            connection.close()


async def outcome(call: Awaitable[V]) -> V | SourceError:
    try:
        return await call
    except SourceError as error:
        return error


async def scatter(
    routes: Mapping[K, str | SourceError],
    ask: Callable[[str, list[K]], Awaitable[Mapping[K, V | SourceError]]],
    at_once: int,
) -> dict[K, V | SourceError]:
    """Ask all brokers concurrently, each for its items. Every item gets a result or an error."""
    results: dict[K, V | SourceError] = {}
    shares: dict[str, list[K]] = {}
    for item, route in routes.items():
        if isinstance(route, SourceError):
            results[item] = route
        else:
            shares.setdefault(route, []).append(item)

    async def ask_broker(address: str, items: list[K]) -> None:
        omitted = SourceUnavailable(f"{address} gave an incomplete answer")
        for at in range(0, len(items), at_once):
            asked = items[at : at + at_once]
            answers = await outcome(ask(address, asked))
            if isinstance(answers, SourceError):
                results.update(dict.fromkeys(items[at:], answers))
                return
            results.update({item: answers.get(item, omitted) for item in asked})

    await asyncio.gather(*(ask_broker(*share) for share in shares.items()))
    return results


def metadata_request(names: Iterable[str] | None) -> Fields:
    topics = None if names is None else [{"name": name} for name in names]
    return {"topics": topics, "allow_auto_topic_creation": False}


def address_of(broker: Fields) -> str:
    host = broker["host"].strip("[]")
    return f"[{host}]:{broker['port']}" if ":" in host else f"{host}:{broker['port']}"


def _parse_bootstrap(text: str) -> list[str]:
    # Kafka's clients also take a listener's name before the address.
    parts = (re.sub(r"^\s*\w+://", "", part) for part in text.split(","))
    try:
        addresses = [address for part in parts if (address := parse_address(part))]
    except InvalidConfigError:
        addresses = []
    if not addresses:
        # The text is not repeated, because a URL may contain a password.
        raise BadSourceConfig("--from takes HOST:PORT, or several with commas, such as kafka:9092")
    return addresses
