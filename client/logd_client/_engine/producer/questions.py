"""The questions for the ends of jobs that one produce stream carries."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import count, islice
from typing import Final

from logd_proto.v1 import log_pb2
from logd_wire.limits import QUESTIONS_MAX

#: A node that lists it in its Hello answers questions.
FEATURE: Final = "job-questions"

#: Gets None if the node cannot tell, or the stream has ended.
OnAnswer = Callable[[log_pb2.JobAnswer | None], None]
#: From any thread. No id is used twice, so a late answer is never taken for another job's.
next_question: Final = count(1).__next__


class Questions:
    """The open questions of a stream, and what is yet to be written about them."""

    def __init__(self) -> None:
        #: By id: the topic id, partition and offset of a question, or None for its withdrawal.
        self.unsent: dict[int, tuple[bytes, int, int] | None] = {}
        self._open: dict[int, OnAnswer] = {}

    @property
    def is_idle(self) -> bool:
        return not (self._open or self.unsent)

    def ask(self, topic_id: bytes, partition: int, offset: int, on_answer: OnAnswer) -> int:
        number = next_question()
        self._open[number], self.unsent[number] = on_answer, (topic_id, partition, offset)
        return number

    def withdraw(self, number: int) -> None:
        self._open.pop(number, None)
        if self.unsent.pop(number, None) is None:
            self.unsent[number] = None

    def next_request(self) -> log_pb2.ProduceRequest:
        request = log_pb2.ProduceRequest()
        for number in list(islice(self.unsent, QUESTIONS_MAX)):
            if job := self.unsent.pop(number):
                request.questions.add(id=number, topic_id=job[0], partition=job[1], offset=job[2])
            else:
                request.withdrawn.append(number)
        return request

    def heard(self, answers: Iterable[log_pb2.JobAnswer]) -> None:
        for answer in answers:
            if on_answer := self._open.pop(answer.id, None):
                on_answer(answer if answer.state else None)

    def close(self) -> None:
        unanswered, self._open, self.unsent = self._open, {}, {}
        for on_answer in unanswered.values():
            on_answer(None)
