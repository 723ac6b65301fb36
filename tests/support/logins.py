"""Nodes with users, and raw clients that log in."""

from __future__ import annotations

from base64 import b64encode
from contextlib import asynccontextmanager

from logd_proto.v1 import access_pb2
from logd_wire.errors import AuthenticationError
from logd_wire.scram import verifier
from scramp import ScramClient

from logd.app import running_node
from logd.metadata import SetUser
from logd.model.access import Credential, Mechanism, Mode
from logd.model.node_config import load_node_config
from logd.node.caller import Caller
from tests.support.rpc_server import call

LOCAL = Caller("unix:", "Node:1")
#: 127.0.0.1 in a spelling that the node takes for an address that others can reach.
EXPOSED = "0x7f000001:0"
EXPOSED_ADMIN = {"listeners.admin": EXPOSED, "security.insecure": "true"}


async def set_user(node, name="ann", password="right", *, keep_old_ms=0, iterations=4096, **flags):
    verifiers = (verifier(password, each, bytes(16), iterations) for each in Mechanism)
    change = SetUser(name, tuple(map(Credential.of, verifiers)), **flags)
    await node.services.security.set_user(LOCAL, change, keep_old_ms=keep_old_ms)


async def set_mode(node, mode):
    await node.services.security.set_mode(LOCAL, Mode(mode), force=True)


def denials(node):
    return [(each.principal, each.name) for each in node.services.security.own_denials()]


def basic(name="ann", password="right"):
    return "Basic " + b64encode(f"{name}:{password}".encode()).decode()


@asynccontextmanager
async def node_at(directory, settings=None, *, enforced=True):
    """A real node. If `enforced`, it has the user ann, without rights."""
    flags = {f"listeners.{name}": "127.0.0.1:0" for name in ("grpc", "admin", "kafka")}
    flags |= {"node.data_dir": str(directory), **(settings or {})}
    async with running_node(*load_node_config(flags=flags)) as node:
        if enforced:
            await set_user(node)
            await set_mode(node, "enforced")
        yield node


async def who(channel, **headers):
    """The caller's principal, or the message of its refusal."""
    metadata = [(name.replace("_", "-"), value) for name, value in headers.items()]
    method = "/logd.v1.Access/WhoAmI"
    try:
        answer = await call(channel, method, b"", access_pb2.WhoAmIResponse, metadata=metadata)
    except AuthenticationError as error:
        return error.message
    return answer.principal


async def sasl(client, mechanism="PLAIN", name="ann", password="right", version=1):
    """Log a raw Kafka client in. Returns the message of a refusal, else None."""
    assert not (await client.call("SaslHandshake", version, mechanism=mechanism))["error_code"]

    async def step(text):
        if version == 0:
            client.writer.write(len(text.encode()).to_bytes(4) + text.encode())
            size = int.from_bytes(await client.reader.readexactly(4))
            return None, (await client.reader.readexactly(size)).decode()
        response = await client.call("SaslAuthenticate", 2, auth_bytes=text.encode())
        assert response["error_code"] == (58 if response["error_message"] else 0)
        return response["error_message"], bytes(response["auth_bytes"]).decode()

    if mechanism == "PLAIN":
        return (await step(f"\0{name}\0{password}"))[0]
    scram = ScramClient([mechanism], name, password)
    refused, reply = await step(scram.get_client_first())
    if not refused:
        scram.set_server_first(reply)
        refused, reply = await step(scram.get_client_final())
    if not refused:
        scram.set_server_final(reply)
    return refused
