"""Many small producers on many partitions, with the groups that read them."""
