"""Requests to a registry over one connection."""

from __future__ import annotations

import json
from contextlib import closing
from http.client import HTTPConnection
from typing import Any


def connect(url: str) -> closing[HTTPConnection]:
    return closing(HTTPConnection(url.removeprefix("http://"), timeout=120))


def ask(connection: HTTPConnection, path: str, expected: int, body: object = None) -> Any:
    """POST the body, or GET without one. Any other status than `expected` ends the benchmark."""
    data = None if body is None else json.dumps(body).encode()
    connection.request("POST" if data else "GET", path, data, {"Content-Type": "application/json"})
    response = connection.getresponse()
    answer = response.read()
    if response.status != expected:
        raise RuntimeError(f"{path}: {response.status} in place of {expected}: {answer[:300]!r}")
    return json.loads(answer)
