"""Requests to the management API of a real or a simulated node."""

import json
from contextlib import closing
from dataclasses import replace
from http.client import HTTPConnection

from logd.http.endpoints import Endpoints
from logd.http.messages import Request
from logd.http.sync_times import SyncTimes
from logd.http.watch import NodeWatch
from logd.node.logins.origin import Origin

CHALLENGE = 'Basic realm="RabbitMQ Management", charset="UTF-8"'


def over_http(address, target, method="GET", body=None, **headers):
    """The status and the document of `/api/TARGET`."""
    with closing(HTTPConnection(address, timeout=60)) as client:
        client.request(method, f"/api/{target}", body, headers)
        response = client.getresponse()
        challenge = response.headers.get("WWW-Authenticate")
        assert challenge == (CHALLENGE if response.status == 401 else None)
        return response.status, json.loads(response.read() or "null")


class Api:
    """The admin port of a simulated node, without its socket."""

    def __init__(
        self, cluster, node=1, authorization=None, peer="ipv4:127.0.0.1:1", listens="127.0.0.1:7180"
    ):
        self.node = cluster.processes[node].node
        config = replace(
            self.node.config,
            listeners=replace(self.node.config.listeners, admin=listens),
            security=replace(self.node.config.security, insecure=False),
        )
        watch = NodeWatch(config, self.node.ports, SyncTimes(), version="")
        watch.serves(self.node, ())
        self._endpoints = Endpoints(watch)
        self._request = Request("GET", "", "", "localhost", authorization, Origin(peer))

    async def ask(self, target):
        path, _, query = target.partition("?")
        response = await self._endpoints(self._request._replace(path=f"/api/{path}", query=query))
        return response.status, json.loads(response.body)

    async def delete(self, target, **fields):
        """The status. `fields` are those of a `Request`."""
        request = self._request._replace(method="DELETE", path=f"/api/{target}", **fields)
        return (await self._endpoints(request)).status

    async def status(self, target):
        return (await self.ask(target))[0]

    async def get(self, target):
        status, document = await self.ask(target)
        assert status == 200, document
        return document

    async def names(self, target):
        found = await self.get(target)
        return [each["name"] for each in (found["items"] if "page=" in target else found)]


def counts(queue):
    names = ("messages", "messages_ready", "messages_unacknowledged", "consumers")
    return [queue.get(name) for name in names]
