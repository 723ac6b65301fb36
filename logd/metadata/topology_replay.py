"""Replay of exchanges, queues and bindings. Only the mappings on a changed path are copied."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import fields, replace
from itertools import chain
from operator import attrgetter
from typing import Any, assert_never

from logd.metadata.image import TopicImage
from logd.metadata.overlay import copy_for
from logd.metadata.records import (
    BindingAdded,
    BindingRemoved,
    DeclarationKept,
    ExchangeDeclared,
    ExchangeDeleted,
    MemoryQueueDeclared,
    MemoryQueueDeleted,
    OriginalSet,
    PolicyDeleted,
    PolicySet,
    TopologyRecord,
)
from logd.model.declarations import (
    config_of,
    declaration_of,
    implied_declaration,
    kind_defaults,
    queue_type,
)
from logd.model.edits import with_edit
from logd.model.ids import NodeId
from logd.model.originals import Original
from logd.model.policies import Policy, choose_policy, policy_settings
from logd.model.queue_config import QUEUE
from logd.model.topology import Binding, Exchange, QueueRef, Topology, built_in, pattern_prefixes
from logd.model.vhosts import split_name

_PARTS = tuple(each.name for each in fields(Topology) if each.compare)
_KeyOf = Callable[[Binding], Any]


def _grouped(bindings: list[Binding], key_of: _KeyOf) -> dict[Any, list[Binding]]:
    groups: dict[Any, list[Binding]] = {}
    for each in bindings:
        groups.setdefault(key_of(each), []).append(each)
    return groups


def _under_policy(queue: QueueRef, candidates: Collection[Policy]) -> QueueRef:
    """Return the queue with the candidate that applies to it, and the values then in force."""
    policy = None
    if candidates and queue.partitions == 1 and declaration_of(queue).by_amqp:
        policy = choose_policy(candidates, queue_type(queue), queue.plain_name)
    if not (policy or queue.policy or queue.from_policy or queue.config.is_bounded):
        return queue
    if policy:
        own, kind = dict(queue.overrides), queue_type(queue)
        prevailing = policy_settings(policy, own, kind, durable=queue.durable)
    else:
        prevailing = kind_defaults(queue) if config_of(queue.overrides).is_bounded else {}
    settings = tuple(sorted(prevailing.items()))
    config = config_of(queue.overrides + settings)
    return replace(queue, config=config, policy=policy, from_policy=settings)


def with_settings(
    topology: Topology, queue: QueueRef, overrides: tuple[tuple[str, str], ...]
) -> QueueRef:
    """The queue as it would be after an operator's change of its own settings."""
    declaration = queue.declaration or implied_declaration(queue.overrides)
    altered = replace(
        queue, config=config_of(overrides), overrides=overrides, declaration=declaration
    )
    return _under_policy(altered, topology.policies.get(split_name(queue.name)[0], {}).values())


class TopologyDraft:
    """A topology that is being changed. A path is a field's name and the keys below it."""

    def __init__(self, topology: Topology) -> None:
        self._before = topology
        self._parts: dict[str, Any] = {name: getattr(topology, name) for name in _PARTS}
        #: The mappings that this draft has copied, by `id`.
        self._copies: dict[int, object] = {}
        self._changed_queues: dict[bytes, None] = {}

    def changed_durable_queues(self) -> list[QueueRef]:
        queues = map(self._parts["queues_by_id"].get, self._changed_queues)
        return [queue for queue in queues if queue and queue.durable]

    def freeze(self) -> Topology:
        if not self._copies:
            return self._before
        edits = with_edit(self._before.queue_edits, self._changed_queues)
        return Topology(**self._parts, queue_edits=edits)

    def apply(self, record: TopologyRecord) -> None:  # noqa: C901 - dispatch
        """Raises KeyError for a record that contradicts the topology."""
        match record:
            case ExchangeDeclared():
                self._add("exchanges", record.exchange.name, value=record.exchange)
            case ExchangeDeleted():
                self._unbind(self._drop_exchange(record.name))
            case MemoryQueueDeclared(queue_id, name, node_id, overrides, owner):
                config = config_of(overrides)
                self._add_memory_queue(QueueRef(name, queue_id, config, node_id, owner, overrides))
            case MemoryQueueDeleted():
                self.drop_queue(record.queue_id)
            case DeclarationKept(queue_id, declaration):
                queue = self._parts["queues_by_id"][queue_id]
                self._add_queue(replace(queue, declaration=declaration))
            case PolicySet(policy):
                self._own("policies", policy.vhost)[policy.name] = policy
                self._follow_policy(policy.vhost, policy.name)
            case PolicyDeleted(vhost, name):
                self._remove("policies", vhost, name)
                self._follow_policy(vhost, name)
            case OriginalSet(original):
                self._set_original(original)
            case BindingAdded():
                self._bind(record.binding)
            case BindingRemoved():
                self._unbind([record.binding])
            case _:
                assert_never(record)

    def _add_memory_queue(self, queue: QueueRef) -> None:
        self._add_queue(queue)
        self._add("in_memory", queue.node_id, queue.owner, queue.queue_id)
        self._parts["memory_queue_count"] += 1

    def follow_topic(self, topic: TopicImage) -> None:
        """Take in a topic that is new, or has other settings or more partitions."""
        if (QUEUE, "true") not in topic.overrides:
            self.drop_queue(topic.topic_id)
            return
        config, count = config_of(topic.overrides), len(topic.partitions)
        name = config.name or topic.name
        before = self._parts["queues_by_id"].get(topic.topic_id)
        self._add_queue(
            QueueRef(
                name,
                topic.topic_id,
                config,
                overrides=topic.overrides,
                partitions=count,
                declaration=before and before.declaration,
            )
        )

    def drop_queue(self, queue_id: bytes) -> None:
        queue: QueueRef | None = self._parts["queues_by_id"].get(queue_id)
        if queue is None:
            return
        self._changed_queues[queue_id] = None
        self._remove("queues_by_id", queue_id)
        self._remove("queues", queue.name)
        if not queue.durable:
            self._remove("in_memory", queue.node_id, queue.owner, queue_id)
            self._parts["memory_queue_count"] -= 1
        self._unbind(list(self._at("incoming", (queue.name, False))))

    def drop_queues_of(self, node_id: NodeId) -> None:
        for queue_id in [each for ids in self._at("in_memory", node_id).values() for each in ids]:
            self.drop_queue(queue_id)

    def _set_original(self, original: Original) -> None:
        if original.fields_json:
            self._own("originals")[original.key] = original
        else:
            self._own("originals").pop(original.key, None)

    def _follow_policy(self, vhost: str, name: str) -> None:
        """Only the queues that had the changed policy are matched against all the others."""
        policies = self._at("policies", vhost)
        changed = policies.get(name)
        for queue in list(self._parts["queues"].values()):
            its_vhost, plain = split_name(queue.name)
            if its_vhost != vhost:
                continue
            if queue.policy and queue.policy.name == name:
                self._add_queue(queue)
            elif changed and changed.compiled.matches(plain):
                self._store_queue(_under_policy(queue, {changed, queue.policy or changed}))

    def _add_queue(self, queue: QueueRef) -> None:
        policies = self._at("policies", split_name(queue.name)[0])
        self._store_queue(_under_policy(queue, policies.values()))

    def _store_queue(self, queue: QueueRef) -> None:
        self._changed_queues[queue.queue_id] = None
        self._own("queues")[queue.name] = self._own("queues_by_id")[queue.queue_id] = queue

    def _drop_exchange(self, name: str) -> list[Binding]:
        """Return the bindings to it, which are still to be removed."""
        self._remove("exchanges", name)
        self._drop_outgoing(name)
        return list(self._at("incoming", (name, True)))

    def _bind(self, binding: Binding) -> None:
        if binding.to_exchange:
            self._exchange(binding.destination)
        elif binding.destination not in self._parts["queues"]:
            raise KeyError(binding.destination)
        self._add("outgoing", binding.source, binding.key, binding)
        self._add("incoming", (binding.destination, binding.to_exchange), binding)
        self._parts["bindings_weight"] += binding.weight
        self._count_prefixes(binding.source, [binding], 1)

    def _unbind(self, pending: list[Binding]) -> None:
        """An auto-delete exchange goes with its last binding, and so do the bindings to it."""
        while pending:
            by_source, pending = _grouped(pending, attrgetter("source")), []
            for source, named in by_source.items():
                by_key = self._at("outgoing", source)
                if not (bindings := [each for each in named if each in by_key.get(each.key, ())]):
                    continue
                self._discard(("outgoing", source), attrgetter("key"), bindings)
                self._forget_incoming(bindings)
                if self._at("outgoing", source):
                    self._count_prefixes(source, bindings, -1)
                elif self._exchange(source).auto_delete:
                    pending += self._drop_exchange(source)
                else:
                    self._drop_outgoing(source)

    def _drop_outgoing(self, source: str) -> None:
        self._own("prefixes").pop(source, None)
        by_key = self._own("outgoing").pop(source, {})
        self._forget_incoming(list(chain.from_iterable(by_key.values())))

    def _forget_incoming(self, bindings: list[Binding]) -> None:
        self._discard(("incoming",), attrgetter("destination", "to_exchange"), bindings)
        self._parts["bindings_weight"] -= sum(each.weight for each in bindings)

    def _discard(self, path: tuple[str, ...], key_of: _KeyOf, bindings: list[Binding]) -> None:
        """Take bindings out of the sets below a path. A set goes with its last one."""
        sets = self._own(*path, changes=len(bindings))
        for key, some in _grouped(bindings, key_of).items():
            if len(some) == len(sets[key]):
                del sets[key]
                continue
            kept = self._own(*path, key, changes=len(some))
            for each in some:
                del kept[each]

    def _count_prefixes(self, source: str, bindings: list[Binding], change: int) -> None:
        if self._exchange(source).routing != "topic":
            return
        if prefixes := [prefix for each in bindings for prefix in pattern_prefixes(each.key)]:
            counts = self._own("prefixes", source, changes=len(prefixes))
            for prefix in prefixes:
                counts[prefix] = count = counts.get(prefix, 0) + change
                if not count:
                    del counts[prefix]
            if not counts:
                self._remove("prefixes", source)

    def _exchange(self, name: str) -> Exchange:
        return built_in(name) or self._parts["exchanges"][name]

    def _at(self, *path: Any) -> dict[Any, Any]:
        mapping = self._parts
        for key in path:
            mapping = mapping.get(key, {})
        return mapping

    def _own(self, *path: Any, changes: int = 1) -> dict[Any, Any]:
        """The fields stay plain dicts, because every publish looks into them."""
        mapping = self._parts
        for key in path:
            inner = mapping.get(key, {})
            if id(inner) not in self._copies:
                is_field = mapping is self._parts
                inner = mapping[key] = inner.copy() if is_field else copy_for(inner, changes)
                self._copies[id(inner)] = inner
            mapping = inner
        return mapping

    def _add(self, *path: Any, value: object = None) -> None:
        mapping = self._own(*path[:-1])
        if path[-1] in mapping:
            raise KeyError(path[-1])
        mapping[path[-1]] = value

    def _remove(self, *path: Any) -> None:
        """An inner mapping goes with its last entry."""
        mapping = self._own(*path[:-1])
        del mapping[path[-1]]
        if not mapping and len(path) > 2:
            self._remove(*path[:-1])
