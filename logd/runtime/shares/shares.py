"""The share sessions of this node, and the windows of the partitions that it leads."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from functools import partial
from typing import Final, NamedTuple

from logd_wire.errors import OverloadedError

from logd.groups.share.refusals import SessionEpochError, SessionLimitError, SessionNotFoundError
from logd.model.ids import TopicPartitionId
from logd.model.units import INT32_MAX
from logd.runtime.peers import KeepWindows, PeerAnswer, ShareCall
from logd.runtime.replicas.partition import Partition
from logd.runtime.shares.context import ShareContext
from logd.runtime.shares.dead_letters import DeadLetters
from logd.runtime.shares.driver import WindowDriver
from logd.runtime.shares.keeper import WindowKeeper
from logd.runtime.shares.session import ShareSession

#: The epochs of a request that opens a session, and of one that closes it.
OPENING: Final = 0
CLOSING: Final = -1
#: Open windows on one node.
WINDOWS_MAX: Final = 50_000


class SessionKey(NamedTuple):
    """Names a session. Nobody continues that of another principal."""

    group_id: str
    member_id: str
    principal: str


class ShareGauges(NamedTuple):
    """How share groups stand on one node."""

    sessions: int
    locked: int
    #: By group: the failed records that wait for their dead letters.
    waiting: Mapping[str, int]
    #: As in `ShareContext`.
    archived: Mapping[tuple[str, str], int]
    dead_letters: Mapping[str, int]


class _GroupHere(NamedTuple):
    keeper: WindowKeeper
    sessions: dict[SessionKey, ShareSession]
    drivers: dict[TopicPartitionId, WindowDriver]


class Shares:
    """All methods are called on the event loop."""

    def __init__(self, context: ShareContext) -> None:
        self._context = context
        self._letters = DeadLetters(context)
        self._groups: dict[str, _GroupHere] = {}
        self._session_count = self._window_count = 0

    def stop(self) -> None:
        """End whatever would start a task after the node has cancelled its tasks."""
        self._context.is_stopped = True
        for group in list(self._groups.values()):
            for driver in list(group.drivers.values()):
                driver.close()

    # --- sessions ----------------------------------------------------------------------------

    def open(self, key: SessionKey, owner: object) -> ShareSession:
        """Begin a session, which ends with `owner`. Raises SessionLimitError.

        As in Kafka, a member that begins again keeps its locks.
        """
        group = self._groups.get(key.group_id)
        if (session := group.sessions.get(key) if group else None) is None:
            self._check_room(group)
            if group is None:
                keeper = WindowKeeper(key.group_id, self._context)
                group = self._groups[key.group_id] = _GroupHere(keeper, {}, {})
            driver_of = partial(self._driver_of, group)
            session = ShareSession(key.member_id, group.keeper, self._context, driver_of)
            group.sessions[key] = session
            self._session_count += 1
        session.update((), list(session.partitions))
        session.epoch, session.owner = 1, owner
        return session

    def _check_room(self, group: _GroupHere | None) -> None:
        limits = self._context.host.config.shares
        if self._session_count >= limits.sessions_max:
            raise SessionLimitError(
                f"this node has {self._session_count} share sessions",
                hint="the node's shares.sessions_max is reached",
            )
        # The connections of replaced members may linger.
        if group is not None and len(group.sessions) >= 2 * limits.members_max:
            raise SessionLimitError(
                f"the group has {len(group.sessions)} share sessions on this node",
                hint="that is twice the node's shares.members_max",
            )

    def resume(self, key: SessionKey, epoch: int) -> ShareSession:
        """The session of a later request. Raises SessionNotFoundError and SessionEpochError."""
        group = self._groups.get(key.group_id)
        if group is None or (session := group.sessions.get(key)) is None:
            raise SessionNotFoundError(
                f"member {key.member_id!a} has no share session on this node",
                hint="open one with epoch 0",
            )
        if epoch != CLOSING:
            if epoch != session.epoch:
                raise SessionEpochError(
                    f"the share session expects epoch {session.epoch}, not {epoch}",
                    hint="open a new one with epoch 0",
                )
            session.epoch = epoch % INT32_MAX + 1
        return session

    def holds_locks(self, key: SessionKey) -> bool:
        group = self._groups.get(key.group_id)
        return group is not None and key in group.sessions and group.sessions[key].holds_locks

    def close(self, key: SessionKey, owner: object) -> None:
        """End a session and its locks, unless another owner has opened it since."""
        group = self._groups.get(key.group_id)
        if group is not None and (session := group.sessions.get(key)) and session.owner is owner:
            session.close()
            del group.sessions[key]
            self._session_count -= 1
            self._forget_if_unused(group)

    # --- windows -----------------------------------------------------------------------------

    def _driver_of(self, group: _GroupHere, partition: Partition) -> WindowDriver:
        """Raises LogdError."""
        partition.check_led_here()
        driver = group.drivers.get(partition.id)
        if driver is not None and driver.partition is partition:
            return driver
        if driver is not None:
            driver.close()
        if self._window_count >= WINDOWS_MAX:
            full = OverloadedError(f"share groups read {WINDOWS_MAX} partitions on this node")
            self._context.warn(group.keeper.group_id, "full", f"has to wait: {full}")
            raise full
        closed = partial(self._closed, group, partition.id)
        driver = WindowDriver(partition, group.keeper, self._letters, self._context, closed)
        group.drivers[partition.id] = driver
        self._window_count += 1
        return driver

    def _closed(self, group: _GroupHere, key: TopicPartitionId) -> None:
        del group.drivers[key]
        self._window_count -= 1
        self._forget_if_unused(group)

    def _forget_if_unused(self, group: _GroupHere) -> None:
        if not (group.sessions or group.drivers):
            del self._groups[group.keeper.group_id]

    # --- other nodes, and metrics ------------------------------------------------------------

    async def answer(self, call: ShareCall) -> PeerAnswer:
        if isinstance(call, KeepWindows):
            return await self._context.host.groups.keep_windows(call.group_id, call.changes)
        return await self._letters.append(call)

    def gauges(self) -> ShareGauges:
        context, locked = self._context, 0
        waiting: Counter[str] = Counter()
        for group_id, group in self._groups.items():
            windows = [each.window for each in group.drivers.values() if each.window]
            locked += sum(each.locked for each in windows)
            failed = (run.end - run.first for each in windows for run in each.failed)
            waiting[context.label_of(group_id)] += sum(failed)
        # A counter that begins with its first count would hide that count from a rate.
        archived = {(it, why): 0 for it in waiting for why in ("limit", "rejected", "removed")}
        letters = dict.fromkeys(waiting, 0) | context.dead_letters
        return ShareGauges(
            self._session_count, locked, waiting, archived | context.archived, letters
        )
