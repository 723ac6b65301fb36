"""Who is calling, and the refusal of a caller."""

from __future__ import annotations

from dataclasses import dataclass

from logd_wire.errors import AuthError

from logd.model.access import ANONYMOUS, Resource
from logd.model.vhosts import DEFAULT_VHOST, full_name


@dataclass(frozen=True, slots=True)
class Caller:
    """The origin of a request. `peer` names one transport connection and may be logged."""

    peer: str
    principal: str = ANONYMOUS
    #: `User.user_id` of the user whose password was checked; empty for a certificate.
    user_id: bytes = b""
    #: The virtual host of an AMQP connection.
    vhost: str = DEFAULT_VHOST
    #: Whether it has an AMQP connection: permissions in virtual hosts count only there.
    amqp: bool = False

    def full_name(self, name: str) -> str:
        """Of the queue or exchange that this caller means by `name`."""
        return full_name(self.vhost, name)


class ForbiddenError(AuthError):
    """The caller lacks a right on a resource of this type."""

    resource = Resource.CLUSTER
