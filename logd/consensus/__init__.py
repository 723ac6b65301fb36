"""Consensus: a Raft core without I/O, and the interface that the runtime builds on it.

Start with `raft`, which shows the driver's loop, and `roles`, which lists states and events. Users
of the replicated log need only `api`.

in every role  `member`, `log`, `outgoing`, `catch_up`
by role        `follower`, `election`, `leader` (with `progress`, `reads`, `rounds`)
values         `messages`, `log_types`, `ready`, `timing`
"""

from __future__ import annotations

from logd.consensus.api import Committed, Consensus, StateMachine
from logd.consensus.checks import ENTRY_BYTES_MAX
from logd.consensus.log_types import Entry, Identity, Role
from logd.consensus.raft import RaftCore
from logd.consensus.ready import PeerProgress, Ready
from logd.consensus.timing import RaftTiming

__all__ = [
    "ENTRY_BYTES_MAX",
    "Committed",
    "Consensus",
    "Entry",
    "Identity",
    "PeerProgress",
    "RaftCore",
    "RaftTiming",
    "Ready",
    "Role",
    "StateMachine",
]
