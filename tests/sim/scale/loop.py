"""A virtual loop that measures the CPU time of each node, and can make the node wait for it."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict, deque
from dataclasses import dataclass, field

from logd.testing.disk import SimDisk
from logd.testing.loop import OWNER, VirtualLoop

#: A node may be so far ahead of the virtual clock. A timer for each short step would cost more than
#: the step.
AHEAD_S = 0.001


@dataclass
class Usage:
    """What one process has spent since `MeteredLoop.take_usage`, in seconds."""

    cpu_s: float = 0.0
    longest_step_s: float = 0.0
    longest_step: str = ""


@dataclass
class _Core:
    """The processor of one process."""

    busy_until: float = 0.0
    waiting: deque = field(default_factory=deque)


class _Handle(asyncio.Handle):
    __slots__ = ()

    def _run(self):
        self._loop.dispatch(self)


class _TimerHandle(asyncio.TimerHandle):
    __slots__ = ()

    def _run(self):
        self._loop.dispatch(self)


class MeteredLoop(VirtualLoop):
    """A loop on which each node has a processor of its own.

    While `charges` is set, a step takes as much virtual time as it took CPU time, and the node's
    other steps wait behind it. A long step then delays heartbeats, and runs do not repeat exactly.
    The work of a disk is left out, because a real node does it on other threads.
    """

    handle_type = _Handle
    timer_type = _TimerHandle

    def __init__(self, cpu_clock=time.thread_time):
        super().__init__()
        self.charges = False
        self._cpu_clock = cpu_clock
        self._cores = defaultdict(_Core)
        self._usage = defaultdict(Usage)

    def take_usage(self):
        """Return the usage by owner, and count anew."""
        usage, self._usage = self._usage, defaultdict(Usage)
        return usage

    def stop_charging(self):
        """Let every step that waits run now."""
        self.charges = False
        for core in self._cores.values():
            self._ready += core.waiting
            core.waiting.clear()
            core.busy_until = 0.0

    def dispatch(self, handle):
        owner = handle._context.get(OWNER)
        if owner is None or isinstance(getattr(handle._callback, "__self__", None), SimDisk):
            asyncio.Handle._run(handle)
            return
        core = self._cores[owner]
        if core.waiting:
            core.waiting.append(handle)
        elif core.busy_until > self.time() + AHEAD_S:
            core.waiting.append(handle)
            self._resume_later(owner, core)
        else:
            self._step(owner, core, handle)

    def _resume_later(self, owner, core):
        timer = self.call_at(core.busy_until, self._resume, owner, core)
        timer._context.run(OWNER.set, None)

    def _resume(self, owner, core):
        while core.waiting and core.busy_until <= self.time() + AHEAD_S:
            handle = core.waiting.popleft()
            if not handle.cancelled():
                self._step(owner, core, handle)
        if core.waiting:
            self._resume_later(owner, core)

    def _step(self, owner, core, handle):
        callback = handle._callback
        began = self._cpu_clock()
        asyncio.Handle._run(handle)
        spent = self._cpu_clock() - began
        usage = self._usage[owner]
        usage.cpu_s += spent
        if spent > usage.longest_step_s:
            usage.longest_step_s, usage.longest_step = spent, _name_of(callback)
        if self.charges:
            core.busy_until = max(core.busy_until, self.time()) + spent


def _name_of(callback):
    task = getattr(callback, "__self__", None)
    if isinstance(task, asyncio.Task):
        return task.get_name().rpartition("/")[2]
    return getattr(callback, "__qualname__", type(callback).__name__)
