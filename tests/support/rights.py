"""Rules in short form, and calls to a node's edges as a given caller."""

from __future__ import annotations

import asyncio

from google.protobuf.message import Message
from logd_wire.errors import ErrorCode, LogdError

from logd.model.access import (
    CLUSTER_NAME,
    Credential,
    Mechanism,
    Mode,
    Operation,
    Pattern,
    Permission,
    Resource,
    Rule,
)
from logd.node.caller import Caller
from logd.rpc.api import Serialized
from logd.rpc.edge import Edge
from logd.rpc.errors import to_proto
from logd.rpc.methods import build_methods

ROOT = Caller("local", "Node:1")
ANN = Caller("host:1", "User:ann")
BOB = Caller("host:2", "User:bob")
NOBODY = Caller("host:3")
PASSWORD = (Credential(Mechanism.SHA_256, b"hush" * 4, 4_096, b"hush" * 8, b"hush" * 8),)


def rule(text, user="ann", permission=Permission.ALLOW):
    """`READ topic orders.*`, `ALTER cluster`."""
    operation, resource, name = [*text.split(), CLUSTER_NAME][:3]
    is_prefix = len(name) > 1 and name.endswith("*")
    named = (name[:-1], Pattern.PREFIXED) if is_prefix else (name, Pattern.LITERAL)
    return Rule(
        f"User:{user}", Operation(operation), Resource(resource.upper()), *named, permission
    )


def services_of(cluster, node=1):
    return cluster.processes[node].node.services


async def secure(cluster, *rights, mode=Mode.ENFORCED, node=1):
    """Set the mode, and replace all rules. A text is a right of ann."""
    security = services_of(cluster, node).security
    wanted = [rule(each) if isinstance(each, str) else each for each in rights]
    others = [each for each in security.rules(ROOT) if each not in wanted]
    if wanted and security.mode is Mode.OPEN:
        await security.set_mode(ROOT, Mode.REPORT if mode is Mode.OPEN else mode, force=True)
    await security.change_acls(ROOT, wanted, others)
    if security.mode is not mode:
        await security.set_mode(ROOT, mode, force=True)


class _OneExchange:
    """A stream that ends with the first response."""

    def __init__(self, caller, request):
        self.caller, self._requests, self._done = caller, [request], asyncio.Event()

    def offer(self, _message):
        return False

    async def read(self, take=None, take_bytes=None):
        if self._requests:
            return self._requests.pop()
        await self._done.wait()
        return None

    async def write(self, message):
        self.response = message.SerializeToString()
        self._done.set()


async def _inline(work):
    return work()


async def rpc(cluster, caller, method, /, *, node=1, **fields):
    """The response to `Log/Hello`, or the error that ends the call, as a message."""
    methods = build_methods(Edge(services_of(cluster, node), cluster.clock, _inline))
    name = f"/logd.v1.{method}"
    try:
        if unary := methods.unary.get(name):
            response = await unary.handler(unary.request_type(**fields), caller)
            if isinstance(response, Serialized):
                return response.message_type.FromString(response.SerializeToString())
            return response
        streaming = methods.streams[name]
        stream = _OneExchange(caller, streaming.request_type(**fields))
        await streaming.handler(stream)
        return streaming.response_type.FromString(stream.response)
    except LogdError as error:
        return to_proto(error)


def errors_in(message):
    """The names of all error codes anywhere in a message."""
    if message.DESCRIPTOR.name == "Error":
        return {ErrorCode(message.code).name}
    values = [value if field.is_repeated else [value] for field, value in message.ListFields()]
    nested = [each for value in values for each in value if isinstance(each, Message)]
    return set().union(*map(errors_in, nested))
