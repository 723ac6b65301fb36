"""The topics and queues of the crowd on one running server."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from logd_client import Admin

from bench.crowd import amqp_links, kafka_admin
from bench.crowd.load import Place
from bench.runs import Running


class Topics:
    """Creates each topic at its first use, and remembers how to delete it."""

    def __init__(self, server: Running) -> None:
        self.server = server
        nodes = [address.split(":") for address in server.address.split(",")]
        #: By port, in the order of the nodes.
        self.addresses = {
            "kafka": [f"{node[0]}:{node[1]}" for node in nodes],
            "grpc": server.processes.grpc_address.split(","),
            "amqp": [f"{node[0]}:{node[-1]}" for node in nodes],
        }
        #: As the server has told it over AMQP.
        self.version = ""
        self._deletions: dict[str, Callable[[], None]] = {}
        self._clearings = 0

    def places(self, port: str, name: str, partitions: int) -> list[Place]:
        """One for each node, with what it leads at present. With AMQP, durable queues."""
        topic, kafka = f"{name}-{port}-{self._clearings}", self.addresses["kafka"]
        if port == "amqp":
            queues = amqp_links.queues_of(self.queues(f"{name}-{port}", partitions, durable=True))
            led = [kafka_admin.places_of(kafka, queue) for queue in queues]
            return [
                Place(address, topic, [n for n, each in enumerate(led) if each[node].partitions])
                for node, address in enumerate(self.addresses[port])
            ]
        if topic not in self._deletions:
            kafka_admin.create_topic(kafka[0], topic, partitions, len(kafka))
            self._deletions[topic] = partial(kafka_admin.delete_topic, kafka[0], topic)
        places = kafka_admin.places_of(kafka, topic)
        if port == "kafka":
            return places
        with Admin(self.addresses[port][0]) as admin:
            topic_id = admin.describe_topic(topic).id
        return [
            place._replace(address=address, topic_id=topic_id)
            for place, address in zip(places, self.addresses[port], strict=True)
        ]

    def queues(self, name: str, count: int, *, durable: bool, fanout: bool = False) -> Place:
        """At the first node. With `fanout`, an exchange of the place's name leads to all."""
        place = Place(self.addresses["amqp"][0], f"{name}-{self._clearings}", range(count))
        if place.topic not in self._deletions:
            self.version = amqp_links.declare(place, durable=durable, fanout=fanout)
            self._deletions[place.topic] = partial(amqp_links.delete, place)
        return place

    def job_queue(self) -> Place:
        """With a partition for each node."""
        address, nodes = self.addresses["grpc"][0], len(self.addresses["grpc"])
        topic = f"jobs-{self._clearings}"
        with Admin(address) as admin:
            config = {"queue": "true"}
            admin.create_topic(topic, partitions=nodes, replication_factor=nodes, config=config)
        self._deletions[topic] = partial(
            kafka_admin.delete_topic, self.addresses["kafka"][0], topic
        )
        return Place(address, topic, list(range(nodes)))

    def clear(self) -> None:
        """Delete all. The topics that follow have other names."""
        self._clearings += 1
        while self._deletions:
            self._deletions.popitem()[1]()
        self.server.processes.settle()
