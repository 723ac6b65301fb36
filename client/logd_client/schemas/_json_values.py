"""Python values as JSON holds them."""

from __future__ import annotations

import base64
import math
from datetime import date, time
from decimal import Decimal
from typing import Any
from uuid import UUID


def json_ready(value: Any) -> Any:
    """Times become ISO 8601, bytes base64, and decimals, UUIDs, NaN and infinities text."""
    if value is None or isinstance(value, str | int):
        return value
    if isinstance(value, float):
        return json_float(value)
    if isinstance(value, dict):
        return {key: json_ready(each) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [json_ready(each) for each in value]
    return _text(value)


def json_float(value: float) -> float | str:
    if math.isfinite(value):
        return value
    return "NaN" if math.isnan(value) else "Infinity" if value > 0 else "-Infinity"


def _text(value: object) -> str:
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, Decimal):
        # A schema can give a scale of billions, which "f" would spell out.
        return format(value, "f") if abs(value.adjusted()) < 100 else str(value)
    if isinstance(value, UUID):
        return str(value)
    raise TypeError(f"JSON cannot hold a {type(value).__name__}")
