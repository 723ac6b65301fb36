"""Who is calling, and the refusal of a caller."""

from __future__ import annotations

from dataclasses import dataclass

from logd_wire.errors import AuthError

from logd.model.access import ANONYMOUS, Resource


@dataclass(frozen=True, slots=True)
class Caller:
    """The origin of a request. `peer` names one transport connection and may be logged."""

    peer: str
    principal: str = ANONYMOUS
    #: `User.user_id` of the user whose password was checked; empty for a certificate.
    user_id: bytes = b""


class ForbiddenError(AuthError):
    """The caller lacks a right on a resource of this type."""

    resource = Resource.CLUSTER
