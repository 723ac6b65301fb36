"""The admin client's call that carries a request to the schema registry."""

from __future__ import annotations

from logd_proto.v1 import admin_pb2
from logd_wire.errors import ConfigError, InvalidRequestError
from logd_wire.limits import MIB

from logd_client._engine.retrying_calls import RetryingCalls
from logd_client._transport.methods import ASK_REGISTRY


async def ask(calls: RetryingCalls, method: str, target: str, body: bytes) -> tuple[int, bytes]:
    """The status and the body of the registry's response."""
    try:
        request = admin_pb2.AskRegistryRequest(method=method, target=target, body=body)
    except (TypeError, ValueError) as error:
        raise ConfigError(
            f"the request cannot be sent: {error}",
            hint="pass the method and the percent-encoded target as text, and the body as bytes",
        ) from None
    if (size := request.ByteSize()) > MIB:
        raise InvalidRequestError(
            f"the request is too large: it has {size} bytes, more than {MIB}",
            hint="divide the schema into several that refer to each other",
        )
    if method == "GET":
        answer = await calls.read(ASK_REGISTRY, request)
    elif method == "DELETE":
        # A second delete of `latest` would take another version, so only a refusal is repeated.
        answer = await calls.retry(lambda _: calls.change_at_most_once(ASK_REGISTRY, request))
    else:
        answer = await calls.change_again(ASK_REGISTRY, request)
    return answer.status, answer.body
