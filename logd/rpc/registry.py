"""The call that carries a request to the schema registry."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from logd_proto.v1 import admin_pb2

from logd.node.caller import Caller
from logd.rpc.edge import Edge

if TYPE_CHECKING:
    from logd.registry.api import RegistryApi


class RegistryHandlers:
    """The handler of `AskRegistry`. It imports the routes at its first call."""

    def __init__(self, edge: Edge) -> None:
        self._services = edge.services

    @cached_property
    def _api(self) -> RegistryApi:
        # Most nodes never get this call, and start faster without the routes.
        from logd.registry.api import RegistryApi

        return RegistryApi(self._services)

    async def ask(
        self, request: admin_pb2.AskRegistryRequest, caller: Caller
    ) -> admin_pb2.AskRegistryResponse:
        answer = await self._api.answer(caller, request.method, request.target, request.body)
        return admin_pb2.AskRegistryResponse(status=answer.status, body=answer.body)
