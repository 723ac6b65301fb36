"""The questions for jobs on a produce stream, and their answers until they are sent."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from logd_proto.v1 import log_pb2
from logd_wire.limits import MIB

from logd.node.caller import Caller
from logd.node.services.questions import PENDING, Questions, QuestionService
from logd.queues.history import JobEnd

#: Of the texts in answers that are not sent. Further answers refer their callers to a call.
UNSENT_BYTES_MAX: Final = 2 * MIB


class JobAnswers:
    """The answers of one stream. `on_answer` is called for each that becomes ready."""

    def __init__(
        self, service: QuestionService, caller: Caller, on_answer: Callable[[], None]
    ) -> None:
        self.ready: list[tuple[int, JobEnd | None]] = []
        self._ready_bytes = 0
        self._on_answer = on_answer
        self._questions = Questions(service, caller, self._add)
        self.close = self._questions.close

    def take(self, request: log_pb2.ProduceRequest) -> None:
        questions = self._questions
        # Slicing is cheaper than iterating, which ends with an IndexError.
        for each in request.questions[:]:
            if each.no_wait:
                questions.look(each.id, each.topic_id, each.partition, each.offset, each.job_id)
            else:
                questions.ask(each.id, each.topic_id, each.partition, each.offset)
        for number in request.withdrawn[:]:
            questions.withdraw(number)

    def _add(self, number: int, end: JobEnd | None) -> None:
        if end is not None and self._ready_bytes + (size := end.size) <= UNSENT_BYTES_MAX:
            self._ready_bytes += size
            self.ready.append((number, end))
        else:
            self.ready.append((number, None))
        self._on_answer()

    def pop(self, most: int) -> tuple[int, bytes]:
        """How many of the first answers it takes, and a response with them."""
        response, taken = log_pb2.ProduceResponse(), self.ready[:most]
        del self.ready[:most]
        add = response.answers.add
        for number, end in taken:
            if end is None:
                add(id=number)
                continue
            self._ready_bytes -= end.size
            answer = add(id=number, state="pending" if end is PENDING else end.state)
            answer.result = end.result
            if end.reason or end.error or end.traceback:
                answer.reason, answer.error, answer.traceback = end.reason, end.error, end.traceback
        return len(taken), response.SerializeToString()
