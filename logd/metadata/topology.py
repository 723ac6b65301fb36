"""Commands and decisions about exchanges, queues, bindings and policies. All are safe to repeat.

Declaring a name that is taken changes nothing: the caller compares what it then finds in the image.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, assert_never

from logd_wire.deferred import dataclass
from logd_wire.errors import ErrorCode, InvalidRequestError, NotLeaderError

from logd.metadata.commands import Command, CreateTopic, Outcome, TopologyChange
from logd.metadata.image import ClusterImage
from logd.metadata.queue_topics import check_no_other_topic, topic_name_for
from logd.metadata.records import (
    BindingAdded,
    BindingRemoved,
    DeclarationKept,
    ExchangeDeclared,
    ExchangeDeleted,
    MemoryQueueDeclared,
    MemoryQueueDeleted,
    MetadataRecord,
    OriginalSet,
    PolicyDeleted,
    PolicySet,
    RequestDone,
    TopicDeleted,
)
from logd.metadata.refusals import check_id
from logd.metadata.requests import done_before, noted
from logd.metadata.settings import MetadataSettings
from logd.metadata.topics import create_topic
from logd.model.amqp_values import check_table
from logd.model.declarations import check_binding, check_exchange, implied_declaration
from logd.model.delay_queues import delay_queue_name, delay_queue_settings
from logd.model.ids import ID_BYTES, NO_NODE, NodeId, TopicId
from logd.model.originals import CHANGE_BYTES_MAX, ORIGINALS_BYTES_MAX, Original
from logd.model.policies import POLICIES_MAX, Policy, checked_policy
from logd.model.protection import check_unprotected
from logd.model.queue_config import QUEUE, QUEUE_NAME
from logd.model.reserves import has_room
from logd.model.topic_config import canonical_topic_config
from logd.model.topology import (
    BINDINGS_MAX,
    EXCHANGES_MAX,
    MEMORY_QUEUES_MAX,
    NO_ARGUMENTS,
    Arguments,
    Binding,
    Exchange,
    Topology,
    built_in,
    not_found,
)
from logd.model.vhosts import check_full_name, located

_NO_TOPIC: Final = TopicId(bytes(ID_BYTES))
#: Keeps one change below the size limit of a log entry.
RELEASED_AT_ONCE: Final = 500

_Records = tuple[MetadataRecord, ...]


@dataclass(frozen=True, slots=True)
class DeclareExchange(Command[TopologyChange]):
    """Create an exchange unless its name is taken."""

    exchange: Exchange
    request_id: bytes

    repeatable = True


@dataclass(frozen=True, slots=True)
class DeleteExchange(Command[TopologyChange]):
    """Delete an exchange with its bindings, if it exists."""

    name: str
    if_unused: bool
    request_id: bytes

    repeatable = True


@dataclass(frozen=True, slots=True)
class DeclareQueue(Command[TopologyChange]):
    """Create a queue unless its name is taken. `queue_id` is also the request's id."""

    queue_id: bytes
    name: str
    config: Mapping[str, str]
    #: The process that keeps it in memory; NO_NODE: the queue is durable.
    node_id: NodeId = NO_NODE
    node_epoch: int = 0
    owner: bytes = b""
    #: As the client gave them.
    arguments: Arguments = NO_ARGUMENTS

    repeatable = True


def declare_delay_queue(queue_id: bytes, exchange: str) -> DeclareQueue:
    return DeclareQueue(queue_id, delay_queue_name(exchange), delay_queue_settings(exchange))


@dataclass(frozen=True, slots=True)
class DeleteQueue(Command[TopologyChange]):
    """Delete a queue of either kind with its bindings, if it exists."""

    queue_id: bytes

    repeatable = True


@dataclass(frozen=True, slots=True)
class ReleaseOwner(Command[TopologyChange]):
    """Delete up to `RELEASED_AT_ONCE` queues of an owner, and refuse its delayed declarations."""

    node_id: NodeId
    owner: bytes

    repeatable = True


@dataclass(frozen=True, slots=True)
class ChangeBinding(Command[TopologyChange]):
    """Add a binding, or remove it if it exists."""

    binding: Binding
    bound: bool
    request_id: bytes
    #: The id that the destination queue must have to be bound; empty: any.
    queue_id: bytes = b""

    repeatable = True


@dataclass(frozen=True, slots=True)
class SetPolicy(Command[TopologyChange]):
    """Add a policy, or replace the one of its name."""

    policy: Policy
    request_id: bytes

    repeatable = True


@dataclass(frozen=True, slots=True)
class DeletePolicy(Command[TopologyChange]):
    """Delete a policy, if it exists."""

    vhost: str
    name: str
    request_id: bytes

    repeatable = True


@dataclass(frozen=True, slots=True)
class SetOriginals(Command[TopologyChange]):
    """Store or forget originals of imported entries."""

    originals: tuple[Original, ...]
    request_id: bytes

    repeatable = True


TopologyCommand = (
    DeclareExchange
    | DeleteExchange
    | DeclareQueue
    | DeleteQueue
    | ReleaseOwner
    | ChangeBinding
    | SetPolicy
    | DeletePolicy
    | SetOriginals
)


def change_topology(  # noqa: C901 - dispatch
    image: ClusterImage, settings: MetadataSettings, command: TopologyCommand
) -> Outcome[TopologyChange]:
    is_queue = isinstance(command, DeclareQueue)
    request_id: bytes = getattr(command, "queue_id" if is_queue else "request_id", b"")
    if done_before(image, request_id):
        return Outcome((), TopologyChange(changed=True))
    match command:
        case DeclareExchange():
            records = _declare_exchange(image, command.exchange)
        case DeleteExchange():
            records = _delete_exchange(image.topology, command)
        case DeclareQueue():
            records = _declare_queue(image, settings, command)
            records += records and _keep_arguments(command)
        case DeleteQueue():
            records = _delete_queue(image, command.queue_id)
        case ReleaseOwner():
            records = _release(image, command)
        case ChangeBinding():
            records = change_binding(image.topology, command)
        case SetPolicy():
            records = _set_policy(image.topology, command.policy)
        case DeletePolicy(vhost, name):
            exists = name in image.topology.policies.get(vhost, ())
            records = (PolicyDeleted(vhost, name),) if exists else ()
        case SetOriginals():
            records = _set_originals(image.topology.originals, command.originals)
        case _:
            assert_never(command)
    return Outcome(noted(records, request_id, _NO_TOPIC), TopologyChange(bool(records)))


def _set_originals(held: Mapping[str, Original], asked: tuple[Original, ...]) -> _Records:
    if sum(each.size for each in asked) > CHANGE_BYTES_MAX:
        raise InvalidRequestError(
            f"the originals have more than {CHANGE_BYTES_MAX} bytes", hint="send fewer at once"
        )
    for each in asked:
        each.check()
    new = {each.key: each for each in asked}
    size = sum(each.size for each in {**held, **new}.values() if each.fields_json)
    _check_room("bytes of originals", size, ORIGINALS_BYTES_MAX)
    return tuple(OriginalSet(it) for key, it in new.items() if it != held.get(key, Original(key)))


def _set_policy(topology: Topology, asked: Policy) -> _Records:
    policy = checked_policy(
        asked.vhost, asked.name, asked.pattern, asked.definition, asked.priority, asked.apply_to
    )
    before = topology.policies.get(policy.vhost, {}).get(policy.name)
    if before is None:
        _check_room("policies", sum(map(len, topology.policies.values())) + 1, POLICIES_MAX)
    return () if policy == before else (PolicySet(policy),)


def _keep_arguments(command: DeclareQueue) -> _Records:
    if not command.arguments:
        return ()
    check_table(command.arguments)
    implied = implied_declaration(canonical_topic_config(command.config))
    declaration = implied._replace(arguments=command.arguments)
    return () if declaration == implied else (DeclarationKept(command.queue_id, declaration),)


def _declare_exchange(image: ClusterImage, exchange: Exchange) -> _Records:
    topology = image.topology
    check_exchange(exchange)
    if topology.exchange_named(exchange.name):
        return ()
    used, holdings = topology.exchange_count, topology.exchanges_by_prefix
    if not has_room(exchange.name, 1, used=used, limit=EXCHANGES_MAX, holdings=holdings):
        raise _at_limit("exchanges", EXCHANGES_MAX)
    return (ExchangeDeclared(exchange),)


def _delete_exchange(topology: Topology, command: DeleteExchange) -> _Records:
    name = command.name
    if built_in(name):
        raise InvalidRequestError(f"exchange {name!r} is built in and cannot be deleted")
    if command.if_unused and name in topology.outgoing:
        raise InvalidRequestError(f"{located('exchange', name)} in use")
    return (ExchangeDeleted(name),) if name in topology.exchanges else ()


def _declare_queue(
    image: ClusterImage, settings: MetadataSettings, command: DeclareQueue
) -> _Records:
    name, queue_id, config = command.name, command.queue_id, {**command.config, QUEUE: "true"}
    check_id(queue_id, "queue id")
    check_full_name(name)
    found = image.topology.queue_named(name)
    if (found and found.partitions == 1) or queue_id in image.topology.queues_by_id:
        return ()
    check_no_other_topic(image, name)
    if command.node_id == NO_NODE:
        topic_name = topic_name_for(image, name)
        if topic_name != name:
            config[QUEUE_NAME] = name
        creation = CreateTopic(TopicId(queue_id), topic_name, 1, config=config)
        return create_topic(image, settings, creation, is_declared=True).records
    node = image.nodes.get(command.node_id)
    if node is None or node.fenced or node.node_epoch != command.node_epoch:
        raise NotLeaderError(
            f"node {command.node_id} is out of service and cannot keep {located('queue', name)}",
            hint="try again, or another node",
            code=ErrorCode.NOT_CONTROLLER,
        )
    if done_before(image, command.owner):
        raise InvalidRequestError(
            f"the connection that declared {located('queue', name)} is closed"
        )
    used, holdings = image.topology.memory_queue_count, image.topology.memory_queues_by_prefix
    if not has_room(name, 1, used=used, limit=MEMORY_QUEUES_MAX, holdings=holdings):
        raise _at_limit("queues in memory", MEMORY_QUEUES_MAX)
    overrides = canonical_topic_config(config)
    return (MemoryQueueDeclared(queue_id, name, node.node_id, overrides, command.owner),)


def _delete_queue(image: ClusterImage, queue_id: bytes) -> _Records:
    if (queue := image.topology.queue_by_id(queue_id)) is None:
        return ()
    if topic := image.topics.get(TopicId(queue_id)):
        check_unprotected(topic.name, topic.config, "deleted")
    return (TopicDeleted(TopicId(queue_id)) if queue.durable else MemoryQueueDeleted(queue_id),)


def _release(image: ClusterImage, command: ReleaseOwner) -> _Records:
    owner = command.owner
    check_id(owner, "connection id")
    owned = list(image.topology.in_memory.get(command.node_id, {}).get(owner, ()))
    records: _Records = tuple(map(MemoryQueueDeleted, owned[:RELEASED_AT_ONCE]))
    return records if done_before(image, owner) else (*records, RequestDone(owner, _NO_TOPIC))


def change_binding(topology: Topology, command: ChangeBinding) -> _Records:
    binding = command.binding
    if topology.has(binding) == command.bound:
        return ()
    if not command.bound:
        return (BindingRemoved(binding),)
    check_binding(binding, topology.exchange(binding.source))
    if binding.to_exchange:
        topology.exchange(binding.destination)
    else:
        queue = topology.queue_named(binding.destination)
        if queue is None or queue.partitions > 1 or command.queue_id not in {b"", queue.queue_id}:
            raise not_found("queue", binding.destination)
    used, holdings = topology.bindings_weight, topology.bindings_by_prefix
    if not has_room(
        binding.destination, binding.weight, used=used, limit=BINDINGS_MAX, holdings=holdings
    ):
        raise _at_limit("bindings", BINDINGS_MAX)
    return (BindingAdded(binding),)


def _check_room(what: str, count: int, most: int) -> None:
    if count > most:
        raise _at_limit(what, most)


def _at_limit(what: str, most: int) -> InvalidRequestError:
    return InvalidRequestError(
        f"the cluster has reached its limit of {most} {what}", hint="delete unused ones"
    )
