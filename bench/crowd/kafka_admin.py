"""Topics and their leaders over Kafka's protocol, alike on logd and on Kafka."""

from __future__ import annotations

import io
import socket
import struct
import time
from collections.abc import Sequence
from typing import Any

from bench.crowd.kafka_links import INT, request, text
from bench.crowd.load import Place
from tools.processes import ServerError

_LIST_OFFSETS, _METADATA, _CREATE_TOPICS, _DELETE_TOPICS = 2, 3, 19, 20
_PATIENCE_S = 90
_TOO_FEW_NODES = 38


class _Response:
    """The answer to one request on a connection of its own, read field by field."""

    def __init__(self, address: str, key: int, version: int, body: bytes) -> None:
        host, _, port = address.rpartition(":")
        with socket.create_connection((host, int(port)), _PATIENCE_S) as link:
            link.sendall(request(key, version, body))
            with link.makefile("rb") as stream:
                self._rest = io.BytesIO(stream.read(int.from_bytes(stream.read(4))))
        self.take("i")

    def take(self, layout: str) -> tuple[Any, ...]:
        fields = struct.Struct(">" + layout)
        if len(data := self._rest.read(fields.size)) < fields.size:
            raise ServerError("a response is cut off")
        return fields.unpack(data)

    def text(self) -> str:
        return self._rest.read(max(self.take("h")[0], 0)).decode()

    def items(self) -> range:
        return range(self.take("i")[0])


def create_topic(address: str, topic: str, partitions: int, replicas: int) -> None:
    shape = struct.pack(">ihiii?", partitions, replicas, 0, 0, 1_000 * _PATIENCE_S, False)
    deadline = time.monotonic() + _PATIENCE_S
    while True:
        response = _Response(address, _CREATE_TOPICS, 2, INT.pack(1) + text(topic) + shape)
        _, _, (error,) = response.take("ii"), response.text(), response.take("h")
        if not error:
            return
        if error != _TOO_FEW_NODES or time.monotonic() > deadline:
            raise ServerError(f"{topic} cannot be created: error {error}, {response.text()}")
        time.sleep(0.2)


def delete_topic(address: str, topic: str) -> None:
    _Response(address, _DELETE_TOPICS, 1, INT.pack(1) + text(topic) + INT.pack(1_000 * _PATIENCE_S))


def places_of(addresses: Sequence[str], topic: str) -> list[Place]:
    """One for each of the nodes, in their order. Returns when every partition's leader answers."""
    deadline = time.monotonic() + _PATIENCE_S
    while True:
        try:
            leaders = _leaders(addresses[0], topic)
            places = [
                Place(address, topic, [n for n in sorted(leaders) if leaders[n] == node])
                for node, address in enumerate(addresses, 1)
            ]
            for place in places:
                if place.partitions:
                    end_offsets(place)
            return places
        except ServerError:
            if time.monotonic() > deadline:
                raise
        time.sleep(0.05)


def _leaders(address: str, topic: str) -> dict[int, int]:
    response = _Response(address, _METADATA, 4, INT.pack(1) + text(topic) + b"\0")
    response.take("i")
    for _ in response.items():
        response.take("i"), response.text(), response.take("i"), response.text()
    response.text(), response.take("iih"), response.text(), response.take("?")
    leaders = {}
    for _ in response.items():
        error, partition, leaders[partition] = response.take("hii")
        replicas, in_sync = (len([response.take("i") for _ in response.items()]) for _ in range(2))
        if error or in_sync < replicas:
            raise ServerError(f"partition {partition} of {topic} is not in sync: error {error}")
    if not leaders:
        raise ServerError(f"{topic} is unknown")
    return leaders


def end_offsets(place: Place) -> dict[int, int]:
    """By partition."""
    body = struct.pack(">ii", -1, 1) + text(place.topic) + INT.pack(len(place.partitions))
    body += b"".join(struct.pack(">iq", partition, -1) for partition in place.partitions)
    response, ends = _Response(place.address, _LIST_OFFSETS, 1, body), {}
    response.take("i"), response.text()
    for _ in response.items():
        partition, error, _, ends[partition] = response.take("ihqq")
        if error:
            raise ServerError(f"partition {partition} of {place.topic}: error {error}")
    return ends
