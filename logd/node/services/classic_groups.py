"""Membership of classic groups. Their offsets and administration are in `groups`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from logd_wire.errors import ErrorCode, InvalidGroupError, LogdError

from logd.groups.classic.requests import Join, Joined, Sender, Sync, Synced
from logd.model.access import Operation, Resource
from logd.model.names import check_member_id
from logd.node import limits
from logd.node.access import Access
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import INT32_MAX, check_count, check_range, check_text


class ClassicGroupService:
    """Every operation raises NotCoordinatorError unless this node coordinates the group."""

    def __init__(self, broker: Broker, access: Access) -> None:
        self._broker = broker
        self._access = access

    async def join(self, caller: Caller, request: Join) -> Joined:
        """Waits for the other members. `client_host` is taken from the caller."""
        self._access.check_group(caller, Operation.READ, request.group_id)
        member = request.member
        if not request.protocol_type or not member.protocols:
            raise InvalidGroupError(
                "a member names no protocol type or no protocol",
                hint="set partition.assignment.strategy",
                code=ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
            )
        check_text("protocol_type", request.protocol_type)
        check_text("client_id", member.client_id)
        if member.instance_id:
            check_member_id("instance_id", member.instance_id)
        check_range("rebalance_timeout_ms", member.rebalance_timeout_ms, 0, INT32_MAX)
        check_count("protocols", len(member.protocols), limits.GROUP_PROTOCOLS_MAX)
        protocols = dict(member.protocols)
        for name in protocols:
            check_text("protocol", name)
        member = replace(member, client_host=caller.peer, protocols=tuple(protocols.items()))
        may_read = partial(self._access.may, caller, Operation.READ, Resource.TOPIC)
        return await self._broker.groups.join(replace(request, member=member, may_read=may_read))

    async def sync(self, caller: Caller, request: Sync) -> Synced:
        """Waits until the leader's assignment is committed."""
        self._access.check_group(caller, Operation.READ, request.sender.group_id)
        return await self._broker.groups.sync(request)

    async def heartbeat(self, caller: Caller, sender: Sender) -> None:
        """Raises RebalanceError if the member has to join again."""
        self._access.check_group(caller, Operation.READ, sender.group_id)
        await self._broker.groups.decide(
            sender.group_id,
            lambda groups, now_ms, _wall: groups.classic_handler.heartbeat(sender, now_ms),
        )

    async def leave(
        self, caller: Caller, group_id: str, members: Sequence[tuple[str, str]]
    ) -> list[LogdError | None]:
        """Remove members, each named by member id and instance id; None or a refusal for each."""
        self._access.check_group(caller, Operation.READ, group_id)
        check_count("members", len(members), limits.LEAVING_MEMBERS_MAX)
        return await self._broker.groups.decide(
            group_id,
            lambda groups, now_ms, _wall: groups.classic_handler.leave(group_id, members, now_ms),
        )
