"""What a node tells monitoring tools of itself, of the metadata quorum and of its AMQP clients."""

from __future__ import annotations

from typing import NamedTuple


class ConsumerStatus(NamedTuple):
    """One consumer of a channel."""

    tag: str
    #: The full name.
    queue: str
    no_ack: bool
    exclusive: bool
    #: For these two, 0 is no limit.
    prefetch: int
    timeout_ms: int
    priority: int
    #: False: it waits behind a single active consumer, or may do so.
    active: bool


class ChannelStatus(NamedTuple):
    """One open channel."""

    number: int
    confirms: bool
    transactional: bool
    #: The limit of each new consumer, and of all together; 0: none.
    prefetch: int
    global_prefetch: int
    unacknowledged: int
    unconfirmed: int
    consumers: tuple[ConsumerStatus, ...]


class ConnectionStatus(NamedTuple):
    """One AMQP connection that has logged in."""

    #: `HOST:PORT` of the two ends.
    client: str
    server: str
    user: str
    vhost: str
    software: str
    #: The name that the application has chosen, if any.
    label: str
    tls: bool
    blocked: bool
    connected_ms: int
    heartbeat_s: int
    channel_max: int
    frame_max: int
    bytes_in: int
    bytes_out: int
    bytes_in_per_second: int
    bytes_out_per_second: int
    channel_count: int
    #: Empty unless they were asked for.
    channels: tuple[ChannelStatus, ...]


class ListenerStatus(NamedTuple):
    """One socket on which a node accepts AMQP connections."""

    host: str
    port: int
    tls: bool


class NodeStatus(NamedTuple):
    """A node's process, disk and AMQP port. None: its system does not tell."""

    uptime_ms: int
    connection_count: int
    channel_count: int
    free_bytes_min: int
    free_bytes: int | None
    resident_bytes: int | None
    open_files: int | None
    open_files_max: int | None
    listeners: tuple[ListenerStatus, ...]
    tier_location: str = ""


class QuorumMember(NamedTuple):
    """One voter or observer of the metadata log. What is unknown is empty, or None."""

    node_id: int
    directory_id: bytes
    #: Of its peer listener.
    address: str
    is_voter: bool
    end_index: int | None


class QuorumStatus(NamedTuple):
    """The metadata quorum as one node sees it. Only the leader knows where other logs end."""

    leader_id: int | None
    term: int
    commit_index: int
    members: tuple[QuorumMember, ...]
