"""A simulated payment provider and email provider. They share no transaction with the shop.

Like real ones, they answer a repeated idempotency key with the first result and do nothing more.
"""

from __future__ import annotations

from pathlib import Path

from logd_client.sql import Database

LIMIT_CENTS = 10_000
db = Database("sqlite:///providers.db")


def charge(user_id: str, amount: int, *, key: str) -> bool:
    """Whether the card was charged. After an exception it may have been."""
    return _request("charge", key, user_id, amount)


def send_email(user_id: str, *, key: str) -> None:
    _request("email", key, user_id, 0)


def _request(kind: str, key: str, user_id: str, amount: int) -> bool:
    if Path("provider-down").exists():
        raise ConnectionError(f"the {kind} provider is down")
    with db.transaction() as tx:
        tx.execute(
            "CREATE TABLE IF NOT EXISTS requests (kind, key, user_id, amount, accepted, "
            "PRIMARY KEY (kind, key))"
        )
        row = (kind, key, user_id, amount, amount <= LIMIT_CENTS)
        tx.execute("INSERT OR IGNORE INTO requests VALUES (%s, %s, %s, %s, %s)", row)
        tx.execute("SELECT accepted FROM requests WHERE kind = %s AND key = %s", (kind, key))
        return bool(tx.fetchone()[0])
