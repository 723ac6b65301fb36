"""The search for a read's aborted transactions, in a log in memory."""

from __future__ import annotations

import random
import time
from functools import partial
from statistics import median

from logd_wire import BatchBuilder, Compression, read_header
from logd_wire.control import encode_marker

from bench.runs import RunError
from bench.transactions.lanes import ABORTED_IN_A_READ
from logd.storage import LogConfig, MemoryFiles, create_log

_SEARCHES = 2_000
#: Producer ids.
_LONG, _SHORT = 1, 2


class AbortedLog:
    """A log of so many aborted transactions, each of one batch and its marker.

    With `long`, one more lasts from its start to its end, so that no search stops early.
    """

    def __init__(self, count: int, *, long: bool) -> None:
        self._count, self._long = count, long
        self._log = create_log(MemoryFiles(), "aborted", LogConfig())
        builder = BatchBuilder(Compression.NONE, 1_000)
        builder.append(0, None, b"aborted", ())
        build = partial(builder.build, producer_epoch=0, transactional=True)
        self._append(build(producer_id=_LONG, base_sequence=0, transactional=long))
        for sequence in range(count):
            self._append(build(producer_id=_SHORT, base_sequence=sequence))
            self._append(encode_marker(_SHORT, 0, False, 0))
        if long:
            self._append(encode_marker(_LONG, 0, False, 0))

    def _append(self, batch: bytes) -> None:
        self._log.append(batch, read_header(batch), leader_epoch=0, now_ms=0)

    def measure(self) -> dict[str, float]:
        """The median of searches at random offsets, in µs."""
        view, times_ns = self._log.view, []
        for _ in range(_SEARCHES):
            start = 1 + 2 * random.randrange(self._count - ABORTED_IN_A_READ)
            begin_ns = time.perf_counter_ns()
            found = view.aborted(start, start + 2 * (ABORTED_IN_A_READ - self._long))
            times_ns.append(time.perf_counter_ns() - begin_ns)
            if len(found) != ABORTED_IN_A_READ:
                raise RunError(f"{len(found)} of {ABORTED_IN_A_READ} were found at offset {start}")
        return {"us": median(times_ns) / 1e3, "among": self._count}
