"""Which calls a node with a hung disk refuses and ends. See `logd.runtime.cluster.stall`."""

from __future__ import annotations

from collections.abc import Awaitable
from dataclasses import replace
from typing import Any, Final, TypeVar

from logd_wire.errors import ErrorCode

from logd.node.services.cluster import ClusterService
from logd.rpc.api import Methods, StreamMethod, UnaryMethod

M = TypeVar("M", UnaryMethod, StreamMethod)

#: With these, a client finds the other nodes, and an operator the cause.
_ALWAYS_ANSWERED: Final = frozenset(
    {"Hello", "GetMetadata", "DescribeCluster", "DescribeQuorum", "DescribeConfig", "ListClients"}
)


def unless_stalled(methods: Methods, cluster: ClusterService) -> Methods:
    """Return the same methods, guarded by the node's stall."""

    def guarded(name: str, method: M, code: ErrorCode) -> M:
        def handler(*arguments: Any) -> Awaitable[Any]:
            stall = cluster.stall
            stall.check()
            return stall.interrupting(method.handler(*arguments), code)

        is_exempt = name.rpartition("/")[2] in _ALWAYS_ANSWERED
        return method if is_exempt else replace(method, handler=handler)

    # An interrupted call may still take effect, which SHUTTING_DOWN would deny. The end of a
    # stream says nothing about its unanswered requests.
    in_doubt, ended = ErrorCode.REQUEST_TIMED_OUT, ErrorCode.SHUTTING_DOWN
    return Methods(
        {name: guarded(name, each, in_doubt) for name, each in methods.unary.items()},
        {name: guarded(name, each, ended) for name, each in methods.streams.items()},
    )
