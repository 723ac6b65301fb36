"""Bugs planted into transactions: each is found by one of the first 50 short seeds.

When the source has changed and an anchor is gone, the test fails: move the bug to where its rule
lives now.
"""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

import pytest

from tests.sim.seeds import FEW_FROM
from tests.support.planting import ROOT
from tests.support.samples import sampled
from tests.support.sim_planting import check_found, plant_in_copy

COPIED = (
    "tests/__init__.py",
    "tests/sim",
    "tests/support",
    "tests/unit/__init__.py",
    "tests/unit/wire",
)
#: Without it, an editable install gives the copy the compiled codec of another checkout.
COMPILED = tuple(str(it.relative_to(ROOT)) for it in ROOT.glob("client/logd_wire/*.so"))

MACHINE = "logd/transactions/machine.py"
ADMISSION = "logd/runtime/transactions/admission.py"
WRITER = "logd/runtime/transactions/marker_writer.py"
DRIVER = "logd/runtime/transactions/driver.py"
OPEN = "logd/storage/open_transactions.py"
ABORTED = "logd/storage/aborted.py"
REWRITE = "logd/storage/cleaner/rewrite.py"
SESSION = "logd/runtime/records/fetch_session.py"
PENDING = "logd/groups/pending.py"
GROUPS = "logd/runtime/groups/coordinator.py"
ISOLATION = "client/logd_wire/isolation.py"
CLIENT = "client/logd_client/_core/transaction.py"
ENGINE = "client/logd_client/_engine/transactional.py"
SPAN = "client/logd_client/_consumer/span.py"


class Bug(NamedTuple):
    """`faults`: the only ones. `found_as`: a pattern of anomalies. `seed` has found it last."""

    name: str
    file: str
    anchor: str
    planted: str
    faults: str
    found_as: str
    seed: int


BUGS = (
    Bug(
        "a repeated commit is done whatever the outcome",
        MACHINE,
        "            if is_done:\n",
        "            if True:\n",
        "abort,late_ends",
        "lost-commit",
        0,
    ),
    Bug(
        "a marker counts before it is committed",
        OPEN,
        "if high_watermark > self.last_marker:",
        "if True:",
        "slow_disk,transfer",
        "wrong-stable-end",
        0,
    ),
    Bug(
        "an abort leaves its offsets pending",
        PENDING,
        "            yield Forgotten(key)",
        "                yield Forgotten(key)",
        "abort",
        "stable-end-hangs",
        12,
    ),
    Bug(
        "an abort stores its offsets",
        PENDING,
        "            if commit:",
        "            if True:",
        "abort",
        "wrong-offset",
        0,
    ),
    Bug(
        "a commit forgets its offsets",
        PENDING,
        "                yield pending.offset\n",
        "",
        "kill_client",
        "wrong-offset",
        0,
    ),
    Bug(
        "offsets pass the gate unasked",
        GROUPS,
        "    if request.transaction is not None:\n        await admit",
        "    if False:\n        await admit",
        "late_offsets",
        "stable-end-hangs",
        12,
    ),
    Bug(
        "an aborted input is not read again",
        SPAN,
        "            self._reading.roll_back(reader, None if in_doubt else start)\n",
        "",
        "abort,late_ends",
        "counted-never",
        14,
    ),
    Bug(
        "a timeout commits",
        MACHINE,
        "_ended(self.entry(name), commit=False,",
        "_ended(self.entry(name), commit=True,",
        "kill_client",
        "untrue-answer|early-read",
        1,
    ),
    Bug(
        "nothing times out",
        MACHINE,
        "if deadline_ms <= now_ms and name not in self._owed:",
        "if False:",
        "kill_client",
        "stable-end-hangs",
        1,
    ),
    Bug(
        "a new instance commits what is open",
        MACHINE,
        "            entry = _ended(entry, commit=False, raises_epoch=True)",
        "            entry = _ended(entry, commit=True, raises_epoch=True)",
        "kill_client",
        "untrue-answer|torn|early-read",
        0,
    ),
    Bug(
        "a new instance is not told of the last transaction",
        MACHINE,
        "wall_ms, Initialized(entry.producer, entry.last))",
        "wall_ms, Initialized(entry.producer, None))",
        "kill_client",
        "untrue-answer",
        0,
    ),
    Bug(
        "an old epoch holds the id",
        MACHINE,
        "if producer != entry.producer or producer.epoch",
        "if producer[0] != entry.producer[0] or producer.epoch",
        "twin,late_ends",
        "end-refused|stable-end-hangs",
        0,
    ),
    Bug(
        "an empty abort keeps the epoch",
        MACHINE,
        "producer=_raised(producer), said=producer",
        "producer=producer, said=None",
        "late_batches,late_additions",
        "joined",
        3,
    ),
    Bug(
        "an old connection is heard",
        MACHINE,
        "        self._heard[name] = connection\n",
        "",
        "late_ends",
        "both-markers",
        23,
    ),
    Bug(
        "a partition replaces those added before",
        MACHINE,
        "sorted([*entry.partitions, *new])",
        "sorted(new)",
        "reset",
        "stable-end-hangs",
        15,
    ),
    Bug(
        "one marker completes a transaction",
        MACHINE,
        "        del owed[partition]\n        if not owed:",
        "        del owed[partition]\n        if True:",
        "late_markers",
        "stable-end-hangs",
        12,
    ),
    Bug(
        "a coordinator forgets that it committed",
        MACHINE,
        "Verdict.COMMITTED if entry.last.committed else Verdict.ABORTED",
        "Verdict.ABORTED",
        "lost_marker",
        "lost-commit",
        19,
    ),
    Bug(
        "a new coordinator sends no markers",
        WRITER,
        "dict.fromkeys(machine.owing)",
        "{}",
        "kill_coordinator,late_markers",
        "stable-end-hangs",
        2,
    ),
    Bug(
        "a failed marker counts as written",
        WRITER,
        "[each is None for each in errors]",
        "[True for each in errors]",
        "late_markers,kill",
        "both-markers",
        27,
    ),
    Bug(
        "a failed marker is not sent again",
        WRITER,
        "        self._taken.difference_update(self._failed)\n",
        "",
        "late_markers",
        "writers end",
        2,
    ),
    Bug(
        "a call that was given up is not told to leaders",
        WRITER,
        "            self._given_up = max(self._given_up, serial.number)\n",
        "",
        "late_markers",
        "early-read",
        2,
    ),
    Bug(
        "a deleted partition is waited for",
        WRITER,
        "[_leader_of(image, each.partition) is None for each in markers]",
        "[False for each in markers]",
        "remake_topic",
        "writers end",
        23,
    ),
    Bug(
        "the first record of an id is loaded",
        DRIVER,
        "latest[stored[0]] = stored[1]",
        "latest.setdefault(stored[0], stored[1])",
        "kill_coordinator",
        "joined|untrue-answer|torn",
        15,
    ),
    Bug(
        "a late marker is taken",
        ADMISSION,
        "if is_late and marker.ended_epoch == producer.epoch:",
        "if False:",
        "late_markers",
        "early-read",
        2,
    ),
    Bug(
        "an answer counts though a marker came between",
        ADMISSION,
        "if producer.ended_epoch < epoch and producer",
        "if producer",
        "late_additions,abort,kill_client",
        "stable-end-hangs",
        10,
    ),
    Bug(
        "a leftover is aborted unasked",
        ADMISSION,
        "            await self._leftovers.end_if_known(partition, older, number)\n",
        "",
        "lost_marker",
        "lost-commit",
        23,
    ),
    Bug(
        "the stable end is that of the newest transaction",
        OPEN,
        "self._oldest = min(self._oldest, base_offset)",
        "self._oldest = base_offset",
        "reset",
        "stable-end-back|wrong-stable-end|aborted-read",
        15,
    ),
    Bug(
        "a marker releases every transaction",
        OPEN,
        "last_marker)\n        self._oldest = next(iter(self._held.values()), OFFSET_MAX)",
        "last_marker)\n        self._oldest = OFFSET_MAX",
        "reset",
        "wrong-stable-end|aborted-read|early-read",
        15,
    ),
    Bug(
        "a snapshot holds no reader back",
        OPEN,
        "if held_from >= 0:",
        "if False:",
        "stop",
        "wrong-stable-end|aborted-read",
        15,
    ),
    Bug(
        "the search for aborts ends at the first",
        ABORTED,
        "if stable_ends[at] >= end:",
        "if True:",
        "reset",
        "aborted-read|missed-read",
        15,
    ),
    Bug(
        "readers are not told of aborts",
        SESSION,
        "view.aborted(offset, next_offset) if subscription.committed else ()",
        "()",
        "reset",
        "aborted-read",
        15,
    ),
    Bug(
        "readers go to the high watermark",
        SESSION,
        "item.partition.readable_end(item.committed)",
        "item.partition.high_watermark",
        "reset",
        "aborted-read|early-read",
        15,
    ),
    Bug(
        "a reader drops what precedes an abort",
        ISOLATION,
        "spans[-1][0] <= header.last_offset if spans else False",
        "bool(spans)",
        "reset",
        "missed-read",
        15,
    ),
    Bug(
        "the cleaner keeps aborted records",
        REWRITE,
        "if self._is_aborted(header):\n            return",
        "if False:\n            return",
        "compaction",
        "aborted-read",
        15,
    ),
    Bug(
        "aborted records displace committed ones",
        REWRITE,
        "if self._is_aborted(header):\n                    continue",
        "if False:\n                    continue",
        "compaction",
        "missed-read",
        25,
    ),
    Bug(
        "a commit does not wait for its records",
        ENGINE,
        "                await self.flush()\n",
        "                pass\n",
        "late_batches",
        "lost-commit",
        15,
    ),
    Bug(
        "a refused commit counts as done",
        CLIENT,
        "self.translated(error)\n            self._decide(progress, committed=False)",
        "self.translated(error)\n            self._decide(progress, committed=True)",
        "abort,late_ends",
        "lost-commit",
        15,
    ),
)


def test_every_bug_has_its_place() -> None:
    assert [it.name for it in BUGS if (ROOT / it.file).read_text().count(it.anchor) != 1] == []


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("bug", sampled(BUGS, first=1), ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    plant_in_copy(bug, bug.file, tmp_path, COPIED + COMPILED)

    def check(seeds: str) -> None:
        arguments = ["--seeds", seeds, "--faults", bug.faults]
        check_found(tmp_path, "tests.sim.transactions.run", arguments, bug.found_as, timeout_s=280)

    try:
        check(str(FEW_FROM + bug.seed))
    except AssertionError:
        # Any change of the code changes what a seed does.
        check(f"{FEW_FROM}:{FEW_FROM + 50}")
