"""The application of test_transaction_kills.py: copiers, and the process that forks them.

The parent reads a `Fate` from each line of its input, and runs `COPIERS` of them at a time. A fork
costs no imports, which makes a kill cheap. All processes write their events to one journal.
"""

from __future__ import annotations

import gc
import json
import logging
import os
import select
import signal
import sys
import threading
import time
import traceback
from collections import deque
from typing import NamedTuple

import logd_client._consumer.units
import logd_client._engine.transactional  # noqa: F401
from logd_client import Consumer, FencedError, LogdError, Producer
from logd_client._transport.channel import Http2Channel
from logd_client._transport.methods import COMMIT_OFFSETS, END_TRANSACTION

SOURCE, TARGET, GROUP = "source", "target", "copiers"
SOURCE_PARTITIONS, TARGET_PARTITIONS = 12, 5
COPIERS = 4
TRANSACTION_RECORDS = 200
TRANSACTION_TIMEOUT_MS = 3_000
#: Where a fault strikes: in the handler, before a call is sent, or before its answer is used.
STEPS = ("record", "offsets", "commit", "committed")


class Fate(NamedTuple):
    """What happens to a copier at the first `step` after it has handled so many records."""

    records: int
    #: Empty: nothing happens.
    step: str = ""
    #: It runs on for so long after the step, so that faults also strike between steps.
    after_s: float = 0
    #: It is frozen for so long, and then goes on. 0: it is killed.
    late_s: float = 0
    #: Whether its successor takes its transactional id. If not, only the timeout aborts.
    is_fenced: bool = True


def target_of(number):
    return number // SOURCE_PARTITIONS % TARGET_PARTITIONS


def note(event):
    os.write(sys.stdout.fileno(), f"{event}\n".encode())


class Copier:
    """One member of the group. Its calls pass `unary`, which changes nothing but their time."""

    def __init__(self, bootstrap, name, fate):
        self.fate, self.handled, self.is_struck, self.is_late = fate, 0, False, False
        self.producer = Producer(
            bootstrap, transactional_id=name, transaction_timeout_ms=TRANSACTION_TIMEOUT_MS
        )
        self.consumer = Consumer(
            SOURCE,
            bootstrap_servers=bootstrap,
            group_id=GROUP,
            auto_offset_reset="earliest",
            session_timeout_ms=1_000,
            max_partition_fetch_bytes=16_384,
        )
        self._unary = Http2Channel.unary

        def unary(channel, method, request, **options):
            return self.unary(channel, method, request, **options)

        Http2Channel.unary = unary

    def run(self):
        signal.signal(signal.SIGTERM, lambda *_: self.consumer.wakeup())
        try:
            with self.producer, self.consumer:
                self.consumer.run(
                    self.copy, producer=self.producer, max_records=TRANSACTION_RECORDS
                )
        except FencedError:
            if not (self.fate.late_s and self.fate.is_fenced):
                raise
            note("fenced")

    def copy(self, record):
        self.producer.send(TARGET, record.value, partition=target_of(int(record.value)))
        self.handled += 1
        self.reach("record")
        has_gone_on = self.handled >= self.fate.records + 2 * TRANSACTION_RECORDS
        if self.fate.late_s and self.is_struck and has_gone_on:
            self.consumer.wakeup()

    async def unary(self, channel, method, request, **options):
        if method == COMMIT_OFFSETS:
            self.reach("offsets")
        if method != END_TRANSACTION or not request.commit:
            return await self._unary(channel, method, request, **options)
        self.reach("commit")
        try:
            answer = await self._unary(channel, method, request, **options)
        except LogdError as error:
            if error.code.name in ("PRODUCER_FENCED", "TRANSACTION_ABORTED"):
                self.answered("refused")
            raise
        self.answered("taken")
        self.reach("committed")
        return answer

    def answered(self, how):
        if self.is_late:
            self.is_late = False
            note(f"late commit {how}\nanswered after {self.fate.late_s} s")

    def reach(self, step):
        fate = self.fate
        if step != fate.step or self.handled < fate.records or self.is_struck:
            return
        self.is_struck, self.is_late = True, step == "commit" and fate.late_s > 0
        number = signal.SIGSTOP if fate.late_s else signal.SIGKILL
        if fate.after_s:
            threading.Timer(fate.after_s, signal.raise_signal, [number]).start()
        else:
            signal.raise_signal(number)


class Parent:
    """It replaces each copier that is killed or frozen, and thaws the frozen ones."""

    def __init__(self, bootstrap):
        self.bootstrap = bootstrap
        self.free_ids = deque(f"copier-{number}" for number in range(COPIERS))
        self.fates = deque()
        #: By process id.
        self.children, self.ids, self.thaw_at = {}, {}, {}

    def run(self):
        """At the end of its input it stops the copiers in good order."""
        rest = b""
        while True:
            if select.select([0], [], [], 0.01)[0]:
                if not (read := os.read(0, 65_536)):
                    break
                *lines, rest = (rest + read).split(b"\n")
                self.fates.extend(Fate(*json.loads(line)) for line in lines)
            while self.fates and self.free_ids:
                self.fork(self.free_ids.popleft(), self.fates.popleft())
            self.reap(os.WNOHANG)
            self.thaw()
        for pid in self.children:
            os.kill(pid, signal.SIGTERM)
        self.reap(0)

    def fork(self, name, fate):
        if pid := os.fork():
            self.children[pid], self.ids[pid] = fate, name
            return
        try:
            Copier(self.bootstrap, name, fate).run()
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)

    def reap(self, flags):
        while self.children and (found := os.waitpid(-1, flags | os.WUNTRACED))[0]:
            pid, status = found
            fate = self.children[pid]
            if name := self.ids.pop(pid, None):
                self.free_ids.append(name if fate.is_fenced else f"copier-after-{pid}")
            if os.WIFSTOPPED(status):
                self.thaw_at[pid] = time.monotonic() + fate.late_s
                note("frozen")
                continue
            del self.children[pid]
            code = os.waitstatus_to_exitcode(status)
            note({-signal.SIGKILL: "killed", 0: "ended"}.get(code, "failed"))

    def thaw(self):
        for pid in [pid for pid, at in self.thaw_at.items() if at <= time.monotonic()]:
            del self.thaw_at[pid]
            os.kill(pid, signal.SIGCONT)
            note("thawed")


if __name__ == "__main__":
    logging.basicConfig(format="%(asctime)s %(process)d %(name)s %(message)s")
    gc.freeze()
    Parent(sys.argv[1]).run()
