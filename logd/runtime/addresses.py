"""Where the other nodes' peer listeners are, from all that this node knows of them."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from logd.consensus.log_types import Voters
from logd.metadata import ClusterImage, NodeImage
from logd.model.addresses import PeerAddress, PeerAddresses
from logd.model.ids import NodeId


class AddressBook:
    """What a node says itself counts first, then its registration, its voter record, and the
    configuration. Addresses that the cluster has left behind do not count."""

    def __init__(
        self,
        own_id: NodeId,
        own_address: str,
        configured: PeerAddresses,
        announce: Callable[[Mapping[NodeId, str]], None] = lambda _: None,
    ) -> None:
        """`announce` is called with all addresses of others whenever one changes."""
        self._own_id = own_id
        self._own_address = own_address
        self._configured = {each.node_id: each.address for each in configured}
        self._announce = announce
        self._learned: dict[NodeId, str] = {}
        self._heard: dict[NodeId, str] = {}
        self._registered: Mapping[NodeId, NodeImage] = {}
        self._voters: Voters = ()
        self._left_behind: PeerAddresses = ()
        self._known: dict[NodeId, str] = {}
        self._update()

    def of(self, node_id: NodeId) -> str:
        """The address of a node; empty: unknown."""
        return self._own_address if node_id == self._own_id else self._known.get(node_id, "")

    @property
    def known(self) -> PeerAddresses:
        """All of the others that have one."""
        return tuple(PeerAddress(*each) for each in self._known.items())

    def learn(self, node_id: NodeId, address: str) -> None:
        """Take over what another node says about one of which nothing is known here."""
        if address and not self.of(node_id):
            self._learned[node_id] = address
            self._update()

    def hear(self, node_id: NodeId, address: str) -> None:
        """A node has spoken, and says that it is at `address`; empty: its release does not say."""
        if self._heard.get(node_id) == address:
            return
        self._heard[node_id] = address
        if not address or (node_id, address) in self._left_behind:
            # The original of a copy never speaks to it: these addresses are this cluster's own.
            self._left_behind = ()
        self._update()

    def follow(self, image: ClusterImage, voters: Voters, *, is_replay: bool = False) -> None:
        """Take over what is committed, and the voters of the log, committed or not.

        `is_replay`: the node has not caught up, so a change may be older than what it has heard.
        """
        for node_id, before in self._registered.items():
            now = image.nodes.get(node_id)
            has_changed = now is None or now.peer_address != before.peer_address
            if has_changed and (not is_replay or self._heard.get(node_id) == before.peer_address):
                self._heard.pop(node_id, None)
        self._registered, self._voters = image.nodes, voters
        self._update()

    def leave_behind(self, addresses: PeerAddresses) -> None:
        """Never connect to these: the original of this cluster may run there."""
        self._left_behind = addresses
        self._update()

    def has_left(self, address: str) -> bool:
        """Whether a node was at this address before the whole cluster moved."""
        return any(each.address == address for each in self._left_behind)

    def is_left_behind(self, node: NodeImage) -> bool:
        """Whether another node is known only by a registration from before the cluster moved."""
        is_silent = node.node_id != self._own_id and node.node_id not in self._heard
        return is_silent and (node.node_id, node.peer_address) in self._left_behind

    def _update(self) -> None:
        stored = [(each.node_id, each.address) for each in self._voters]
        stored += [(each.node_id, each.peer_address) for each in self._registered.values()]
        known = {
            node_id: address
            for node_id, address in (
                *self._learned.items(),
                *self._configured.items(),
                *stored,
                *self._heard.items(),
            )
            if address and node_id != self._own_id and (node_id, address) not in self._left_behind
        }
        if known != self._known:
            self._known = known
            self._announce(known)
