"""SASL. The listener has no mechanism, and tells a client that wants to log in."""

from __future__ import annotations

from typing import Final

from logd.kafka.codec import Fields
from logd.kafka.edge import Api, Call
from logd.kafka.errors import Code

_NO_LOGINS: Final = "this listener has no logins (turn SASL off in the client)"


async def sasl_handshake(call: Call, _: Fields) -> Fields:
    call.edge.warn("SASL", f"{call.caller.peer} asks for SASL, but {_NO_LOGINS}")
    return {"error_code": Code.UNSUPPORTED_SASL_MECHANISM}


async def sasl_authenticate(_call: Call, _: Fields) -> Fields:
    return {"error_code": Code.ILLEGAL_SASL_STATE, "error_message": _NO_LOGINS}


APIS: Final = {"SaslHandshake": Api(sasl_handshake), "SaslAuthenticate": Api(sasl_authenticate)}
