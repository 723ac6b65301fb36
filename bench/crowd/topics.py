"""The topics and queues of a load on one running server."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from functools import partial

from logd_client import Admin

from bench.crowd import amqp_links, kafka_admin
from bench.crowd.load import Place
from bench.runs import Running


class Topics:
    """Creates each topic at its first use, and deletes all at its end."""

    def __init__(self, server: Running) -> None:
        self._server = server
        self._deletions: dict[str, Callable[[], None]] = {}
        #: Kafka refuses the name of a topic that it is still deleting.
        self._suffix = secrets.token_hex(3)

    def places(self, port: str, name: str, partitions: int) -> list[Place]:
        """One for each node, with what it leads at present. With AMQP, durable queues."""
        kafka, addresses = self._server.addresses("kafka"), self._server.addresses(port)
        topic = f"{name}-{port}-{self._suffix}"
        if port == "amqp":
            queues = amqp_links.queues_of(self.queues(f"{name}-{port}", partitions))
            led = [kafka_admin.places_of(kafka, queue) for queue in queues]
            return [
                Place(address, topic, [n for n, each in enumerate(led) if each[node].partitions])
                for node, address in enumerate(addresses)
            ]
        if topic not in self._deletions:
            kafka_admin.create_topic(kafka[0], topic, partitions, len(kafka))
            self._deletions[topic] = partial(kafka_admin.delete_topic, kafka[0], topic)
        places = kafka_admin.places_of(kafka, topic)
        if port == "kafka":
            return places
        with Admin(addresses[0]) as admin:
            topic_id = admin.describe_topic(topic).id
        return [
            place._replace(address=address, topic_id=topic_id)
            for place, address in zip(places, addresses, strict=True)
        ]

    def queues(self, name: str, count: int) -> Place:
        """Quorum queues, at the first node."""
        place = Place(self._server.addresses("amqp")[0], f"{name}-{self._suffix}", range(count))
        if place.topic not in self._deletions:
            amqp_links.declare(place)
            self._deletions[place.topic] = partial(amqp_links.delete, place)
        return place

    def close(self) -> None:
        # A dead server is named, and not its refusal of a connection.
        self._server.processes.check()
        while self._deletions:
            self._deletions.popitem()[1]()
