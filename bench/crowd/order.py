"""What a process beside the benchmark is asked to do.

It prints `ready` when it is at work, and its figures as JSON after the next line of its input.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Self

from bench.crowd.load import Place


@dataclass(frozen=True)
class Order:
    """The work of a neighbour, or of a process of consumers."""

    role: str
    places: Sequence[Place]
    #: The longest that it is needed.
    seconds: float
    #: Its connections, or the unanswered requests of a lone one.
    count: int
    sizes: Sequence[int]
    rate: float = 0
    port: str = "kafka"

    def to_json(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def from_json(cls, text: str) -> Self:
        found = json.loads(text)
        return cls(**found | {"places": [Place(*fields) for fields in found["places"]]})
