"""What one request may ask of a node, on any protocol.

Limits that clients check too are in `logd_wire.limits`; configurable ones are `limits.*` settings.
"""

from __future__ import annotations

from typing import Final

from logd_wire.limits import MIB

# Records.
PRODUCE_BATCHES_MAX: Final = 10_000
APPEND_RECORDS_MAX: Final = 10_000
READ_RECORDS_MAX: Final = 10_000
#: Encoded bytes taken from the log for a single read.
READ_BYTES_MAX: Final = MIB
READ_WAIT_MS_MAX: Final = 30_000
FETCH_WAIT_MS_MAX: Final = 60_000
OFFSET_QUERIES_MAX: Final = 10_000

# Topics.
TOPICS_MAX: Final = 10_000
REASSIGNED_PARTITIONS_MAX: Final = 1_000
#: Replicas are held by nodes, whose number is far below this.
REPLICATION_FACTOR_MAX: Final = 100
CONFIG_ENTRIES_MAX: Final = 100
CONFIG_KEY_CHARACTERS_MAX: Final = 100
CONFIG_VALUE_CHARACTERS_MAX: Final = 4_096
#: Shorter than clients wait for an answer; they ask again.
COMPACT_WAIT_MS_MAX: Final = 20_000

# Groups.
SUBSCRIBED_TOPICS_MAX: Final = 1_000
GROUP_PARTITIONS_MAX: Final = 10_000
GROUP_PROTOCOLS_MAX: Final = 32
LEAVING_MEMBERS_MAX: Final = 10_000

# The metadata log. A page has at least one entry, whatever its size.
RAFT_PAGE_ENTRIES_MAX: Final = 1_000
RAFT_PAGE_BYTES_MAX: Final = MIB
