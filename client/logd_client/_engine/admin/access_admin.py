"""The admin client's calls on users, access rules and the security mode."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from logd_proto.v1 import access_pb2
from logd_wire.errors import ConfigError, LogdError

from logd_client._core.refusals import forbidden
from logd_client._engine.retrying_calls import RetryingCalls
from logd_client._transport import methods
from logd_client.access_values import (
    AccessDecision,
    Acl,
    Denial,
    DenialReport,
    Identity,
    ListenerInfo,
    SecurityInfo,
    UserInfo,
    VhostPermission,
    VirtualHost,
)

if TYPE_CHECKING:
    from logd_wire.scram import Verifier

T = TypeVar("T")


class AccessAdmin:
    """The admin client's calls on users and rights.

    It runs on the loop; raises what the node answers.
    """

    def __init__(self, calls: RetryingCalls) -> None:
        self._calls = calls

    async def _change(self, method: str, request: Any) -> Any:
        request.request_id = self._calls.new_id()
        return await self._calls.change_once(method, request)

    async def whoami(self) -> Identity:
        me = await self._calls.read(methods.WHO_AM_I, access_pb2.WhoAmIRequest())
        return _value(Identity, me, groups=tuple(me.groups), expires_ms=me.expires_ms or None)

    async def users(self, name: str = "") -> list[UserInfo]:
        answer = await self._calls.read(methods.LIST_USERS, access_pb2.ListUsersRequest(name=name))
        return list(map(_user, answer.users))

    async def user(self, name: str) -> UserInfo:
        if not name:
            raise ConfigError("the name of the user is empty")
        return (await self.users(name))[0]

    async def set_user(self, name: str, verifiers: Sequence[Verifier], **fields: Any) -> None:
        credentials = [access_pb2.ScramCredential(**each._asdict()) for each in verifiers]
        request = access_pb2.SetUserRequest(name=name, credentials=credentials, **fields)
        await self._change(methods.SET_USER, request)

    async def password_hashes(self) -> dict[str, bytes]:
        request = access_pb2.ListUsersRequest(password_hashes=True)
        answer = await self._calls.read(methods.LIST_USERS, request)
        return {each.name: each.password_hash for each in answer.users if each.password_hash}

    async def define_user(
        self,
        name: str,
        password_hash: bytes | None,
        tags: Sequence[str] | None,
        permissions: Sequence[VhostPermission],
        revoked: Sequence[VhostPermission],
    ) -> None:
        if isinstance(tags, str):
            raise ConfigError("tags is a string", hint=f"give a list, such as [{tags!r}]")
        request = access_pb2.DefineUserRequest(
            name=name,
            sets_password=password_hash is not None,
            password_hash=password_hash,
            sets_tags=tags is not None,
            tags=tags,
            permissions=map(dataclasses.asdict, permissions),
            revoked=map(dataclasses.asdict, revoked),
        )
        await self._change(methods.DEFINE_USER, request)

    async def vhosts(self) -> list[VirtualHost]:
        answer = await self._calls.read(methods.LIST_VHOSTS, access_pb2.ListVhostsRequest())
        return [_value(VirtualHost, each, tags=tuple(each.tags)) for each in answer.vhosts]

    async def set_vhost(self, vhost: VirtualHost, *, removed: bool = False) -> None:
        request = access_pb2.SetVhostRequest(vhost=dataclasses.asdict(vhost), removed=removed)
        await self._change(methods.SET_VHOST, request)

    async def remove_user(self, name: str, *, force: bool) -> None:
        await self._change(
            methods.REMOVE_USER, access_pb2.RemoveUserRequest(name=name, force=force)
        )

    async def acls(self) -> list[Acl]:
        answer = await self._calls.read(methods.LIST_ACLS, access_pb2.ListAclsRequest())
        return [_value(Acl, rule) for rule in answer.rules]

    async def change_acls(self, added: Iterable[Acl], removed: Iterable[Acl]) -> None:
        request = access_pb2.ChangeAclsRequest(added=_rules(added), removed=_rules(removed))
        await self._change(methods.CHANGE_ACLS, request)

    async def check(
        self, principal: str, operation: str, resource: str, name: str, groups: Iterable[str] = ()
    ) -> AccessDecision:
        if isinstance(groups, str):
            raise ConfigError("groups is one text", hint=f"pass a list: [{groups!r}]")
        request = access_pb2.CheckAccessRequest(
            principal=principal, operation=operation, resource=resource, name=name, groups=groups
        )
        answer = await self._calls.read(methods.CHECK_ACCESS, request)
        rule = _value(Acl, answer.rule) if answer.HasField("rule") else None
        return _value(AccessDecision, answer, rule=rule)

    async def require_write(self, topic: str) -> None:
        """Raise AuthError if the cluster says that it refuses this client's records."""
        try:
            me = await self.whoami()
            if me.mode != "enforced" or await self.check(me.principal, "WRITE", "TOPIC", topic):
                return
        except LogdError:
            # A node that is away proves nothing.
            return
        raise forbidden(me.principal.removeprefix("User:"), "WRITE", topic)

    async def set_mode(self, mode: str, *, force: bool) -> None:
        await self._change(methods.SET_MODE, access_pb2.SetModeRequest(mode=mode, force=force))

    async def describe(self) -> SecurityInfo:
        request = access_pb2.DescribeSecurityRequest()
        answer = await self._calls.read(methods.DESCRIBE_SECURITY, request)
        listeners = tuple(_value(ListenerInfo, each) for each in answer.listeners)
        return _value(
            SecurityInfo, answer, super_users=tuple(answer.super_users), listeners=listeners
        )

    async def denials(self) -> DenialReport:
        answer = await self._calls.read(methods.LIST_DENIALS, access_pb2.ListDenialsRequest())
        found = [
            _value(Denial, each, node_id=node.node_id, groups=tuple(each.groups))
            for node in answer.nodes
            for each in node.denials
        ]
        found.sort(key=lambda each: -each.last_ms)
        silent = {node.node_id: node.error for node in answer.nodes if node.error}
        return DenialReport(answer.mode, tuple(found), silent)


def _value(kind: type[T], message: object, **given: object) -> T:
    """A value whose other fields are those of the same name in `message`."""
    rest = {name: getattr(message, name) for name in kind.__annotations__ if name not in given}
    return kind(**rest, **given)


def _user(user: access_pb2.UserDescription) -> UserInfo:
    permissions = tuple(_value(VhostPermission, each) for each in user.permissions)
    mechanisms, tags = tuple(user.mechanisms), tuple(user.tags)
    return _value(UserInfo, user, mechanisms=mechanisms, tags=tags, permissions=permissions)


def _rules(acls: Iterable[Acl]) -> list[access_pb2.AclRule]:
    return [access_pb2.AclRule(**dataclasses.asdict(acl)) for acl in acls]
