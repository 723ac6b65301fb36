"""The admin client for asyncio. `make sync-admin` generates the synchronous one from it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from types import TracebackType
from typing import TYPE_CHECKING, Any, Self, Unpack

from logd_client._administering import (
    clients_of,
    directory_bytes,
    exchanges_of,
    new_lifecycle,
    partition_count,
    registry_answer,
    transactions_of,
    trim_points,
    verifiers_of,
)
from logd_client._config import integer, options_from
from logd_client._runtime import Environment
from logd_client._securing import SecurityOptions
from logd_client.access_values import (
    AccessDecision,
    Acl,
    DenialReport,
    Identity,
    SecurityInfo,
    UserInfo,
    VhostPermission,
    VirtualHost,
)
from logd_client.group_values import GroupDescription, GroupInfo, GroupLag, OffsetChange, Place
from logd_client.values import (
    ClusterInfo,
    CompactedPartition,
    ConfigEntry,
    ConfigValue,
    PartitionInfo,
    QuorumInfo,
    RaftLogPage,
    RepairedPartition,
    TopicInfo,
    TopicPartition,
)

if TYPE_CHECKING:
    from logd_client.aio.queue_admin import QueueAdmin
    from logd_client.connection_values import ClientListing
    from logd_client.exchange_values import (
        ExchangeDescription,
        ExchangeInfo,
        MemoryQueueInfo,
        MessageRoute,
        PolicyInfo,
    )
    from logd_client.transaction_info import TransactionInfo


class Admin:
    """Creates, changes and describes topics. Every call returns when its effect is visible, or
    raises. Nothing happens before the first call. `request_timeout_ms` bounds each call.

    `bootstrap_servers` and `client_id` are as for a `Producer`.
    """

    _environment: Environment = Environment()

    def __init__(
        self,
        bootstrap_servers: str | Sequence[str] | None = None,
        *,
        client_id: str | None = None,
        request_timeout_ms: float = 30_000,
        **security: Unpack[SecurityOptions],
    ) -> None:
        self._life = new_lifecycle(
            self._environment, bootstrap_servers, client_id, request_timeout_ms, security
        )

    @classmethod
    def from_config(cls, conf: Mapping[str, Any]) -> Self:
        """Make one from Kafka's dotted names, such as `{"bootstrap.servers": "localhost:7171"}`."""
        return cls(**options_from("Admin", conf))

    async def create_topic(
        self,
        name: str,
        *,
        partitions: int | None = None,
        replication_factor: int = -1,
        config: Mapping[str, ConfigValue] | None = None,
        exist_ok: bool = False,
        validate_only: bool = False,
        replica_assignment: Sequence[Sequence[int]] | None = None,
    ) -> TopicInfo:
        """Create a topic. Raises TopicExistsError unless `exist_ok`, InvalidTopicNameError,
        InvalidConfigError.

        `partitions` None and `replication_factor` -1 are the cluster's defaults; `config` has
        Kafka's names, and text or numbers as values; `validate_only` checks and creates nothing.
        `replica_assignment` has the node ids of each partition, preferred leader first.
        """
        engine = self._life.use()
        call = engine.create_topic(
            name,
            partitions=partition_count(partitions),
            replication_factor=replication_factor,
            config=config or {},
            exist_ok=exist_ok,
            validate_only=validate_only,
            assignment=replica_assignment,
        )
        return await self._life.arun(call)

    async def list_topics(
        self, *, include_internal: bool = False, brief: bool = False, partitions: bool = True
    ) -> list[TopicInfo]:
        """Every topic, by name. `brief` is quicker: it leaves out `durability`, and the settings
        that a topic does not set itself. A node of 0.1.0 may send them anyway.
        The same holds for the partitions with `partitions=False`, which is quicker still."""
        call = self._life.use().describe_topics(
            (), include_internal=include_internal, brief=brief, partitions=partitions
        )
        return await self._life.arun(call)

    async def describe_topic(self, name: str, *, copies: bool = False) -> TopicInfo:
        """One topic in full, `copies`: with what every replica says. Raises UnknownTopicError."""
        topics = await self.describe_topics([name], copies=copies)
        return topics[0]

    async def describe_topics(
        self, names: Iterable[str], *, copies: bool = False, brief: bool = False
    ) -> list[TopicInfo]:
        """Topics in the order of `names`. Raises UnknownTopicError for the first missing one."""
        wanted = list(names)
        if not wanted:
            return []
        call = self._life.use().describe_topics(wanted, copies=copies, brief=brief)
        return await self._life.arun(call)

    async def alter_topic(
        self,
        name: str,
        *,
        set_config: Mapping[str, ConfigValue] | None = None,
        delete_config: Iterable[str] = (),
        partitions: int | None = None,
        validate_only: bool = False,
        replica_assignment: Sequence[Sequence[int]] | None = None,
    ) -> TopicInfo:
        """Change configuration, add partitions (`partitions` is the new total), or both.

        `replica_assignment` has the node ids of each new partition, preferred leader first.
        """
        call = self._life.use().alter_topic(
            name,
            set_config=set_config or {},
            delete_config=delete_config,
            partitions=partition_count(partitions),
            validate_only=validate_only,
            assignment=replica_assignment,
        )
        return await self._life.arun(call)

    async def alter_topic_config(
        self, name: str, config: Mapping[str, ConfigValue | None], *, validate_only: bool = False
    ) -> TopicInfo:
        """Set configuration; None gives a key back to its default."""
        return await self.alter_topic(
            name,
            set_config={key: value for key, value in config.items() if value is not None},
            delete_config=[key for key, value in config.items() if value is None],
            validate_only=validate_only,
        )

    async def add_partitions(
        self, name: str, total: int, *, replica_assignment: Sequence[Sequence[int]] | None = None
    ) -> TopicInfo:
        """Grow a topic to `total` partitions. Keys may move to other partitions."""
        return await self.alter_topic(name, partitions=total, replica_assignment=replica_assignment)

    async def delete_topic(self, name: str) -> None:
        """Delete a topic with all its records. Raises UnknownTopicError."""
        await self._life.arun(self._life.use().delete_topic(name))

    async def delete_records(self, name: str, before: Mapping[int, int]) -> dict[int, int]:
        """Make what lies before an offset unreadable; {partition: first offset to keep}, -1: the
        end. Returns each partition's first offset afterwards."""
        call = self._life.use().delete_records(name, trim_points(before))
        return await self._life.arun(call)

    async def compact_topic(
        self, name: str, partitions: Iterable[int] = (), *, now: bool = False, wait: bool = False
    ) -> dict[int, CompactedPartition]:
        """Compact every copy of partitions (none named: all) whatever their dirty share. `now`:
        with what is in the segments that are written to; `wait` until nothing is left to do."""
        call = self._life.use().compact_topic(name, partitions, now=now, wait=wait)
        return await self._life.arun(call)

    async def repair_partition(
        self, name: str, partition: int, *, give_up: Iterable[range] = ()
    ) -> RepairedPartition:
        """Repair a partition's known damage from its other replicas, and tell what is lost.

        Lost ranges within `give_up` become gaps for good. Records that a replica has are kept."""
        call = self._life.use().repair_partition(name, partition, give_up)
        return await self._life.arun(call)

    async def describe_cluster(self) -> ClusterInfo:
        """Identity, nodes, controller."""
        return await self._life.arun(self._life.use().describe_cluster())

    async def describe_quorum(self, node_id: int | None = None) -> QuorumInfo:
        """One node's part in the metadata quorum; None: of any node that answers."""
        call = self._life.use().describe_quorum(node_id)
        return await self._life.arun(call)

    async def list_clients(self, node_id: int | None = None, *, limit: int = 100) -> ClientListing:
        """The `limit` loudest client connections of one node, or of all nodes; 0: every one.

        A node that is down or of an older release has a `problem`. Raises if no node answers."""
        call = clients_of(self._life.use(), node_id, limit)
        return await self._life.arun(call)

    async def read_raft_log(
        self, start: int = 0, *, max_entries: int = 100, node_id: int | None = None
    ) -> RaftLogPage:
        """Entries of one node's metadata log, from the index `start` on, in words. What lies below
        its snapshot is gone: `first_index` says where the log begins."""
        call = self._life.use().read_raft_log(start, max_entries, node_id)
        return await self._life.arun(call)

    async def raise_level(self, level: int) -> int:
        """Bring the cluster's level to at least `level`; returns the level. May be repeated.

        Releases that do not read this metadata version can never join again. Refused, with their
        ids, while nodes run such a release or are out of service."""
        call = self._life.use().raise_level(level)
        return await self._life.arun(call)

    async def add_node(self, node_id: int) -> list[int]:
        """Make a registered node a voter; returns the voters. May be repeated. A retriable error
        says that it has to catch up first."""
        call = self._life.use().add_node(node_id)
        return await self._life.arun(call)

    async def remove_node(self, node_id: int, *, directory_id: str = "") -> list[int]:
        """Take a node out of the cluster for good; returns the voters that are left.

        `directory_id` (see `describe_cluster`) says which of the node's data directories is meant,
        so that the call may be repeated without removing one that came later."""
        call = self._life.use().remove_node(node_id, directory_bytes(directory_id))
        return await self._life.arun(call)

    async def replace_node(
        self, node_id: int, *, directory_id: str = "", accept_data_loss: bool = False
    ) -> list[int]:
        """Strike out a node's lost data directory, so that the node may come back with an empty
        one; returns the voters that are left. `directory_id` as with `remove_node`.

        `accept_data_loss`: also where that directory held the only full copy of a partition."""
        call = self._life.use().replace_node(
            node_id, directory_bytes(directory_id), accept_data_loss=accept_data_loss
        )
        return await self._life.arun(call)

    async def transfer_leader(self, name: str, partition: int, node_id: int) -> PartitionInfo:
        """Let another replica lead a partition, one that is in sync; returns who leads and who is
        in sync afterwards, without offsets and sizes. May be repeated. Leaderships go back to the
        preferred leader, the first replica, after some minutes."""
        call = self._life.use().transfer_leader(name, partition, node_id)
        return await self._life.arun(call)

    async def reassign_partitions(
        self, targets: Mapping[tuple[str, int], Sequence[int] | None]
    ) -> dict[tuple[str, int], PartitionInfo]:
        """Move replicas to other nodes: {(topic, partition): node ids, preferred leader first};
        None: back to where they were before a reassignment that is going on. Returns when that is
        decided; copying goes on, and `list_reassignments` shows how far it is. May be repeated.
        Raises the first partition's error after all were tried."""
        call = self._life.use().reassign_partitions(targets)
        return await self._life.arun(call)

    async def list_reassignments(self) -> dict[tuple[str, int], PartitionInfo]:
        """Every partition whose replicas are moving, by (topic, partition)."""
        call = self._life.use().list_reassignments()
        return await self._life.arun(call)

    def queue(self, name: str) -> QueueAdmin:
        """The jobs of an existing queue, to inspect and change. This call sends nothing."""
        # Only the calls on jobs pay for importing them.
        from logd_client.aio.queue_admin import QueueAdmin

        return QueueAdmin(self, name)

    async def set_policy(
        self,
        name: str,
        pattern: str,
        definition: Mapping[str, Any],
        *,
        vhost: str = "/",
        priority: int = 0,
        apply_to: str = "all",
    ) -> bool:
        """Add or replace a policy for the AMQP queues and exchanges whose names match `pattern`.
        `definition` has RabbitMQ's keys, such as `max-length`. Returns whether anything changed.
        Raises InvalidRequestError."""
        call = exchanges_of(self._life.use()).set_policy(
            definition,
            name=name,
            pattern=pattern,
            vhost=vhost,
            priority=priority,
            apply_to=apply_to,
        )
        return await self._life.arun(call)

    async def list_policies(self, vhost: str | None = None) -> list[PolicyInfo]:
        """The policies of one virtual host or of all, by host and name."""
        return await self._life.arun(exchanges_of(self._life.use()).list_policies(vhost))

    async def delete_policy(self, name: str, *, vhost: str = "/") -> bool:
        """Delete a policy, and return whether it existed."""
        return await self._life.arun(exchanges_of(self._life.use()).delete_policy(vhost, name))

    async def list_exchanges(self) -> list[ExchangeInfo]:
        """The exchanges of AMQP clients, by name."""
        return await self._life.arun(exchanges_of(self._life.use()).list_exchanges())

    async def list_memory_queues(
        self, contains: str = "", *, skip: int = 0, limit: int = 500
    ) -> tuple[list[MemoryQueueInfo], int]:
        """Up to 500 of the AMQP queues in memory, by name, and how many there are in all."""
        call = exchanges_of(self._life.use()).memory_queues(contains, skip, limit)
        return await self._life.arun(call)

    async def describe_exchange(self, name: str) -> ExchangeDescription:
        """An exchange with its bindings. Raises UnknownTopicError."""
        return await self._life.arun(exchanges_of(self._life.use()).describe(name))

    async def route(
        self, exchange: str, routing_key: str, *, headers: Mapping[str, Any] | None = None
    ) -> MessageRoute:
        """Where a message would go; nothing is sent. Raises UnknownTopicError."""
        call = exchanges_of(self._life.use()).route(exchange, routing_key, headers)
        return await self._life.arun(call)

    async def publish(
        self,
        exchange: str,
        routing_key: str,
        body: bytes,
        *,
        headers: Mapping[str, Any] | None = None,
        properties: Mapping[str, Any] | None = None,
    ) -> MessageRoute:
        """Publish one message, and wait until its queues have it. `properties` are AMQP's, such as
        `content_type`. It is sent once: after OutcomeUnknownError, queues may have it."""
        calls = exchanges_of(self._life.use())
        call = calls.publish(exchange, routing_key, body, headers, properties)
        return await self._life.arun(call)

    async def ask_registry(self, method: str, target: str, body: bytes = b"") -> tuple[int, bytes]:
        """Send a request of the schema registry's REST API, and return its status and body.
        `logd_client.schemas` builds on it. A missing right raises AuthError."""
        return await self._life.arun(registry_answer(self._life.use(), method, target, body))

    async def list_groups(self) -> list[GroupInfo]:
        """Every consumer group, by id."""
        return await self._life.arun(self._life.use().groups.list_groups())

    async def describe_group(self, group_id: str) -> GroupDescription:
        """Members, assignments and state of a group. Raises GroupNotFoundError."""
        return await self._life.arun(self._life.use().groups.describe_group(group_id))

    async def group_lag(self, group_id: str) -> list[GroupLag]:
        """How far a group is behind, in records and in time, by topic and partition. Raises
        GroupNotFoundError."""
        return await self._life.arun(self._life.use().groups.group_lag(group_id))

    async def group_lags(self) -> dict[str, list[GroupLag]]:
        """`group_lag` of every group that the caller may describe, in one call to each node."""
        return await self._life.arun(self._life.use().groups.group_lags())

    async def group_offsets(self, group_id: str) -> dict[TopicPartition, int]:
        """What a group has committed: the next offset to read of each partition."""
        return await self._life.arun(self._life.use().groups.committed(group_id))

    async def alter_group_offsets(
        self,
        group_id: str,
        to: Place | None = None,
        *,
        shift: int | None = None,
        topics: Iterable[str] = (),
        dry_run: bool = True,
    ) -> list[OffsetChange]:
        """Move a group that has no members; tells what changes, and changes it unless `dry_run`.

        `to` is `Offset.BEGINNING`, `Offset.END`, the first records at or after a datetime, or
        offsets by partition; `shift` moves what is committed by so many records, within what the
        log has. `topics` none: those where something is committed. Raises GroupNotFoundError when
        that is nowhere, GroupNotEmptyError (not in a dry run), UnknownTopicError,
        OffsetOutOfRangeError."""
        call = self._life.use().groups.alter_offsets(
            group_id, to, shift=shift, topics=topics, dry_run=dry_run
        )
        return await self._life.arun(call)

    async def delete_group_offsets(
        self, group_id: str, partitions: Iterable[TopicPartition]
    ) -> None:
        """Forget committed offsets. Raises GroupNotEmptyError for topics that members read."""
        call = self._life.use().groups.delete_offsets(group_id, partitions)
        await self._life.arun(call)

    async def group_config(self, group_id: str) -> dict[str, ConfigEntry]:
        """A group's settings, which apply to Kafka's members with `group.protocol=consumer`."""
        return await self._life.arun(self._life.use().groups.config(group_id))

    async def configure_group(
        self, group_id: str, config: Mapping[str, ConfigValue | None]
    ) -> None:
        """Change settings of a group, which need not exist; None restores a default."""
        await self._life.arun(self._life.use().groups.configure(group_id, config))

    async def delete_group(self, group_id: str) -> None:
        """Forget a group without members, with its offsets. Raises GroupNotFoundError,
        GroupNotEmptyError."""
        await self._life.arun(self._life.use().groups.delete_group(group_id))

    async def list_transactions(self, *, only_open: bool = False) -> list[TransactionInfo]:
        """Every transactional id, sorted; `only_open`: those whose transaction is not complete."""
        return await self._life.arun(transactions_of(self._life.use()).listing(only_open=only_open))

    async def describe_transaction(self, transactional_id: str) -> TransactionInfo:
        """The state of an id. Raises TransactionNotFoundError."""
        return await self._life.arun(transactions_of(self._life.use()).describe(transactional_id))

    async def abort_transaction(self, transactional_id: str) -> bool:
        """Abort an id's ongoing transaction, as its timeout would; False: it has none. Raises
        TransactionNotFoundError."""
        return await self._life.arun(transactions_of(self._life.use()).abort(transactional_id))

    async def describe_configs(self) -> list[ConfigEntry]:
        """Configuration of the node that answers, each value with its source."""
        return await self._life.arun(self._life.use().describe_configs())

    async def whoami(self) -> Identity:
        """Who the cluster takes this client for."""
        return await self._life.arun(self._life.use().access.whoami())

    async def list_users(self) -> list[UserInfo]:
        """Every user, by name."""
        return await self._life.arun(self._life.use().access.users())

    async def describe_user(self, name: str) -> UserInfo:
        """One user. Raises InvalidRequestError if there is none."""
        return await self._life.arun(self._life.use().access.user(name))

    async def create_user(
        self,
        name: str,
        password: str | None = None,
        *,
        super_user: bool = False,
        certificate: bool = False,
    ) -> None:
        """Add a user. Only verifiers of the password travel. With `certificate`, a client
        certificate of this name logs in as the user. Raises InvalidRequestError if it exists."""
        call = self._life.use().access.set_user(
            name,
            verifiers_of(password),
            exists=False,
            super_user=super_user,
            certificate=certificate,
        )
        await self._life.arun(call)

    async def alter_user(
        self,
        name: str,
        *,
        password: str | None = None,
        keep_old_ms: int = 0,
        super_user: bool | None = None,
        certificate: bool | None = None,
        force: bool = False,
    ) -> None:
        """Change what is not None. The old password works for `keep_old_ms` more, except in SCRAM.
        `force`: even if no super user is left."""
        call = self._life.use().access.set_user(
            name,
            verifiers_of(password),
            exists=True,
            keep_old_ms=integer("keep_old_ms", keep_old_ms, 0, 2**53),
            super_user=super_user,
            certificate=certificate,
            force=force,
        )
        await self._life.arun(call)

    async def delete_user(self, name: str, *, force: bool = False) -> None:
        """Remove a user and the rules that allow it anything. `force`: even the last super user."""
        await self._life.arun(self._life.use().access.remove_user(name, force=force))

    async def define_user(
        self,
        name: str,
        *,
        password_hash: bytes | None = None,
        tags: Sequence[str] | None = None,
        permissions: Sequence[VhostPermission] = (),
        revoked: Sequence[VhostPermission] = (),
    ) -> None:
        """Add or change a user in RabbitMQ's terms, all or nothing. None changes nothing.

        `password_hash` is RabbitMQ's, decoded from Base64; an empty one removes the password.
        `revoked` removes, and `permissions` replace, those of the same virtual host and exchange.
        """
        call = self._life.use().access.define_user(name, password_hash, tags, permissions, revoked)
        await self._life.arun(call)

    async def list_password_hashes(self) -> dict[str, bytes]:
        """The hashes of imported passwords, by user. Needs a super user, as a backup does."""
        return await self._life.arun(self._life.use().access.password_hashes())

    async def list_vhosts(self) -> list[VirtualHost]:
        """The virtual hosts that are defined or in use, by name."""
        return await self._life.arun(self._life.use().access.vhosts())

    async def define_vhost(self, vhost: VirtualHost) -> None:
        """Add or replace the definition of a virtual host."""
        await self._life.arun(self._life.use().access.set_vhost(vhost))

    async def undefine_vhost(self, name: str) -> None:
        """Remove the definition of a virtual host. Its queues, exchanges and permissions stay."""
        await self._life.arun(self._life.use().access.set_vhost(VirtualHost(name), removed=True))

    async def list_acls(self) -> list[Acl]:
        """Every access rule, oldest first."""
        return await self._life.arun(self._life.use().access.acls())

    async def create_acls(self, acls: Iterable[Acl]) -> None:
        """Add up to 400 rules, all or none. Those that exist are ignored."""
        await self._life.arun(self._life.use().access.change_acls(list(acls), ()))

    async def delete_acls(self, acls: Iterable[Acl]) -> None:
        """Remove up to 400 rules, all or none. Those that do not exist are ignored."""
        await self._life.arun(self._life.use().access.change_acls((), list(acls)))

    async def check_access(
        self, principal: str, operation: str, resource: str, name: str = ""
    ) -> AccessDecision:
        """What mode `enforced` decides. The arguments are those of `Acl`."""
        call = self._life.use().access.check(principal, operation, resource, name)
        return await self._life.arun(call)

    async def describe_security(self) -> SecurityInfo:
        """The mode, and the listeners of the node that answers."""
        return await self._life.arun(self._life.use().access.describe())

    async def set_security_mode(self, mode: str, *, force: bool = False) -> None:
        """Switch to "open", "report" or "enforced". `force`: even if it locks somebody out."""
        await self._life.arun(self._life.use().access.set_mode(mode, force=force))

    async def list_denials(self) -> DenialReport:
        """Who was or would be refused, on all nodes."""
        return await self._life.arun(self._life.use().access.denials())

    async def close(self) -> None:
        """Close the connections. Idempotent."""
        engine = self._life.end()
        if engine is not None:
            self._life.close(engine)
        await self._life.until_closed()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc_value: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self.close()

    def __del__(self) -> None:
        life = getattr(self, "_life", None)
        if life is not None:
            life.dropped()
