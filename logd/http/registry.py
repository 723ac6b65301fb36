"""The port of the schema registry: it keeps web pages out, logs in, and calls the REST API."""

from __future__ import annotations

import re
from typing import Final

from logd_wire.errors import ErrorCode

from logd.http.connection import HttpLimits
from logd.http.guard import FOREIGN_HOST, challenges, may_be_rebound
from logd.http.messages import Request, Response
from logd.model.addresses import is_loopback
from logd.model.node_config import NodeConfig
from logd.node.incidents import presentable
from logd.node.logins.origin import LoginPolicy
from logd.node.services.services import Services
from logd.observe import RequestMeters
from logd.registry.answers import RegistryResponse, refusal
from logd.registry.api import RegistryApi
from logd.registry.requests import BODY_BYTES_MAX
from logd.runtime.ports import Clock

_CONTENT_TYPE: Final = "application/vnd.schemaregistry.v1+json"
_CONNECTIONS_MAX: Final = 1_024
#: A form of a web page can send none of these.
_BODY_TYPES: Final = r"(?i)(application/((.*\+)?json|octet-stream))?\s*(;.*)?"
#: The `error_code` of the cluster's errors; any other is 50001.
_CODES: Final = {
    ErrorCode.INVALID_REQUEST: 422,
    ErrorCode.UNAUTHENTICATED: 401,
    ErrorCode.AUTHORIZATION_FAILED: 40301,
    ErrorCode.UNSUPPORTED_VERSION: 42205,
    ErrorCode.OVERLOADED: 429,
    ErrorCode.REQUEST_TIMED_OUT: 50002,
    ErrorCode.OUTCOME_UNKNOWN: 50003,
    ErrorCode.NOT_CONTROLLER: 50004,
    ErrorCode.SHUTTING_DOWN: 50004,
}


def limits_within(sockets_max: int) -> HttpLimits:
    return HttpLimits(min(sockets_max, _CONNECTIONS_MAX), body_bytes_max=BODY_BYTES_MAX)


class RegistryEndpoints:
    """The handler of the registry's port."""

    def __init__(
        self,
        services: Services,
        clock: Clock,
        meters: RequestMeters,
        config: NodeConfig,
    ) -> None:
        self._api = RegistryApi(services)
        self._logins = services.logins
        self._clock = clock
        self._meters = meters
        self._policy = LoginPolicy.of(config, "schema_registry")
        self._on_loopback = is_loopback(config.listeners.schema_registry)

    async def __call__(self, request: Request) -> Response:
        begun_ns = self._clock.monotonic_ns()
        try:
            answer = await self._answer(request)
        except Exception as raised:
            error = presentable(raised, "the schema registry")
            answer = refusal(_CODES.get(error.code, 50001), error.text)
        meter = self._meters.of(f"registry.{self._api.name_of(request.method, request.path)}")
        duration_ns = self._clock.monotonic_ns() - begun_ns
        if answer.error_code:
            meter.failed(str(answer.error_code), duration_ns)
        else:
            meter.succeeded(duration_ns)
        headers = challenges(request, self._logins) if answer.status == 401 else ()
        return Response(answer.status, _CONTENT_TYPE, answer.body, headers)

    async def _answer(self, request: Request) -> RegistryResponse:
        if request.from_web_page:
            return refusal(403, "web pages may not call the registry; send no Origin header")
        origin = self._policy.applied_to(request.origin)
        caller = (await self._logins.with_header(origin, request.authorization)).caller
        if self._on_loopback and may_be_rebound(request, origin, caller):
            return refusal(403, FOREIGN_HOST)
        if request.body is None:
            return refusal(
                413, f"the request is too large: its body exceeds {BODY_BYTES_MAX} bytes"
            )
        if request.body and not re.fullmatch(_BODY_TYPES, request.content_type):
            return refusal(415, f"send the header Content-Type: {_CONTENT_TYPE}")
        target = f"{request.path}?{request.query}"
        return await self._api.answer(caller, request.method, target, request.body)
