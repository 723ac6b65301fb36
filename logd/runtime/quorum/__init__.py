"""Consensus over its files, and the cluster's metadata, on which it agrees.

`consensus_driver` runs Raft over the files of `raft_store` and `snapshots`; `metadata_driver`
applies what is committed; `controller` runs on the leader. `levels` waits for its metadata.

consensus   `log_member`, `pending`, `voters`, `hard_state`
snapshots   `snapshot_taker`, `snapshot_transfer`, `image_codec`
the leader  `leader_calls`, `evictor`
records     `record_codec`, `record_descriptions`, `raft_reading`
damage      `raft_damage`, `salvage`
"""
