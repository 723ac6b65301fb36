"""Tiered storage: the older records of a topic, in a bucket. See docs/internals/tier.md.

keeper       all tiered partitions of the node, and what it reports of them; start here
tiered_log   one partition's tier as its readers and its log see it
downloads    the objects, indexes and blocks that readers wait for
cache        the memory for blocks
uploader     what a leader uploads, and what retention then removes
uplink       how much the node uploads at a time
sweeping     the deletion of objects
ownership    whether this cluster, or a copy of it, may change the bucket
requests     the bucket's requests, counted and bounded
context      what all of these share
"""
