"""The one writer of a data directory: it appends in rounds, and syncs each round once.

Start with `disk_driver`, and docs/internals/write-path.md.

the driver     `disk_driver`
what waits     `disk_operations`, `disk_queue`, `gathered_run`, `control_types`
a round        `disk_rounds`, `disk_writing`, `commit`, `free_space`
beside rounds  `work_apart`, `ledger_writer`, `tail_writer`, `journal_checkpoints`
"""
