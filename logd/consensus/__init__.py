"""Consensus: a Raft core without I/O, and the interface that the runtime builds on it.

Start with `raft`, which shows the driver's loop, and `roles`, which lists states and events. Users
of the replicated log need only `api`.

in every role  `member`, `log`, `outgoing`, `catch_up`, `checks`, `quorum`
by role        `follower`, `election`, `leader` (with `progress`, `reads`, `rounds`)
values         `messages`, `log_types`, `ready`, `timing`
"""
