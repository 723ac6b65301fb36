"""The cluster that a relay sends to."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from logd_wire.errors import NotLeaderError, TransactionNotFoundError

from logd_client._engine.admin.engine import AdminEngine
from logd_client._engine.jobs.planned_jobs import JobSender
from logd_client._runtime import Lifecycle
from logd_client._securing import SecurityOptions
from logd_client._sql.modes import Mode
from logd_client.values import TopicInfo, TopicPartition

if TYPE_CHECKING:
    from logd_client.transaction_info import TransactionInfo

#: The timeout of a round's transaction. A relay that dies holds readers back for so long.
_ROUND_MS: Final = 15_000


class Destination:
    """A relay's clients of the cluster, made with the options of the producer `model`.

    `check_running` raises ClosedError once the relay is to stop.
    """

    def __init__(self, model: Any, mode: Mode, check_running: Callable[[], None]) -> None:
        self._model, self._mode, self._check_running = model, mode, check_running
        self.chosen_id: str | None = model._options.get("transactional_id")
        environment, cluster = model._environment, model._appender.config.cluster
        names = SecurityOptions.__annotations__.keys() & model._options.keys()
        security = {name: model._options[name] for name in names}
        self._options = security | {
            "bootstrap_servers": cluster.bootstrap_servers,
            "request_timeout_ms": cluster.request_timeout_ms,
        }
        transport = environment.secured_transport(security, cluster.bootstrap_servers)

        def make(_call_soon: object) -> JobSender:
            clock, rng = environment.clock, environment.rng()
            return JobSender(AdminEngine(transport(), clock, rng, cluster), clock, rng)

        self.jobs: Lifecycle[JobSender] = environment.life("relay", make)
        self.jobs.needs_close = False

    def _new(self, kind: str, options: dict[str, Any]) -> Any:
        """A public client such as "Producer", in the model's environment.

        The environment decides between sockets and a cluster in memory. No constructor takes it,
        so it is set before `__init__` runs, as the clients of `logd.testing` do. The class is
        looked up by name because the public clients import this package.
        """
        made: Any = object.__new__(getattr(import_module(self._mode.package), kind))
        made._environment = self._model._environment
        made.__init__(**options)
        return made

    def producer(self, transactional_id: str) -> Any:
        options = self._model._options
        own = {
            "transactional_id": transactional_id,
            "transaction_timeout_ms": min(options["transaction_timeout_ms"], _ROUND_MS),
            "acks": "all",
            "enable_idempotence": True,
            "key_serializer": None,
            "value_serializer": None,
        }
        return self._new("Producer", options | own)

    async def reach(self) -> str:
        """The cluster's id. Raises unless a node answers."""
        return await self._mode.run(self.jobs, self.jobs.use().reach())

    async def leaderless(self, topics: Collection[str]) -> list[str]:
        """Those with a partition that has no leader."""
        return await self._mode.run(self.jobs, self.jobs.use().leaderless(list(topics)))

    async def _ask_admin(self, method: str, name: str) -> Any:
        async with self._mode.enter(self._new("Admin", self._options)) as admin:
            return await self._mode.call(getattr(admin, method), name)

    async def transaction(self, transactional_id: str) -> TransactionInfo | None:
        """The state of an id, without fencing its producer."""
        with contextlib.suppress(TransactionNotFoundError):
            found: TransactionInfo = await self._ask_admin("describe_transaction", transactional_id)
            return found
        return None

    async def topic(self, name: str) -> TopicInfo:
        found: TopicInfo = await self._ask_admin("describe_topic", name)
        return found

    async def search(
        self, topic: TopicInfo, since_ms: int, is_last: Callable[[Any], bool], *, waits: bool
    ) -> bool:
        """Pass the committed records since a time to `is_last`, until that returns True.

        False: it never did, and the topic may have dropped some of those records.
        `waits`: for the transactions that are open.
        """
        call = self._mode.call
        parts = {TopicPartition(topic.name, each.partition): each for each in topic.partitions}
        if any(each.end_offset < 0 for each in topic.partitions):
            raise NotLeaderError(f"a partition of topic {topic.name!r} has no leader")
        options = self._options | {"auto_offset_reset": "earliest"}
        async with self._mode.enter(self._new("Consumer", options)) as consumer:
            stable = await call(consumer.end_offsets, parts)
            ends = {tp: each.end_offset for tp, each in parts.items()} if waits else stable
            found = await call(consumer.offsets_for_times, dict.fromkeys(parts, since_ms))
            starts = {tp: found[tp].offset if found[tp] else stable[tp] for tp in parts}
            for tp in (tp for tp in parts if starts[tp] < ends[tp]):
                await call(consumer.assign, [tp])
                await call(consumer.seek, tp, starts[tp])
                while await call(consumer.position, tp) < ends[tp]:
                    self._check_running()
                    if any(map(is_last, (await call(consumer.getmany, timeout=0.1)).get(tp, ()))):
                        return True
        policy = {each.name: each.value for each in topic.config_entries}.get("cleanup.policy")
        return policy == "delete" and all(
            each.start_offset == 0 or each.start_offset < starts[tp] for tp, each in parts.items()
        )
