"""Replay of exchanges, queues and bindings. Only the mappings on a changed path are copied."""

from __future__ import annotations

from dataclasses import fields
from functools import lru_cache
from typing import Any, assert_never

from logd.metadata.image import TopicImage
from logd.metadata.records import (
    BindingAdded,
    BindingRemoved,
    ExchangeDeclared,
    ExchangeDeleted,
    MemoryQueueDeclared,
    MemoryQueueDeleted,
    Overrides,
    TopologyRecord,
)
from logd.model.ids import NodeId
from logd.model.queue_config import QUEUE, QueueConfig, parse_queue_config
from logd.model.topology import Binding, Exchange, QueueRef, Topology, built_in, pattern_prefixes

_PARTS = tuple(each.name for each in fields(Topology) if each.compare)


@lru_cache(maxsize=256)
def _config(overrides: Overrides) -> QueueConfig:
    return parse_queue_config(dict(overrides)) or QueueConfig()


class TopologyDraft:
    """A topology that is being changed. A path is a field's name and the keys below it."""

    def __init__(self, topology: Topology) -> None:
        self._before = topology
        self._parts: dict[str, Any] = {name: getattr(topology, name) for name in _PARTS}
        #: The mappings that this draft has copied, by `id`.
        self._copies: dict[int, object] = {}

    def freeze(self) -> Topology:
        return Topology(**self._parts) if self._copies else self._before

    def apply(self, record: TopologyRecord) -> None:
        """Raises KeyError for a record that contradicts the topology."""
        match record:
            case ExchangeDeclared():
                self._add("exchanges", record.exchange.name, value=record.exchange)
            case ExchangeDeleted():
                self._unbind(self._drop_exchange(record.name))
            case MemoryQueueDeclared(queue_id, name, node_id, overrides, owner):
                config = _config(overrides)
                self._add_queue(QueueRef(name, queue_id, config, node_id, owner, overrides))
                self._add("in_memory", node_id, owner, queue_id)
                self._parts["memory_queue_count"] += 1
            case MemoryQueueDeleted():
                self.drop_queue(record.queue_id)
            case BindingAdded():
                self._bind(record.binding)
            case BindingRemoved():
                self._unbind([record.binding])
            case _:
                assert_never(record)

    def follow_topic(self, topic: TopicImage) -> None:
        """Take in a topic that is new, or has other settings or more partitions."""
        if (QUEUE, "true") not in topic.overrides:
            self.drop_queue(topic.topic_id)
            return
        config, count = _config(topic.overrides), len(topic.partitions)
        name = config.name or topic.name
        self._add_queue(
            QueueRef(name, topic.topic_id, config, overrides=topic.overrides, partitions=count)
        )

    def drop_queue(self, queue_id: bytes) -> None:
        queue: QueueRef | None = self._parts["queues_by_id"].get(queue_id)
        if queue is None:
            return
        self._remove("queues_by_id", queue_id)
        self._remove("queues", queue.name)
        if not queue.durable:
            self._remove("in_memory", queue.node_id, queue.owner, queue_id)
            self._parts["memory_queue_count"] -= 1
        self._unbind(list(self._at("incoming", (queue.name, False))))

    def drop_queues_of(self, node_id: NodeId) -> None:
        for queue_id in [each for ids in self._at("in_memory", node_id).values() for each in ids]:
            self.drop_queue(queue_id)

    def _add_queue(self, queue: QueueRef) -> None:
        self._own("queues")[queue.name] = self._own("queues_by_id")[queue.queue_id] = queue

    def _drop_exchange(self, name: str) -> list[Binding]:
        """Return its bindings, which are still to be removed."""
        self._remove("exchanges", name)
        self._own("prefixes").pop(name, None)
        outgoing = [each for same in self._at("outgoing", name).values() for each in same]
        return [*outgoing, *self._at("incoming", (name, True))]

    def _bind(self, binding: Binding) -> None:
        if binding.to_exchange:
            self._exchange(binding.destination)
        elif binding.destination not in self._parts["queues"]:
            raise KeyError(binding.destination)
        self._add("outgoing", binding.source, binding.key, binding)
        self._add("incoming", (binding.destination, binding.to_exchange), binding)
        self._parts["bindings_weight"] += binding.weight
        self._count_prefixes(binding, 1)

    def _unbind(self, pending: list[Binding]) -> None:
        """An auto-delete exchange goes with its last binding, and so do the bindings to it."""
        while pending:
            binding = pending.pop()
            source = binding.source
            if binding not in self._at("outgoing", source, binding.key):
                continue
            self._remove("outgoing", source, binding.key, binding)
            self._remove("incoming", (binding.destination, binding.to_exchange), binding)
            self._parts["bindings_weight"] -= binding.weight
            if exchange := self._parts["exchanges"].get(source) or built_in(source):
                self._count_prefixes(binding, -1)
                if exchange.auto_delete and not self._at("outgoing", source):
                    pending += self._drop_exchange(source)

    def _count_prefixes(self, binding: Binding, change: int) -> None:
        if self._exchange(binding.source).routing == "topic":
            for prefix in pattern_prefixes(binding.key):
                counts = self._own("prefixes", binding.source)
                counts[prefix] = counts.get(prefix, 0) + change
                if not counts[prefix]:
                    self._remove("prefixes", binding.source, prefix)

    def _exchange(self, name: str) -> Exchange:
        return built_in(name) or self._parts["exchanges"][name]

    def _at(self, *path: Any) -> dict[Any, Any]:
        mapping = self._parts
        for key in path:
            mapping = mapping.get(key, {})
        return mapping

    def _own(self, *path: Any) -> dict[Any, Any]:
        mapping = self._parts
        for key in path:
            inner = mapping.get(key, {})
            if id(inner) not in self._copies:
                inner = mapping[key] = inner.copy()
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
