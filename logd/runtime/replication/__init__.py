"""Copies partitions from their leaders to their followers. See docs/internals/replication.md.

`replica_server` runs on the leader, and `replica_fetcher` on the follower.

the leader    `replica_server`, `replica_feed`, `replica_reads`, `replica_progress`, `chunk_size`,
              `move_limit`
the follower  `replica_fetcher`
in-sync sets  `isr_proposals`, `ticks`
"""
