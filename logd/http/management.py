"""RabbitMQ's management API on the admin port: it logs in, and translates errors."""

from __future__ import annotations

from dataclasses import replace
from typing import Final
from urllib.parse import parse_qsl

from logd_wire.errors import ErrorCode

from logd.http.guard import FOREIGN_HOST, challenges, may_be_rebound
from logd.http.messages import JSON, Request, Response, json_response
from logd.http.watch import NodeWatch
from logd.management.api import answer
from logd.management.calls import Call, RefusalError
from logd.model.addresses import is_loopback
from logd.node.incidents import presentable
from logd.node.logins.origin import LoginPolicy

_STATUSES: Final = {
    ErrorCode.INVALID_REQUEST: 400,
    ErrorCode.UNAUTHENTICATED: 401,
    ErrorCode.AUTHORIZATION_FAILED: 403,
    ErrorCode.UNKNOWN_TOPIC: 404,
    ErrorCode.OVERLOADED: 429,
    ErrorCode.OUTCOME_UNKNOWN: 503,
}
#: Some tools send their password only for RabbitMQ's realm.
_REALM: Final = "RabbitMQ Management"
_HEADERS: Final = {405: (("Allow", "GET, HEAD"),)}


async def respond(watch: NodeWatch, request: Request) -> Response:
    """Answer a request whose path begins with `/api`."""
    try:
        path = request.path.lstrip("/").removeprefix("api").lstrip("/")
        body = await answer(await _call(watch, request), request.method, path)
        return Response(204, JSON, b"") if body is None else Response(200, JSON, body)
    except RefusalError as refusal:
        return _response(watch, request, refusal)
    except Exception as raised:
        error = presentable(raised, "the management API")
        status = _STATUSES.get(error.code, 503 if error.retriable else 500)
        return _response(watch, request, RefusalError(status, error.text))


async def _call(watch: NodeWatch, request: Request) -> Call:
    if (services := watch.services) is None:
        raise RefusalError(503, "the node is starting; try again, or ask another node")
    origin = LoginPolicy.of(watch.config, "admin").applied_to(request.origin)
    caller = (await services.logins.with_header(origin, request.authorization)).caller
    if is_loopback(watch.config.listeners.admin) and may_be_rebound(request, origin, caller):
        raise RefusalError(403, FOREIGN_HOST)
    return Call(
        services,
        watch.clock,
        watch.reasons,
        caller,
        dict(parse_qsl(request.query)),
        is_exposed=origin.closed,
        from_web_page=request.from_web_page,
        reason=request.reason,
    )


def _response(watch: NodeWatch, request: Request, refusal: RefusalError) -> Response:
    response = json_response(refusal.status, refusal.document)
    if refusal.status == 401 and watch.services is not None:
        return replace(response, headers=challenges(request, watch.services.logins, _REALM))
    return replace(response, headers=_HEADERS.get(refusal.status, ()))
