"""Consumer groups: every call goes to the group's coordinator, which is this node or not."""

from __future__ import annotations

from typing import Final

from logd_proto.v1 import group_pb2

from logd.node.caller import Caller
from logd.rpc import group_values as values
from logd.rpc.api import Serialized
from logd.rpc.edge import Edge
from logd.rpc.errors import to_proto
from logd.runtime.groups.lag import Lag
from logd.runtime.pacing import Pacer

#: The outcome of one offset that is stored, as a part of the response.
_STORED: Final = group_pb2.CommitOffsetsResponse(outcomes=[{}]).SerializeToString()


class GroupHandlers:
    """The calls of this family."""

    def __init__(self, edge: Edge) -> None:
        self._edge = edge
        self._groups = edge.services.groups
        self._name = edge.services.topics.name_of

    # --- members and consumers ---------------------------------------------------------------

    async def find_coordinator(
        self, request: group_pb2.FindCoordinatorRequest, caller: Caller
    ) -> group_pb2.FindCoordinatorResponse:
        """Say who coordinates; makes the groups' topic where there is none."""
        state = await self._groups.find(caller, request.group_id)
        return group_pb2.FindCoordinatorResponse(coordinator=self._edge.leader_hint(state))

    async def heartbeat(
        self, request: group_pb2.GroupHeartbeatRequest, caller: Caller
    ) -> group_pb2.GroupHeartbeatResponse:
        """What a member says, and what it is told."""
        owned = values.by_topic(request.owned.topics) if request.HasField("owned") else None
        reply = await self._edge.redirecting(
            self._groups.heartbeat(caller, values.heartbeat(request), owned, request.max_wait_ms)
        )
        return values.heartbeat_message(reply, self._name)

    async def commit_offsets(
        self, request: group_pb2.CommitOffsetsRequest, caller: Caller
    ) -> group_pb2.CommitOffsetsResponse | Serialized:
        """Store offsets, each answered on its own."""
        outcomes = await self._edge.redirecting(self._groups.commit(caller, values.commit(request)))
        if not any(outcomes):
            return Serialized(group_pb2.CommitOffsetsResponse, [_STORED * len(outcomes)])
        response = group_pb2.CommitOffsetsResponse()
        for refusal in outcomes:
            outcome = response.outcomes.add()
            if refusal is not None:
                outcome.error.CopyFrom(to_proto(refusal))
        return response

    async def fetch_offsets(
        self, request: group_pb2.FetchOffsetsRequest, caller: Caller
    ) -> group_pb2.FetchOffsetsResponse:
        """Read committed offsets."""
        wanted = values.by_topic(request.topics) if request.topics else None
        offsets = await self._edge.redirecting(
            self._groups.fetch_offsets(
                caller,
                request.group_id,
                wanted,
                request.member_id,
                request.member_epoch,
                require_stable=request.require_stable,
            )
        )
        response, offset_ms = group_pb2.FetchOffsetsResponse(), self._groups.calendar_offset_ms()
        async for each in Pacer(self._edge.clock).each(offsets):
            response.offsets.append(values.offset_message(each, self._name, offset_ms))
        return response

    # --- administration ----------------------------------------------------------------------

    async def list_groups(
        self, request: group_pb2.ListGroupsRequest, caller: Caller
    ) -> group_pb2.ListGroupsResponse:
        """The groups that this node coordinates, by id."""
        listed = await self._groups.listing(caller)
        lags = await self._groups.lags(caller, (g.group_id for g in listed)) if request.lag else {}
        response, pacer = group_pb2.ListGroupsResponse(), Pacer(self._edge.clock)
        async for each in pacer.each(listed):
            found = lags.get(each.group_id)
            response.groups.add(
                group_id=each.group_id,
                state=each.state,
                members=each.members,
                group_epoch=each.group_epoch,
                is_share=each.is_share,
                lag=None
                if found is None
                else await self._lag_response(found, pacer, is_brief=True),
                lag_refused=found is None and each.group_id in lags,
            )
        return response

    async def describe_group(
        self, request: group_pb2.DescribeGroupRequest, caller: Caller
    ) -> group_pb2.DescribeGroupResponse:
        """Members, assignments and state."""
        group, state = await self._edge.redirecting(self._groups.describe(caller, request.group_id))
        return group_pb2.DescribeGroupResponse(
            group_id=group.group_id,
            state=group.state,
            group_epoch=group.group_epoch,
            assignment_epoch=group.assignment_epoch,
            assignor=group.assignor,
            members=[
                values.member_message(member, self._name, is_share=group.is_share)
                async for member in Pacer(self._edge.clock).each(group.members)
            ],
            coordinator=self._edge.leader_hint(state),
            is_share=group.is_share,
            dead_letters_waiting=group.dead_letters_waiting,
        )

    async def group_lag(
        self, request: group_pb2.GroupLagRequest, caller: Caller
    ) -> group_pb2.GroupLagResponse:
        """How far a group is behind."""
        found = await self._edge.redirecting(self._groups.lag(caller, request.group_id))
        return await self._lag_response(found, Pacer(self._edge.clock))

    async def _lag_response(
        self, found: list[Lag], pacer: Pacer, *, is_brief: bool = False
    ) -> group_pb2.GroupLagResponse:
        # The sort is stable, and the partitions of a topic are in order already.
        found.sort(key=lambda lag: self._name(lag.position.partition.topic_id))
        response = group_pb2.GroupLagResponse()
        async for each in pacer.each(found):
            response.partitions.append(values.lag_message(each, self._name, is_brief=is_brief))
        return response

    async def delete_offsets(
        self, request: group_pb2.DeleteOffsetsRequest, caller: Caller
    ) -> group_pb2.DeleteOffsetsResponse:
        """Forget offsets of partitions that nobody reads."""
        topics = values.by_topic(request.topics)
        await self._edge.redirecting(self._groups.delete_offsets(caller, request.group_id, topics))
        return group_pb2.DeleteOffsetsResponse()

    async def delete_group(
        self, request: group_pb2.DeleteGroupRequest, caller: Caller
    ) -> group_pb2.DeleteGroupResponse:
        """Forget an empty group."""
        await self._edge.redirecting(self._groups.delete(caller, request.group_id))
        return group_pb2.DeleteGroupResponse()

    async def describe_config(
        self, request: group_pb2.DescribeGroupConfigRequest, caller: Caller
    ) -> group_pb2.DescribeGroupConfigResponse:
        """The settings of a group."""
        entries = self._groups.settings(caller, request.group_id)
        return group_pb2.DescribeGroupConfigResponse(config=[each._asdict() for each in entries])

    async def alter_config(
        self, request: group_pb2.AlterGroupConfigRequest, caller: Caller
    ) -> group_pb2.AlterGroupConfigResponse:
        """Change the settings of a group."""
        await self._groups.configure(
            caller,
            request.group_id,
            request.set_config,
            request.delete_config,
            request_id=request.request_id,
        )
        return group_pb2.AlterGroupConfigResponse()
