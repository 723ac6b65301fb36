"""The responses of the REST API."""

from __future__ import annotations

import json
from typing import NamedTuple


class Answer(NamedTuple):
    """A response. `error_code` is that of its body, or 0."""

    status: int
    body: bytes
    error_code: int = 0


def success(document: object) -> Answer:
    """Bytes are sent as they are, and all else as JSON."""
    return Answer(200, document if isinstance(document, bytes) else json.dumps(document).encode())


def refusal(error_code: int, message: str) -> Answer:
    body = json.dumps({"error_code": error_code, "message": message}).encode()
    return Answer(int(str(error_code)[:3]), body, error_code)
