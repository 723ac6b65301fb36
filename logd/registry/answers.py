"""The responses of the REST API."""

from __future__ import annotations

import json
from typing import NamedTuple


class RegistryResponse(NamedTuple):
    """A response. `error_code` is that of its body, or 0."""

    status: int
    body: bytes
    error_code: int = 0


def success(document: object) -> RegistryResponse:
    """Bytes are sent as they are, and all else as JSON."""
    return RegistryResponse(
        200, document if isinstance(document, bytes) else json.dumps(document).encode()
    )


def refusal(error_code: int, message: str) -> RegistryResponse:
    body = json.dumps({"error_code": error_code, "message": message}).encode()
    return RegistryResponse(int(str(error_code)[:3]), body, error_code)
