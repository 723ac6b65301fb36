"""The storage engine: partition logs, ledger and data directory over a small file protocol.

Start with `growing_log` and `partition_log`, the writer's side of one log, and `reader`, its view.
docs/reference/on-disk-format.md describes the bytes.

appending       `writing`, `copying`, `first_batch`, `sync`, `epochs`, `producers`, `lazy_file`,
                `planned_write`, `sequence_gaps`
transactions    `open_transactions`, `aborted`
segments        `segment`, `segment_list`, `log_context`, `config`
reading         `segment_reader`, `time_lookup`, `time_blocks`, `no_wait`
the journal     `journal`, `journaling`, `journal_format`, `replay`
opening         `log_lifecycle`, `recovery`, `crash_suffix`, `walk`, `scan`, `recovery_point`
bad bytes       `damage`, `holes`, `scrubbing`, `rebuilding`
deleting        `retention`, `retention_check`, `clock_guard`, `truncation`, `deletion`, `cleaner`,
                `pinned_offsets`
the tier        `tier_objects`, `tier_chain`
small files     `layout`, `sidecar`, `checkpoint`, `snapshots`, `idle_producers`, `columns`
the whole node  `data_dir`, `ledger`, `high_watermarks`, `handles`, `probe`
file systems    `files` is the protocol; `real_files` and `memory_files` implement it
offline tools   `dump`, `inspect`, `restored_files`, `stopped_logs`
"""

from __future__ import annotations

from logd.storage.cleaner import (
    CleaningError,
    CleaningPlan,
    CleaningResult,
    CleaningStatus,
    Verdict,
)
from logd.storage.clock_guard import ClockGuard, load_clock, store_clock
from logd.storage.config import LogConfig
from logd.storage.copying import append_copied, begin_copied, begins_epoch
from logd.storage.damage import Damage
from logd.storage.data_dir import DataDirectory
from logd.storage.files import (
    Files,
    is_no_space,
    join,
    pwrite_all,
    read_all,
    remove_tree,
    write_atomic,
    write_synced,
)
from logd.storage.handles import HandleBudget, HandleCache
from logd.storage.high_watermarks import load_high_watermarks, store_high_watermarks
from logd.storage.journal import Frame, Journal
from logd.storage.journal_format import MARKER_BYTES
from logd.storage.journaling import UnsyncedSpans
from logd.storage.ledger import Ledger, LogKey
from logd.storage.log_lifecycle import (
    create_log,
    forget_partition,
    open_partition,
    set_aside_unknown,
)
from logd.storage.memory_files import MemoryFiles
from logd.storage.partition_log import PartitionLog
from logd.storage.pinned_offsets import PinnedOffsets
from logd.storage.planned_write import PlannedWrite
from logd.storage.reader import AppendTimes, LogView
from logd.storage.real_files import RealFiles
from logd.storage.recovery import RecoveryReport
from logd.storage.replay import Replay
from logd.storage.retention import DeletedSegment, Moment, RetentionStatus
from logd.storage.segment_reader import ReadResult
from logd.storage.sync import SyncPoint
from logd.storage.writing import Appended, AppendedWithTime

__all__ = [
    "MARKER_BYTES",
    "AppendTimes",
    "Appended",
    "AppendedWithTime",
    "CleaningError",
    "CleaningPlan",
    "CleaningResult",
    "CleaningStatus",
    "ClockGuard",
    "Damage",
    "DataDirectory",
    "DeletedSegment",
    "Files",
    "Frame",
    "HandleBudget",
    "HandleCache",
    "Journal",
    "Ledger",
    "LogConfig",
    "LogKey",
    "LogView",
    "MemoryFiles",
    "Moment",
    "PartitionLog",
    "PinnedOffsets",
    "PlannedWrite",
    "ReadResult",
    "RealFiles",
    "RecoveryReport",
    "Replay",
    "RetentionStatus",
    "SyncPoint",
    "UnsyncedSpans",
    "Verdict",
    "append_copied",
    "begin_copied",
    "begins_epoch",
    "create_log",
    "forget_partition",
    "is_no_space",
    "join",
    "load_clock",
    "load_high_watermarks",
    "open_partition",
    "pwrite_all",
    "read_all",
    "remove_tree",
    "set_aside_unknown",
    "store_clock",
    "store_high_watermarks",
    "write_atomic",
    "write_synced",
]
