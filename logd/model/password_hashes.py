"""RabbitMQ's password hashes: a salt of 4 bytes, then the digest of salt and password."""

from __future__ import annotations

import hashlib
import hmac
from typing import Final

from logd_wire.errors import InvalidRequestError

SALT_BYTES: Final = 4
#: By the size of the digest.
ALGORITHMS: Final = {16: "md5", 32: "sha256", 64: "sha512"}


def algorithm_of(password_hash: bytes) -> str:
    """The name that `hashlib` has for it. Raises InvalidRequestError."""
    algorithm = ALGORITHMS.get(len(password_hash) - SALT_BYTES)
    if algorithm is None:
        raise InvalidRequestError(
            f"a password hash cannot have {len(password_hash)} bytes",
            hint="it has 36 with SHA-256, 68 with SHA-512 and 20 with MD5",
        )
    return algorithm


def hash_of(password: bytes, salt: bytes, algorithm: str = "sha256") -> bytes:
    return salt + hashlib.new(algorithm, salt + password).digest()


def fits_hash(password: bytes, password_hash: bytes) -> bool:
    """As in RabbitMQ, an empty password never fits."""
    derived = hash_of(password, password_hash[:SALT_BYTES], algorithm_of(password_hash))
    return bool(password) and hmac.compare_digest(derived, password_hash)
