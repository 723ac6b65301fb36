"""A moderate, steady load that spreads over many partitions or queues."""
