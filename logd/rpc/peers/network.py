"""Connections to other nodes, with this node's certificate where they speak TLS.

A channel asks for its certificates whenever it needs a new connection, so it follows renewals.
That question also starts a probe: a handshake that logs why it fails. With
`tls.peer_fallback` the probe decides between TLS and plaintext. Until its answer is in, calls use
the last one, and fail as they do while a node is down.
"""

from __future__ import annotations

import asyncio
import logging
import ssl
from contextlib import suppress
from functools import partial
from typing import Final

from logd_client._transport.channel import Http2Channel, Http2Transport
from logd_client._transport.connection import KeepaliveTimeouts
from logd_client._transport.diagnosis import try_to_connect
from logd_client._transport.security import PLAINTEXT, Certificates, Security

from logd.model.addresses import host_of
from logd.rpc.peers.calls import PEER_RESPONSES
from logd.tls.store import CertificateStore

_logger = logging.getLogger("logd.peer")

#: A network that comes back during an attempt to connect is found by the next one.
_KEEPALIVE: Final = KeepaliveTimeouts(connect_s=2.0)
_PROBE_S: Final = 2.0
#: Between probes that only serve the log.
_PAUSE_S: Final = 2.0


class PeerNetwork:
    """Implements `Network`."""

    def __init__(self, store: CertificateStore | None = None) -> None:
        self._store = store
        self._speaks_tls: dict[str, bool] = {}
        self._problems: dict[str, str] = {}
        self._probes: dict[str, asyncio.Task[None]] = {}

    def connect(self, address: str, client_id: str = "") -> Http2Channel:
        security = PLAINTEXT
        if self._store is not None and self._store.settings.peer_ca:
            security = Security(partial(self._certificates, self._store, address))
        transport = Http2Transport(
            responses=PEER_RESPONSES, security=security, keepalive=_KEEPALIVE
        )
        return transport.connect(address, client_id)

    async def is_refused(self, address: str, *, timeout_ms: float) -> bool:
        try:
            await try_to_connect(address, timeout_ms / 1000)
        except OSError as error:
            return isinstance(error, ConnectionRefusedError)
        return False

    async def close(self) -> None:
        for probe in self._probes.values():
            probe.cancel()
        await asyncio.gather(*self._probes.values(), return_exceptions=True)

    def _certificates(self, store: CertificateStore, address: str) -> Certificates | None:
        if address not in self._probes or self._probes[address].done():
            self._probes[address] = asyncio.create_task(self._probe(store, address))
        if not self._speaks_tls.setdefault(address, "peer" in store.settings.listeners):
            return None
        files = store.current.files
        return Certificates(files.peer_ca.encode(), files.cert.encode(), files.key.encode())

    async def _probe(self, store: CertificateStore, address: str) -> None:
        falls_back = store.settings.peer_fallback
        with suppress(OSError):
            speaks_tls, problem = await _handshake(address, store.current.peer_context)
            if falls_back and speaks_tls != self._speaks_tls[address]:
                self._speaks_tls[address] = speaks_tls
                _logger.info(
                    "connecting to %s %s TLS", address, "with" if speaks_tls else "without"
                )
            is_news = problem not in ("", self._problems.get(address))
            self._problems[address] = problem
            if is_news and self._speaks_tls[address]:
                _logger.warning("the node at %s %s", address, problem)
        if not falls_back:
            await asyncio.sleep(_PAUSE_S)


async def _handshake(address: str, context: ssl.SSLContext) -> tuple[bool, str]:
    """Whether `address` speaks TLS, and what is wrong. Raises OSError if it does not answer."""
    try:
        async with asyncio.timeout(_PROBE_S):
            transport, _ = await asyncio.get_running_loop().create_connection(
                asyncio.Protocol, host_of(address), int(address.rpartition(":")[2]), ssl=context
            )
    except ssl.SSLCertVerificationError as error:
        return True, f"has a certificate that this node refuses: {error.verify_message}"
    except ssl.SSLError:
        return False, "does not speak TLS: give it certificates, or set tls.peer_fallback here"
    transport.abort()
    return True, ""
