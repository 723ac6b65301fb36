"""SCRAM verifiers (RFC 5802): what a cluster stores in place of a password.

As in Kafka, the password is hashed as its UTF-8 bytes, without SASLprep.
"""

from __future__ import annotations

import hashlib
import hmac
import os
from typing import Final, NamedTuple

#: Mechanism -> the name of its hash in `hashlib`.
MECHANISMS: Final = {"SCRAM-SHA-256": "sha256", "SCRAM-SHA-512": "sha512"}
#: The most that a Kafka broker accepts.
ITERATIONS: Final = 16_384
SALT_BYTES: Final = 16


class Verifier(NamedTuple):
    """Enough to check a password, and to guess it offline: the repr leaves the keys out."""

    mechanism: str
    salt: bytes
    iterations: int
    stored_key: bytes
    server_key: bytes

    def __repr__(self) -> str:
        return f"Verifier({self.mechanism}, {self.iterations} iterations)"


def verifier(
    password: str | bytes, mechanism: str, salt: bytes, iterations: int = ITERATIONS
) -> Verifier:
    """Derive the verifier of `password`. It takes milliseconds, and releases the GIL."""
    secret = password.encode() if isinstance(password, str) else password
    salted = hashlib.pbkdf2_hmac(MECHANISMS[mechanism], secret, salt, iterations)
    return verifier_of_salted(salted, mechanism, salt, iterations)


def verifier_of_salted(salted: bytes, mechanism: str, salt: bytes, iterations: int) -> Verifier:
    """Derive the verifier from SaltedPassword, which Kafka's admin clients send."""
    digest = MECHANISMS[mechanism]
    stored_key = hashlib.new(digest, hmac.digest(salted, b"Client Key", digest)).digest()
    server_key = hmac.digest(salted, b"Server Key", digest)
    return Verifier(mechanism, salt, iterations, stored_key, server_key)


def new_verifiers(password: str | bytes) -> list[Verifier]:
    """One verifier for each mechanism, each with a random salt."""
    return [verifier(password, mechanism, os.urandom(SALT_BYTES)) for mechanism in MECHANISMS]
