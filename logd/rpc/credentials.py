"""A node's certificates in the form that a gRPC server takes."""

from __future__ import annotations

from typing import Any

import grpc

from logd.tls.certificates import Files
from logd.tls.store import CertificateStore


def server_credentials(store: CertificateStore, listener: str) -> grpc.ServerCredentials:
    """Credentials for `listeners.LISTENER` that follow the store's renewals."""
    is_mutual = listener == "peer" or listener in store.settings.client_certificates
    served: Files | None = None

    def renewed() -> Any:
        """gRPC asks on a thread of its own before each handshake; None keeps the last answer."""
        nonlocal served
        files = store.current.files
        if files is served:
            return None
        served = files
        trusted = files.peer_ca if listener == "peer" else files.ca
        return grpc.ssl_server_certificate_configuration(
            [(files.key.encode(), files.cert.encode())], trusted.encode() if is_mutual else None
        )

    return grpc.dynamic_ssl_server_credentials(renewed(), renewed, is_mutual)
