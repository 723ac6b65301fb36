"""One partition of this node: records in, records out.

Start with `partition`, which serves producers and consumers over a `replica`. `disk_driver` is the
one writer of the data directory. `fetch_session` and `fetch_once` each serve one reader, and
`waiting_readers` lets them share their work.

appending    `batch_checks`, `record_ages`, `record_faults`, `control_types`,
             `budget`, `free_space`, `queued_marker`, `gathered_run`, `acknowledgements`,
             `compressor`
the writer   `disk_operations`, `disk_queue`, `disk_rounds`, `disk_writing`, `work_apart`,
             `ledger_writer`
tails        `commit`, `tail_terms`, `tail_writer`
checkpoints  `journal_checkpoints`, `high_watermark_checkpoint`
reading      `fetch_frames`, `fetch_positions`, `read_once`, `shared_reads`, `reader_listeners`,
             `visible_batches`, `queue_stream`, `tier_reads`
offsets      `offset_lookup`, `log_bounds`, `id_gaps`
values       `assignment`, `outcomes`, `refusals`, `housekeeping`
"""
