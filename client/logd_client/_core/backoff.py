"""How long to wait before trying again."""

from __future__ import annotations

from typing import Final

from logd_wire.backoff import backoff
from logd_wire.deferred import dataclass

from logd_client._core.ports import Rng


@dataclass(frozen=True, slots=True)
class Backoff:
    """Exponential backoff with full jitter. Times in milliseconds."""

    base_ms: float = 20.0
    ceiling_ms: float = 1_000.0

    def delay_ms(self, attempt: int, rng: Rng) -> float:
        """Wait before attempt number `attempt` (1: the first one after a failure).

        Uniform between 0 and min(ceiling, base * 2**attempt); never exactly 0, so that a retry
        never runs in the same instant as the failure.
        """
        bound = backoff(self.base_ms, attempt, self.ceiling_ms)
        return 1.0 + rng.random() * (bound - 1.0)


class Pace:
    """Spreads a question that is asked again and again because the answers do not help yet: at once
    after a calm of `CALM_MS`, then with pauses of a backoff in between."""

    CALM_MS: Final = 1_000.0

    def __init__(self, backoff: Backoff, rng: Rng) -> None:
        self._backoff = backoff
        self._rng = rng
        self._attempt = 0
        self._asked_ms = -self.CALM_MS

    def delay_ms(self, now_ms: float) -> float:
        """How long to wait before asking; whoever calls this asks then."""
        if now_ms - self._asked_ms >= self.CALM_MS:
            self._attempt = 0
        delay_ms = self._backoff.delay_ms(self._attempt, self._rng) if self._attempt else 0.0
        self._attempt += 1
        self._asked_ms = now_ms + delay_ms
        return delay_ms


#: Between two looks for a new leader: a thousand clients of a node that died do the same.
METADATA_BACKOFF: Final = Backoff(base_ms=5.0, ceiling_ms=100.0)


class RetryBudget:
    """Keeps retries a small share of the work: each success pays in `ratio`, each retry takes 1.

    A retry that finds the budget empty is not given up, it waits the backoff's ceiling.
    """

    __slots__ = ("_capacity", "_ratio", "_tokens")

    def __init__(self, capacity: float = 20.0, ratio: float = 0.1) -> None:
        self._capacity = capacity
        self._ratio = ratio
        self._tokens = capacity

    def success(self, count: int = 1) -> None:
        tokens = self._tokens + self._ratio * count
        self._tokens = tokens if tokens < self._capacity else self._capacity

    def take(self) -> bool:
        """Whether a retry may go at the usual pace."""
        if self._tokens < 1.0:
            return False
        self._tokens -= 1.0
        return True
