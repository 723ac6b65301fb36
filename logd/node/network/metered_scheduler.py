"""Who uses the loop: the recent rates of each client connection, and of the loop as a whole."""

from __future__ import annotations

import asyncio
from time import monotonic_ns
from typing import Final, NamedTuple

from logd.node.network.client_totals import Total
from logd.node.network.scheduler import Scheduler, Share
from logd.runtime.pacing import Pausing, slices

#: Rates cover the time since the sample before the last: between one and two of these.
_SAMPLE_S: Final = 3.0
_SAMPLES_PER_STEP: Final = 1_000
_USAGES_PER_STEP: Final = 300
#: Rates are taken over at least this time, so that a new connection's first request is no flood.
_SPAN_NS_MIN: Final = 1_000_000_000
#: The estimated cost of a write. Most are made in callbacks that serve many connections.
_WRITE_NS: Final = 5_000
#: Any connection waits now and then. One that does so this often is shown as slowed.
_SLOWED_PER_SECOND: Final = 2


class Usage(NamedTuple):
    """One connection, and its rates over the last seconds."""

    peer: str
    #: The setting under `listeners`.
    port: str
    user: str
    client_id: str
    age_ms: int
    requests_per_second: float
    bytes_in_per_second: float
    bytes_out_per_second: float
    #: From 0 to 1.
    loop_share: float
    #: Whether it keeps waiting for others because it is over its share.
    is_slowed: bool


class _Sample(NamedTuple):
    """The counters of a connection or of the loop at one time."""

    at_ns: int
    cost_ns: int = 0
    requests: int = 0
    bytes_in: int = 0
    bytes_out: int = 0
    times_slowed: int = 0


class _History:
    """The last two samples of something, and when it began."""

    __slots__ = ("begun_ns", "newer", "older")

    def __init__(self, first: _Sample) -> None:
        self.begun_ns = first.at_ns
        self.older = self.newer = first

    def add(self, sample: _Sample) -> None:
        self.older, self.newer = self.newer, sample

    def span_ns(self, now_ns: int) -> int:
        return max(now_ns - self.older.at_ns, _SPAN_NS_MIN)


class MeteredScheduler(Scheduler):
    """The scheduler of a node's clients, with their rates. Use it on the loop's thread only."""

    def __init__(self) -> None:
        super().__init__()
        self._histories: dict[Share, _History] = {}
        self._of_loop = _History(_Sample(monotonic_ns(), self.busy_ns))

    @property
    def busy_share(self) -> float:
        """From 0 to 1, over the last seconds."""
        busy_ns = self.busy_ns - self._of_loop.older.cost_ns
        return min(busy_ns / self._of_loop.span_ns(monotonic_ns()), 1)

    def usage(self) -> Pausing[list[Usage]]:
        found: list[Usage] = []
        for some in slices(self._histories.copy().items(), _USAGES_PER_STEP):
            now_ns = monotonic_ns()
            found += (_usage(share, history, now_ns) for share, history in some)
            yield
        # Costs are partly estimates. Together they cannot be more than the loop has worked.
        total, busy = sum(each.loop_share for each in found), self.busy_share
        if total <= busy:
            return found
        scaled: list[Usage] = []
        for usages in slices(found, _USAGES_PER_STEP):
            scaled += (each._replace(loop_share=each.loop_share * busy / total) for each in usages)
            yield
        return scaled

    def client_totals(self) -> Pausing[list[Total]]:
        """The bytes of each user and client id up to now, the largest first."""
        for some in slices(list(self._histories), _USAGES_PER_STEP):
            for share in some:
                share.add_to_totals()
            yield
        return self.totals.largest_first()

    def byte_rates(self, share: Share) -> tuple[int, int]:
        """What a connection receives and sends in a second; nothing once its socket is closed."""
        if (history := self._histories.get(share)) is None:
            return 0, 0
        usage = _usage(share, history, monotonic_ns())
        return round(usage.bytes_in_per_second), round(usage.bytes_out_per_second)

    def register(self, fileno: int, share: Share) -> None:
        super().register(fileno, share)
        self._histories[share] = _History(_Sample(monotonic_ns()))

    def unregister(self, fileno: int) -> None:
        del self._histories[self.connections[fileno]]
        super().unregister(fileno)

    async def keep_sampling(self) -> None:
        """Run until cancelled. Without it, rates cover the whole life of a connection."""
        while True:
            await asyncio.sleep(_SAMPLE_S)
            self._of_loop.add(_Sample(monotonic_ns(), self.busy_ns))
            for count, (share, history) in enumerate(self._histories.copy().items(), 1):
                history.add(_sample(share, monotonic_ns()))
                # A client with one lasting connection would otherwise seem idle to the table.
                share.add_to_totals()
                if count % _SAMPLES_PER_STEP == 0:
                    await asyncio.sleep(0)


def _sample(share: Share, now_ns: int) -> _Sample:
    parts = (share,) if share.inlet is None else (share, share.inlet)
    cost_ns = requests = times_slowed = 0
    for each in parts:
        cost_ns += each.cost_ns + each.writes * _WRITE_NS
        requests += each.requests
        times_slowed += each.times_slowed
    return _Sample(now_ns, cost_ns, requests, *share.traffic, times_slowed)


def _usage(share: Share, history: _History, now_ns: int) -> Usage:
    now, then, span_ns = _sample(share, now_ns), history.older, history.span_ns(now_ns)
    return Usage(
        share.peer,
        share.port,
        share.user,
        share.client_id,
        (now_ns - history.begun_ns) // 1_000_000,
        (now.requests - then.requests) * 1e9 / span_ns,
        (now.bytes_in - then.bytes_in) * 1e9 / span_ns,
        (now.bytes_out - then.bytes_out) * 1e9 / span_ns,
        (now.cost_ns - then.cost_ns) / span_ns,
        (now.times_slowed - then.times_slowed) * 1e9 / span_ns >= _SLOWED_PER_SECOND,
    )
