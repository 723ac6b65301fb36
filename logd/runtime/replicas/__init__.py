"""This node's replica of one partition.

`Partition` is what producers and consumers see of it, and `Replica` its role in replication.

the classes  `partition`, `replica`
checks       `batch_checks`, `record_ages`, `record_faults`, `compressor`, `tail_terms`
appending    `queued_marker`, `acknowledgements`, `id_gaps`
the tier     `tier_reads`
values       `assignment`, `outcomes`, `refusals`
"""
