"""A real node that its clients reach only through proxies."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.nodes import RealNode
from tests.support.proxy import Proxy


@contextmanager
def proxied_node(folder: Path) -> Iterator[tuple[Proxy, Proxy]]:
    """The proxies before its gRPC port and before its Kafka port."""
    node = RealNode(folder / "node", settings={"LOGD__LISTENERS__ADMIN": ""}).with_kafka()
    with Proxy(node.port) as grpc, Proxy(int(node.kafka.rpartition(":")[2])) as kafka:
        node.set("LOGD__LISTENERS__ADVERTISED", grpc.address)
        node.set("LOGD__LISTENERS__KAFKA_ADVERTISED", kafka.address)
        with node:
            yield grpc, kafka
