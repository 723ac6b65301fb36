"""Topologies for tests, built by the metadata machine."""

from __future__ import annotations

from itertools import count

from logd.metadata import AddVoter
from logd.metadata.topology import ChangeBinding, DeclareExchange, DeclareQueue
from logd.model.amqp_properties import encode_properties
from logd.model.declarations import binding_arguments, kept_arguments, queue_settings
from logd.model.routing import route
from logd.model.topology import Binding, Exchange
from tests.unit.metadata.samples import machine_with_nodes, registration, run, unfence


class Declarer:
    def __init__(self, *nodes):
        self.machine, self._ids = machine_with_nodes(replication_factor_max=3), count(1)
        for node in nodes or (1,):
            self.start(node)
            self.run(AddVoter(node))

    @property
    def topology(self):
        return self.machine.image.topology

    def start(self, node, incarnation="1"):
        self.run(registration(node, incarnation))
        unfence(self.machine, node)

    def new_id(self):
        return next(self._ids).to_bytes(16)

    def run(self, command):
        self.last = command
        return run(self.machine, command)

    def exchange(self, name, kind="fanout", **fields):
        self.run(DeclareExchange(Exchange(name, kind, **fields), self.new_id()))

    def queue(self, name, arguments=None, *, node=1, owner=b""):
        """`node` None: a durable queue."""
        settings = queue_settings(name, arguments or {}, durable=node is None, auto_delete=False)
        where = () if node is None else (node, self.machine.image.nodes[node].node_epoch, owner)
        kept = kept_arguments(arguments or {})
        self.run(DeclareQueue(self.new_id(), name, settings, *where, arguments=kept))
        return self.topology.queue_named(name)

    def bind(self, source, destination, key="", arguments=None, *, bound=True):
        """A destination that is no exchange is a queue, which is declared if it is missing."""
        to_exchange = destination in self.topology.exchanges
        if not to_exchange:
            self.queue(destination)
        binding = Binding(source, destination, key, binding_arguments(arguments or {}), to_exchange)
        self.run(ChangeBinding(binding, bound, self.new_id()))

    def routed(self, exchange, key="", *more_keys, headers=None):
        properties = encode_properties({} if headers is None else {"headers": headers})
        queues = route(self.topology, exchange, key, properties, more_keys)
        return sorted(queue.name for queue in queues)
