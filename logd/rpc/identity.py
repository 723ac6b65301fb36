"""Logs the caller of a gRPC call in, from its header and its connection's certificate."""

from __future__ import annotations

from typing import Any, Final

from logd.node.caller import Caller
from logd.node.logins.origin import CertificateNames, Origin
from logd.node.logins.service import Login, LoginService

Context = Any  # grpc.aio.ServicerContext[bytes, bytes]; its stubs know no raw messages.

#: What a call without metadata from an address yields; the text may be logged.
_PEER_CHARACTERS_MAX: Final = 128
_NAMES: Final = ("x509_common_name", "x509_subject_alternative_name", "x509_subject")


def peer_of(context: Context) -> str:
    """The connection's other end, such as `ipv4:127.0.0.1:40312`."""
    return str(context.peer())[:_PEER_CHARACTERS_MAX]


class Identity:
    """How a listener knows its callers. This one has no logins."""

    def reads_probe(self, context: Context) -> bool:
        """Whether a health check's message is received. Raises LogdError to refuse the call."""
        return True

    async def log_in(self, context: Context) -> Login:
        """Called before the call's first message is received. Raises LogdError."""
        return Login(Caller(peer_of(context)), lambda: True)


class LocalIdentity(Identity):
    """For the socket file."""

    def __init__(self, logins: LoginService) -> None:
        self._logins = logins

    async def log_in(self, context: Context) -> Login:
        return self._logins.local(peer_of(context))


class ClientIdentity(Identity):
    """For a client port. Each call logs in, because a proxy puts many users on one connection."""

    def __init__(self, logins: LoginService, *, tls: bool) -> None:
        self._logins = logins
        self._tls = tls

    def reads_probe(self, context: Context) -> bool:
        return not self._logins.is_required(Origin(peer_of(context)))

    async def log_in(self, context: Context) -> Login:
        for key, value in context.invocation_metadata():
            if key == "authorization":
                return await self._logins.with_header(Origin(peer_of(context), self._tls), value)
        certificate = _certificate(context) if self._tls else None
        return self._logins.without_password(Origin(peer_of(context), self._tls, certificate))


def _certificate(context: Context) -> CertificateNames | None:
    shown = context.auth_context()
    if "x509_pem_cert" not in shown:
        return None
    names = (shown.get(name, [b""])[0] for name in _NAMES)
    return CertificateNames(*(name.decode(errors="surrogateescape") for name in names))
