"""The section `transactions` of a node's configuration."""

from __future__ import annotations

from typing import Final

from logd_wire.deferred import dataclass

from logd.model.settings import Kind, Setting
from logd.model.units import INT32_MAX

TRANSACTION_SETTINGS: Final = (
    Setting(
        "transactions.enabled",
        Kind.BOOLEAN,
        "true",
        "Whether producers may take a transactional id.",
    ),
    Setting(
        "transactions.timeout_ms_max",
        Kind.DURATION,
        "15m",
        "Longest transaction timeout that a producer may ask for.",
        minimum=1,
        maximum=INT32_MAX,
    ),
    Setting(
        "transactions.id_retention_ms",
        Kind.DURATION,
        "7d",
        "A transactional id is forgotten after this time without use.",
        minimum=1_000,
    ),
    Setting(
        "transactions.ids_max",
        Kind.INTEGER,
        "100000",
        "Maximum transactional ids in each of the 16 partitions of `__transaction_state`.",
        minimum=1,
        maximum=INT32_MAX,
    ),
)


@dataclass(frozen=True, slots=True)
class TransactionsSection:
    """The transactional ids that this node coordinates."""

    enabled: bool
    timeout_ms_max: int
    id_retention_ms: int
    ids_max: int
