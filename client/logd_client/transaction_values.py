"""Transactions as a producer tells of them."""

from __future__ import annotations

from typing import NamedTuple


class TransactionId(NamedTuple):
    """The identity of one transaction: no other in its cluster has the same."""

    producer_id: int
    epoch: int


class EndedTransaction(NamedTuple):
    """A transaction that is over, and whether it was committed or aborted."""

    id: TransactionId
    committed: bool
