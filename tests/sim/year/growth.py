"""The verdict on size: after idle weeks, a node holds no more than after earlier ones."""

from __future__ import annotations

import gc
import itertools
from collections import Counter, deque

_CONTAINERS = (dict, list, set, frozenset, deque, tuple)
_NOT_OF_THE_NODE = ("logd.testing", "logd.storage.memory_files")
#: On one node. A season has about 15 busy days, so one entry for each of them is noticed.
_NOISE = {"entries": 12, "files": 3, "bytes": 1_000}
#: The metadata log rises and falls by up to six entries of 4 KB, which lie between two snapshots.
_SWINGS = {"bytes in raft/log": 24_000, "files in raft/log": 8}
#: What has a bound that this year does not reach.
_BOUNDED = {
    "entries of HandleBudget._open": "the limit of open files",
    "entries of LogBounds._measured": "_REMEMBERED_MS of the monotonic clock",
    "entries of Losses._passed": "an hour of the monotonic clock",
    "entries of Losses._seen": "an hour of the monotonic clock",
    "entries of SnapshotFiles.offsets": "a few for each log, whose files are counted",
    "entries of Unreported._reasons": "UNREPORTED_MAX",
}
#: A compacted log never moves its start, so it keeps every leader epoch that has written to it:
#: an empty batch, and an entry in this table and in two files.
_OF_EPOCHS = {"entries of Segment.epoch_starts"}
_EPOCH_BYTES = 61 + 2 * 12


def measure(process):
    """Return the node's files and bytes by folder, and the entries of its tables by attribute."""
    sizes = Counter()
    _count_files(process.files, "", sizes)
    _count_entries(process.node, sizes)
    for partition in process.node._partitions.all():
        if not partition.config.deletes:
            context = partition.log._context
            sizes[f"bytes in {context.directory}"] -= _EPOCH_BYTES * len(context.epochs.epochs)
    return sizes


def _count_files(files, folder, sizes):
    for entry in files.list_dir(folder):
        if entry.is_dir:
            _count_files(files, f"{folder}/{entry.name}".lstrip("/"), sizes)
        else:
            sizes[f"files in {folder}"] += 1
            sizes[f"bytes in {folder}"] += entry.size


def _count_entries(node, sizes):
    """Walk all that the node refers to, so that a new table is covered without being listed."""
    seen, waiting = set(), deque([("Node", node)])
    while waiting:
        owner, value = waiting.popleft()
        if id(value) in seen:
            continue
        seen.add(id(value))
        kind = type(value)
        if isinstance(value, _CONTAINERS):
            # A tuple is a value, and chance decides whether equal ones are shared.
            if not isinstance(value, tuple):
                sizes[f"entries of {owner}"] += len(value)
            waiting.extend((owner, each) for each in gc.get_referents(value))
        elif kind.__module__.startswith("logd.") and not kind.__module__.startswith(
            _NOT_OF_THE_NODE
        ):
            slots = [name for base in kind.__mro__ for name in getattr(base, "__slots__", ())]
            for name in (*slots, *getattr(value, "__dict__", ())):
                waiting.append((f"{kind.__name__}.{name}", getattr(value, name, None)))


def check_level(seasons, nodes):
    """Raise AssertionError for what has grown in every season, and by more than chance would."""
    growing = []
    for name in sorted(seasons[-1].keys() - _BOUNDED.keys() - _OF_EPOCHS):
        sizes = [season[name] for season in seasons]
        limit = sizes[1] * 1.25 + nodes * _SWINGS.get(name, _NOISE[name.split()[0]])
        if sizes[-1] > limit and all(a < b for a, b in itertools.pairwise(sizes)):
            growing.append(f"{name} {sizes}")
    assert not growing, "\n".join(["grows:", *growing])
