"""What the synced part of a journal would put back into a segment.

It reads the bytes by docs/reference/on-disk-format.md, and shares no code with the replay.
Each byte of a journal file is read once, because every acknowledgement asks.
"""

from __future__ import annotations

import struct
from collections import defaultdict
from weakref import WeakKeyDictionary

from logd_wire.checksum import crc32c

FRAME = struct.Struct(">8sIQI")
ENTRY = struct.Struct(">16sIqQqI")
FLOOR_BIT = 1 << 31


class _Read:
    """The entries of one file so far, by log and segment."""

    def __init__(self):
        self.position = 0
        self.entries = defaultdict(list)

    def go_on(self, marker, data):
        while data.startswith(marker, self.position) and len(data) >= self.position + FRAME.size:
            _, crc, sequence, size = FRAME.unpack_from(data, self.position)
            at, end = self.position + FRAME.size, self.position + FRAME.size + size
            if crc32c(data[self.position + 12 : end]) != crc:
                return
            while at < end:
                topic_id, partition, base, position, _, size = ENTRY.unpack_from(data, at)
                at += ENTRY.size + size
                entry = (sequence, position, data[at - size : at])
                self.entries[topic_id, partition, base].append(entry)
            self.position = end


_known = WeakKeyDictionary()


def with_journal(files, key, segment_base, synced):
    """The bytes of a segment after a power loss now and a replay; `synced`: before the replay."""
    before = _known.get(files, {})
    reads = _known[files] = {}
    entries = []
    for name, data in files.synced_files("journal").items():
        read = reads[name] = before.get(name) or _Read()
        read.go_on(bytes.fromhex(name[21:37]), data)
        entries += read.entries.get((*key, segment_base), ())
    if not entries:
        return synced
    floor, restored = _floor(files.synced_files("")["ledger"], key), bytearray(synced)
    for sequence, position, data in entries:
        if sequence >= floor:
            restored += bytes(max(position - len(restored), 0))
            restored[position : position + len(data)] = data
    return restored


def _floor(ledger, key):
    at = ledger.rfind(key[0] + struct.pack(">I", key[1] | FLOOR_BIT))
    verifies = at >= 0 and crc32c(ledger[at : at + 28]).to_bytes(4) == ledger[at + 28 : at + 32]
    return int.from_bytes(ledger[at + 20 : at + 28]) if verifies else 0
