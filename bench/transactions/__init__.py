"""Transactions and the outbox: `python -m bench.transactions`."""
