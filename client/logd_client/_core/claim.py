"""The claim on a send, which its batch stores and `sends` reads."""

from __future__ import annotations

from enum import Enum


class Claim(Enum):
    """How a program has taken charge of a send's result. Its failure is not the handler's then."""

    AWAITED = "awaited"
    #: The handler has stopped waiting, and knows that the outcome is open. Nothing waits for it.
    ABANDONED = "abandoned"
