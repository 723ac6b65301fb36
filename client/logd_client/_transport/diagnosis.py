"""Why an address cannot be used, in words. A connection of its own finds that out."""

from __future__ import annotations

import asyncio
import builtins
import re
import socket
from typing import Final

from logd_wire.errors import LogdError, NetworkError, TimeoutError, TlsError
from logd_wire.platform.sockets import REFUSAL_SECONDS

from logd_client import _fork
from logd_client._transport import sockets
from logd_client._transport.security import Certificates, is_socket_file

_DIAGNOSIS_SECONDS: Final = 1.0 + REFUSAL_SECONDS
#: What a call says of a connection on which nothing ever came.
SILENT: Final = "timed out before receiving SETTINGS"
#: What it says when it reached nobody: whoever listens there was not asked.
_UNREACHED: Final = "resolving|DNS resolution|Connection refused|No route|unreachable"


async def try_to_connect(address: str, timeout_s: float) -> None:
    """Open a connection and close it again. Raises builtins.TimeoutError or OSError; where the host
    has several addresses, a refusal before any other error."""
    errors: list[OSError] = []
    async with asyncio.timeout(timeout_s):
        for endpoint in await sockets.resolve(address):
            try:
                sockets.close(await sockets.connect(endpoint), asyncio.get_running_loop())
            except OSError as error:
                errors.append(error)
            else:
                return
    raise max(errors, key=lambda error: isinstance(error, ConnectionRefusedError))


async def _tls_problem(address: str, tls: Certificates | None) -> str | None:
    if is_socket_file(address):
        return None
    with _fork.importing():
        # Only a connection that fails pays for importing `ssl`.
        from logd_client._transport.tls_diagnosis import tls_problem

    try:
        return await asyncio.to_thread(tls_problem, address, tls)
    except RuntimeError:
        # The process ends, and starts no threads.
        return None


async def diagnose(address: str, fallback: LogdError, tls: Certificates | None = None) -> LogdError:
    """Find out in words why `address` cannot be used; `fallback` if nothing better is found."""
    try:
        await try_to_connect(address, _DIAGNOSIS_SECONDS)
    except socket.gaierror as error:
        host, _ = sockets.host_and_port(address)
        return NetworkError(f"DNS: {host} is not known ({error.strerror})", broker=address)
    except ConnectionRefusedError:
        return NetworkError("connection refused: nothing listens there", broker=address)
    except builtins.TimeoutError:
        return NetworkError("timeout: no answer to the connection attempt", broker=address)
    except OSError as error:
        return NetworkError(f"{error.strerror or error}", broker=address)
    if isinstance(fallback, TimeoutError) or SILENT in fallback.message:
        return NetworkError(
            "something listens there but does not answer",
            hint="the node may be overloaded or frozen, or that is not a logd port",
            broker=address,
        )
    if "connection lost" in fallback.message and not re.search(_UNREACHED, fallback.message):
        if problem := await _tls_problem(address, tls):
            return TlsError(problem, broker=address)
        return NetworkError(
            "something listens there but gave no gRPC response",
            hint="that is not a logd port, or the node has no room for another connection",
            broker=address,
        )
    return fallback
