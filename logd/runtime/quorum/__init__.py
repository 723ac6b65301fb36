"""Consensus over its files, and the cluster's metadata, on which it agrees.

`consensus_driver` runs Raft over the files of `raft_store` and `snapshots`; `metadata_driver`
applies what is committed; `controller` runs on the leader. `levels` raises the cluster's level.
"""
