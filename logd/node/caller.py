"""Who is calling, and what for."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from logd.model.access import ANONYMOUS


@dataclass(frozen=True, slots=True)
class Caller:
    """The origin of a request. `peer` names one transport connection and may be logged."""

    peer: str
    principal: str = ANONYMOUS
    #: `User.user_id` of the user whose password was checked; empty for a certificate.
    user_id: bytes = b""


class Operation(StrEnum):
    """What a caller wants to do to a topic, a group or the cluster."""

    READ = "read"
    WRITE = "write"
    DESCRIBE = "describe"
    CREATE = "create"
    ALTER = "alter"
    DELETE = "delete"
