"""gRPC connections to other nodes, with this node's certificate where they speak TLS.

A channel asks for its certificates whenever it needs a new connection, so it follows renewals.
With `tls.peer_fallback` that question also starts a handshake that finds out what the peer speaks.
Until the answer is in, calls use the last one, and fail as they do while a node is down.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from functools import partial
from typing import Final

from logd_client._transport.grpc import GrpcChannel, GrpcTransport
from logd_client._transport.security import Certificates, Security

from logd.model.addresses import host_of
from logd.rpc.peers.codec import PEER_RESPONSES
from logd.rpc.peers.transport import PEER_CHANNEL_OPTIONS
from logd.tls.store import CertificateStore

_logger = logging.getLogger("logd.peer")

_PROBE_S: Final = 2.0


class PeerNetwork(GrpcTransport):
    """Implements `Network`."""

    def __init__(self, store: CertificateStore | None) -> None:
        super().__init__(responses=PEER_RESPONSES, options=PEER_CHANNEL_OPTIONS)
        self._store = store
        self._speaks_tls: dict[str, bool] = {}
        self._probes: dict[str, asyncio.Task[None]] = {}

    def connect(self, address: str) -> GrpcChannel:
        if self._store is None or not self._store.settings.peer_ca:
            return super().connect(address)
        security = Security(partial(self._certificates, self._store, address))
        return GrpcChannel(
            address, responses=PEER_RESPONSES, options=PEER_CHANNEL_OPTIONS, security=security
        )

    async def close(self) -> None:
        for probe in self._probes.values():
            probe.cancel()
        await asyncio.gather(*self._probes.values(), return_exceptions=True)

    def _certificates(self, store: CertificateStore, address: str) -> Certificates | None:
        if store.settings.peer_fallback:
            if address not in self._probes or self._probes[address].done():
                self._probes[address] = asyncio.create_task(self._probe(address))
            if not self._speaks_tls.setdefault(address, "peer" in store.settings.listeners):
                return None
        files = store.current.files
        return Certificates(files.peer_ca.encode(), files.cert.encode(), files.key.encode())

    async def _probe(self, address: str) -> None:
        found = await _speaks_tls(address)
        if found is not None and found != self._speaks_tls[address]:
            self._speaks_tls[address] = found
            _logger.info("the node at %s speaks %s", address, "TLS" if found else "plaintext")


async def _speaks_tls(address: str) -> bool | None:
    """None: no answer. Nothing is verified, so a bad certificate never leads to plaintext."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    try:
        async with asyncio.timeout(_PROBE_S):
            transport, _ = await asyncio.get_running_loop().create_connection(
                asyncio.Protocol, host_of(address), int(address.rpartition(":")[2]), ssl=context
            )
    except (ssl.SSLError, ConnectionResetError):
        return False
    except OSError:
        return None
    transport.abort()
    return True
