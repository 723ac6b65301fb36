"""From a request of the REST API to its status and body."""

from __future__ import annotations

import json

from logd.model.schemas import SchemaType
from logd.node.caller import Caller
from logd.node.services import Services


class RegistryApi:
    """The REST API of one node."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def answer(
        self, caller: Caller, method: str, target: str, body: bytes
    ) -> tuple[int, bytes]:
        self._services.security.require_login(caller)
        if (method, target) == ("GET", "/schemas/types"):
            return 200, json.dumps(list(SchemaType)).encode()
        return 404, json.dumps({"error_code": 404, "message": "no such route"}).encode()
