"""`/cluster/clients`: the connections that use most of the nodes' loops."""

from __future__ import annotations

from typing import Final

from logd_wire.errors import LogdError
from logd_wire.words import counted

from logd.console.problems import problem_of
from logd.console.web import PageRequest, Problem, Response
from logd.reports.clients import connection_count, is_saturated

_ROWS: Final = 100


async def clients(request: PageRequest) -> Response:
    """The page, for all nodes or for that of `?node=`."""
    node_id = request.integer("node", high=2**31 - 1)
    try:
        found = await request.admin.list_clients(node_id, limit=_ROWS)
    except LogdError as error:
        if node_id is None or problem_of(error).status != 503:
            raise
        raise Problem(503, error.message, title=f"Node {node_id} does not answer") from None
    return request.page(
        "overview/clients.html",
        found=found,
        node_id=node_id,
        total=connection_count(found),
        counted=counted,
        is_saturated=is_saturated,
    )
