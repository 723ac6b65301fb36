"""Asks nodes for their client connections, and merges the answers."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from functools import partial

from logd_proto.v1 import admin_pb2
from logd_wire.errors import AuthError, LogdError, NetworkError, TimeoutError

from logd_client._engine.cluster import ASK_TIMEOUT_MS, Cluster
from logd_client._transport import methods
from logd_client._transport.security import is_socket_file
from logd_client.connection_values import ClientListing, ClientTotal, ConnectionInfo, NodeLoad

_Answer = admin_pb2.ListClientsResponse | LogdError


async def list_clients(cluster: Cluster, node_id: int | None, limit: int) -> ClientListing:
    """Fenced nodes are asked too: their clients may be why they are fenced."""
    await cluster.refresh(())
    node_ids = sorted(cluster.metadata.nodes) if node_id is None else [node_id]
    local_id = await _node_of_socket_file(cluster)
    answers = await asyncio.gather(
        *(_ask(cluster, each, limit, is_local=each == local_id) for each in node_ids)
    )
    errors = [each for each in answers if isinstance(each, LogdError)]
    for error in errors:
        if isinstance(error, AuthError) and local_id is None:
            raise error
    if errors and len(errors) == len(answers):
        raise errors[0]
    nodes: list[NodeLoad] = []
    found: list[ConnectionInfo] = []
    totals: list[ClientTotal] = []
    for asked, answer in zip(node_ids, answers, strict=True):
        if isinstance(answer, LogdError):
            is_named = answer.message.startswith(f"node {asked} ")
            problem = answer.message if is_named else f"node {asked}: {answer.message}"
            nodes.append(NodeLoad(asked, problem=problem))
        else:
            nodes.append(NodeLoad(asked, answer.total, answer.busy_share))
            found += _connections(asked, answer)
            totals += (
                ClientTotal(asked, each.user, each.client_id, each.bytes_in, each.bytes_out)
                for each in answer.totals
            )
    found.sort(key=lambda each: each.loop_share, reverse=True)
    totals.sort(key=lambda each: each.bytes_in + each.bytes_out, reverse=True)
    return ClientListing(
        tuple(nodes), tuple(found[: limit or None]), tuple(totals[: limit or None])
    )


async def _node_of_socket_file(cluster: Cluster) -> int | None:
    """This node is asked through its file, which needs no login and has limits of its own."""
    first, *others = cluster.config.bootstrap_servers
    if others or not is_socket_file(first):
        return None
    request, timeout_ms = admin_pb2.DescribeClusterRequest(), cluster.config.request_timeout_ms
    answer = await cluster.ask(methods.DESCRIBE_CLUSTER, request, timeout_ms=timeout_ms)
    return int(answer.node_id)


async def _ask(cluster: Cluster, node_id: int, limit: int, *, is_local: bool) -> _Answer:
    request = admin_pb2.ListClientsRequest(limit=limit)
    timeout_ms = min(ASK_TIMEOUT_MS, cluster.config.request_timeout_ms)
    ask = cluster.ask if is_local else partial(cluster.ask_node, node_id)
    try:
        answer: _Answer = await ask(methods.LIST_CLIENTS, request, timeout_ms=timeout_ms)
    except (NetworkError, TimeoutError) as error:
        return NetworkError(
            f"node {node_id} does not answer: {error.message}",
            hint="`logd cluster nodes` shows its state",
            broker=error.broker,
        )
    except LogdError as error:
        return error
    return answer


def _connections(node_id: int, answer: admin_pb2.ListClientsResponse) -> Iterator[ConnectionInfo]:
    for each in answer.connections:
        yield ConnectionInfo(
            node_id=node_id,
            address=each.address,
            port=each.port,
            user=each.user,
            client_id=each.client_id,
            age_ms=each.age_ms,
            requests_per_second=each.requests_per_second,
            bytes_in_per_second=each.bytes_in_per_second,
            bytes_out_per_second=each.bytes_out_per_second,
            loop_share=each.loop_share,
            slowed=each.slowed,
        )
