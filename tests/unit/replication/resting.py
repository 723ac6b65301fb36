"""Machines that rest whenever they may, each beside a twin that gets the ordinary events.

While a machine rests, these classes do what a tail does, and the twin must have the same effects.
Once the machine is woken, it must know what its twin knows.
"""

from copy import copy, deepcopy
from dataclasses import replace

from logd.replication import (
    AppendChunk,
    Appended,
    Chunk,
    Copied,
    FollowerAt,
    HighWatermarkMoved,
    OwnEnd,
    SendPosition,
    Shipped,
    Tick,
)
from logd.runtime.replicas.replica import RESTING_LAG_PARTS
from tests.unit.replication.rig import LAG_MS

RESTING_LAG_MS = LAG_MS // RESTING_LAG_PARTS


def state_of(machine, *left_out):
    return {name: getattr(machine, name) for name in machine.__slots__ if name not in left_out}


class Resting:
    """A machine with its `handle` and attributes. `twin` is None while it is awake."""

    def __init__(self, machine):
        self.machine, self.twin = machine, None
        self.now_ms = 0
        #: How many events the machine has not seen.
        self.spared = 0

    def __getattr__(self, name):
        return getattr(self.twin or self.machine, name)

    def handle(self, event):
        self.now_ms = getattr(event, "now_ms", self.now_ms)
        if self.twin is not None:
            if (effects := self._take(event)) is not None:
                assert self.twin.handle(event) == effects, f"{event} needs the machine"
                self.spared += 1
                return effects
            self.wake()
        effects = self.machine.handle(event)
        self._rest()
        return effects

    def _moved(self, end_offset):
        if end_offset <= self._high_watermark:
            return []
        self._high_watermark = end_offset
        return [HighWatermarkMoved(end_offset)]


class RestingLeader(Resting):
    def _rest(self):
        machine = self.machine
        if (followers := machine.may_rest(self.now_ms - RESTING_LAG_MS)) is not None:
            self.twin = deepcopy(machine, {id(machine.assignment): machine.assignment})
            self._shipped = {each.node_id: each for each in followers}
            self._end, self._high_watermark = machine.end_offset, machine.high_watermark

    def _take(self, event):
        shipped = self._shipped
        if isinstance(event, Tick):
            behind = [each for each in shipped.values() if each.end_offset < self._end]
            lags = any(each.caught_up_ms <= self.now_ms - RESTING_LAG_MS for each in behind)
            return None if lags else []
        if isinstance(event, OwnEnd):
            if event.end_offset > self._end:
                self._note_level(shipped)
                self._end = event.end_offset
        elif isinstance(event, FollowerAt) and self._goes_on(event):
            shipped[event.node_id] = shipped[event.node_id]._replace(end_offset=event.end_offset)
        else:
            return None
        return self._moved(min([self._end, *(each.end_offset for each in shipped.values())]))

    def _goes_on(self, event):
        known = self._shipped.get(event.node_id)
        return (
            known is not None
            and (event.node_epoch, event.start_offset) == (known.node_epoch, known.start_offset)
            and event.end_offset > known.end_offset
        )

    def _note_level(self, shipped):
        for node_id, each in shipped.items():
            if each.end_offset >= self._end:
                shipped[node_id] = each._replace(caught_up_ms=self.now_ms)

    def wake(self):
        machine, twin, self.twin = self.machine, self.twin, None
        self._note_level(self._shipped)
        ends = {node: (each.end_offset, each.caught_up_ms) for node, each in self._shipped.items()}
        effects = machine.handle(Shipped(self._end, ends))
        assert effects in ([], [HighWatermarkMoved(self._high_watermark)])
        apart = ("_followers", "_settled_ms", "_needed")
        assert state_of(machine, *apart) == state_of(twin, *apart)
        for node_id, woken in machine._followers.items():
            told = twin._followers[node_id]
            if node_id in ends:
                is_level = woken.end_offset >= self._end
                assert is_level or woken.caught_up_ms <= told.caught_up_ms, "it would stay longer"
                times = ("caught_up_ms", "heard_ms", "heard_end", "grown_ms")
                told = replace(told, **{name: getattr(woken, name) for name in times})
            elif woken.caught_up_ms != told.caught_up_ms:
                # A replica outside the set had all that there was when the rest began.
                assert (woken.caught_up_ms or 0) <= told.caught_up_ms
                told = replace(told, caught_up_ms=woken.caught_up_ms)
            assert woken == told


class RestingFollower(Resting):
    def _rest(self):
        if (ends := self.machine.may_rest()) is not None:
            self.twin = copy(self.machine)
            self._end, self._start, self._told = ends
            self._high_watermark, self._is_writing = self.machine.high_watermark, False

    def _take(self, event):
        epoch = self.machine._leader_epoch
        if isinstance(event, Appended) and self._is_writing and event.last_epoch == epoch:
            self._end, self._is_writing = event.end_offset, False
            return [*self._moved(min(self._told, self._end)), SendPosition(self._end, epoch)]
        if (
            not isinstance(event, Chunk)
            or self._is_writing
            or event.diverging
            or event.too_low
            or event.refused
            or event.leader_epoch != epoch
            or event.log_start_offset > self._start
            or event.forgotten_end > self._end
        ):
            return None
        self._told, self._is_writing = event.high_watermark, bool(event.size_bytes)
        return self._moved(min(self._told, self._end)) + [AppendChunk(0)] * self._is_writing

    def wake(self):
        machine, twin, self.twin = self.machine, self.twin, None
        effects = machine.handle(Copied(self._end, self._told, self._is_writing))
        assert effects in ([], [HighWatermarkMoved(self._high_watermark)])
        assert state_of(machine, "_leader_start") == state_of(twin, "_leader_start")
        assert max(machine._leader_start, twin._leader_start) <= self._start, "a trim is missed"
