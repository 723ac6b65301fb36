"""Asks which nodes answer, and warns when too few voters are left to decide anything."""

from __future__ import annotations

from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from logd_wire.errors import AuthError, LogdError

from logd.cli.connection.connect import security_options
from logd.cli.options import Invocation
from logd.reports.health import node_problems
from logd.reports.no_quorum import no_quorum
from logd.reports.nodes import Problems

if TYPE_CHECKING:
    from logd_client.values import ClusterInfo, NodeInfo

#: How long one node may take to say that it is there. It waits 2 s for a disk that hangs.
_ASK_MS = 3_000
_ASKED_AT_ONCE = 8


def which_answer(nodes: Iterable[NodeInfo], **security: Any) -> dict[int, Problems]:
    """Those that answer at their address, with the problems that they report. All are asked at
    once."""
    asked = [node for node in nodes if node.address]
    with ThreadPoolExecutor(_ASKED_AT_ONCE) as pool:
        found = list(pool.map(lambda node: _problems_of(node, security), asked))
    return {node.id: said for node, said in zip(asked, found, strict=True) if said is not None}


def _problems_of(node: NodeInfo, security: dict[str, Any]) -> Problems | None:
    from logd_client import Admin

    try:
        with Admin(node.address, request_timeout_ms=_ASK_MS, **security) as admin:
            return node_problems(admin.describe_quorum())
    except AuthError as error:
        return (("login_refused", error.message),)
    except LogdError:
        return None


def tell_no_quorum(invocation: Invocation, cluster: ClusterInfo) -> None:
    """Say on stderr that what is shown may be old, when nobody can decide anything."""
    if not invocation.quiet and (words := why_no_quorum(invocation, cluster)):
        invocation.say(f"logd: {words}")


def why_no_quorum(invocation: Invocation, cluster: ClusterInfo) -> str:
    """As `no_quorum`, after asking the nodes."""
    if cluster.controller_id is not None:
        return ""
    others = [node for node in cluster.nodes if node.id != cluster.node_id]
    return no_quorum(cluster, which_answer(others, **security_options(invocation)))
