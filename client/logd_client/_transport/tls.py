"""The client's end of a TLS connection, and the context that it is made with."""

from __future__ import annotations

import codecs
import ssl
from functools import lru_cache
from typing import Final

from logd_wire import pem
from logd_wire.http2.frames import OWN_CLIENT_ALPN
from logd_wire.http2.tls import TlsSession

from logd_client._transport.security import Certificates

# Here, and not in the first handshake: a child that is forked during an import waits for it.
codecs.lookup("idna")


def context_of(mine: Certificates) -> ssl.SSLContext:
    """A context that verifies the node's certificate and name, and offers HTTP/2."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols(["h2", OWN_CLIENT_ALPN])
    context.options |= ssl.OP_NO_RENEGOTIATION
    # An intermediate authority may be trusted without its root, as in gRPC.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if mine.ca is None:
        context.load_default_certs()
    else:
        pem.trust(context, mine.ca)
    if mine.cert and mine.key:
        pem.present(context, mine.cert, mine.key)
    return context


#: Reading the system's authorities takes longer than a handshake.
_shared_context: Final = lru_cache(maxsize=4)(context_of)


class Tls(TlsSession):
    """The client's end."""

    def __init__(self, mine: Certificates, host: str) -> None:
        super().__init__(_shared_context(mine), host)
