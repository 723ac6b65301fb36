"""The calls of a concurrent `run` that have returned, and wait for their sends."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from logd_wire.errors import LogdError

from logd_client._core.consumer.key_scheduler import Key, KeyScheduler, RecordCall
from logd_client._core.sends import Sends, when_done

if TYPE_CHECKING:
    from logd_client._core.producer.batch import ProducerBatch

#: A key, or the number of a call without one.
LineId = Key | int


class StoringCalls:
    """A line of such calls for each key. They end in its order, so a retry can repeat later ones.

    `wake` is called on any thread when there may be `outcomes`.
    """

    def __init__(self, scheduler: KeyScheduler, wake: Callable[[], None]) -> None:
        self._scheduler, self._wake = scheduler, wake
        self.lines: dict[LineId, list[RecordCall]] = {}
        #: The lines whose first call waits for each batch.
        self._waiting: dict[ProducerBatch, list[LineId]] = {}
        self._answered: deque[ProducerBatch] = deque()
        self._due: list[LineId] = []

    def add(self, call: RecordCall, sends: Sends) -> None:
        line_id = call.key or call.number
        line = self.lines.get(line_id)
        # A record that has failed before may fail again, and repeat those that have followed it.
        self._scheduler.suspend(call, keeps_key=call.failures > 0 and not line)
        if line is None:
            line = self.lines[line_id] = []
            if pending := sends.pending():
                self._watch(pending[-1], line_id)
            else:
                self._due.append(line_id)
        elif not line[0].is_wanted:
            self._due.append(line_id)
        call.sends = sends
        line.append(call)

    def has_pending(self) -> bool:
        return any(it.sends and it.sends.pending() for line in self.lines.values() for it in line)

    def outcomes(self) -> Iterator[tuple[RecordCall, LogdError | None]]:
        """Each call counts as running again. End or retry it before asking for the next."""
        due, self._due = self._due, []
        while self._answered:
            due += self._waiting.pop(self._answered.popleft())
        for line_id in due:
            line = self.lines.get(line_id)
            while line:
                call = line[0]
                if (sends := call.sends) is None or not call.is_wanted:
                    _give_up([line.pop(0)])
                    continue
                is_stored = sends.is_one_stored()
                if not is_stored and (pending := sends.pending()):
                    self._watch(pending[-1], line_id)
                    break
                error = None if is_stored else sends.error()
                call.is_owed = call.is_owed or error is not None
                if not self._scheduler.resume(call, needs_key=error is not None):
                    self._due.append(line_id)
                    break
                del line[0]
                call.sends = None
                yield call, error
                if error is not None and call.is_wanted and not call.runs:
                    _give_up(line)
                    self._scheduler.repeat_behind(call, line)
                    line.clear()
            else:
                self.lines.pop(line_id, None)

    def _watch(self, batch: ProducerBatch, line_id: LineId) -> None:
        if batch in self._waiting:
            self._waiting[batch].append(line_id)
        else:
            self._waiting[batch] = [line_id]
            when_done([batch], partial(self._on_answered, batch))

    def _on_answered(self, batch: ProducerBatch) -> None:
        self._answered.append(batch)
        self._wake()


def _give_up(calls: list[RecordCall]) -> None:
    """Their records come again, so the failures of these sends are no loss."""
    for call in calls:
        if call.sends is not None:
            call.sends.take_charge()
