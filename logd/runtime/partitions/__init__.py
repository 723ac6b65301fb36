"""All partitions of this node, kept in step with the metadata. Start with `partitions`.

their owner       `partitions`
checkpoints       `recovery_points`, `high_watermark_checkpoint`
memory            `producer_cache`
reports           `partition_stats`, `damage_reports`
backups, mirrors  `log_copies`
"""
