"""Judges a queue by its committed log, and by what producers and handlers saw.

The twin checks every decision in the log. This adds that each run of a handler has a lease of its
own, that the lease ends with that run's answer, and that no handler trusts a lease that is over.
"""

from __future__ import annotations

from dataclasses import dataclass

from logd_wire import decode_batch, iter_headers

from logd.queues.steps import JobState
from logd.runtime.queues.codec import decode_turn
from tests.unit.queues.twin import Sent, Twin

#: How long a session outlives its broken stream.
GRACE_MS = 5_000
#: What the twin counts, and the seeds of both simulations must reach.
JOB_STATES = (
    *("job done", "job retried", "job failed", "job given back", "job missed", "job lost"),
    *("job expired", "id taken", "key busy", "key limited", "key's turn", "lost too often"),
)


@dataclass(eq=False)
class Ran:
    """One run of a handler. Times are those of the wall clock."""

    offset: int
    session: int
    value: bytes
    tries: tuple[int, int]
    start_ms: int
    #: When the handler last found that the job was not lost.
    trusted_ms: int
    #: As `Lease.end`; the text in the log contains this one.
    answer: tuple[str, str] | None = None


@dataclass
class Outcome:
    seed: int
    digest: str
    problems: list[str]
    counts: dict[str, int]
    tail: list[str]
    jobs: int
    runs: int
    faults: int

    def __str__(self):
        return (
            f"seed {self.seed}: {'FAILED' if self.problems else 'ok'}, {self.jobs} jobs, "
            f"{self.runs} runs, {self.faults} faults, trace {self.digest[:16]}"
        )


class Verdict:
    """Methods raise AssertionError."""

    def __init__(self, config, trace):
        self.twin = Twin(config)
        self.end_offset = 0
        self.runs = []
        #: Offset, value, and the offset of the job that has its id.
        self.acknowledged = []
        self._trace = trace

    def committed(self, batches):
        for position, header in iter_headers(batches):
            assert header.base_offset == self.end_offset and header.records_count, header
            self.end_offset = header.next_offset
            if not header.is_control:
                for record in decode_batch(batches, position):
                    self.twin.produced(record.offset, _sent(record))
            elif turn := decode_turn(batches, position):
                self._trace(f"committed at {header.base_offset}: {turn}")
                self.twin.follow(turn, header.max_timestamp)

    def lease_of(self, ran):
        job = self.twin.jobs.get(ran.offset)
        for lease in reversed(job.leases if job else ()):
            if lease.session == ran.session and lease.at_ms <= ran.start_ms:
                assert ran.value == job.sent.value, f"wrong-record: {ran}"
                return lease
        raise AssertionError(f"run-without-lease: {ran}")

    def check(self, may_be_lost):
        """`may_be_lost(lease)`: whether its session had a reason to end."""
        jobs, runs = self.twin.jobs, {}
        for offset, value, first in self.acknowledged:
            assert offset in jobs and jobs[offset].sent.value == value, f"job-lost: {offset}"
            assert jobs[offset].duplicate_of == first, f"duplicate: {offset} was told {first}"
        for ran in self.runs:
            assert runs.setdefault(self.lease_of(ran), ran) is ran, f"run-without-lease: {ran}"
        for job in jobs.values():
            for lease in job.leases:
                assert not (lease.is_refunded and lease in runs), f"rate: {lease} has run for free"
                if lease.end:
                    _check_lease(job.offset, lease, runs.get(lease), may_be_lost)

    async def check_kept(self, inspection):
        """The leader reads every kept job with its record and its result or error."""
        for state in (JobState.DONE, JobState.FAILED):
            for found in (await inspection.page(state, None, 1_000))[0]:
                job = self.twin.jobs[found.offset]
                if job.state == state:
                    read = found.record and found.record.value, found.error or found.result.decode()
                    assert read == (job.sent.value, job.outcome), f"record-lost: {found}"

    def outcome(self, seed, problems, sometimes, faults):
        sometimes.add({name: n for name, n in self.twin.seen.items() if name in sometimes.counts})
        trace, sizes = self._trace, (len(self.twin.jobs), len(self.runs), faults)
        return Outcome(seed, trace.digest(), problems, sometimes.counts, trace.tail(), *sizes)


def _check_lease(offset, lease, ran, may_be_lost):
    how, text = lease.end
    assert ran is None or ran.tries == lease.tries, f"wrong-count: {ran} in {lease}"
    if how == "lost":
        assert may_be_lost(lease), f"lost-while-alive: {offset} in {lease}"
        # With a longer timeout, a broken stream ends a session before its worker can know.
        if ran and lease.timeout_ms <= GRACE_MS:
            assert ran.trusted_ms <= lease.end_ms, f"trusted-too-long: {ran} in {lease}"
    elif ran is None:
        assert how in ("missed", "given back"), f"wrong-answer: {offset} never ran in {lease}"
    else:
        assert how != "missed", f"run-forgotten: {ran} in {lease}"
        is_its = ran.answer and ran.answer[0] == how and ran.answer[1] in text
        assert is_its, f"wrong-answer: {ran} in {lease}"


def _sent(record):
    headers = {name.removeprefix("logd-"): value for name, value in record.headers}
    numbers = {name: int(headers[name]) for name in ("delay", "priority", "ttl") if name in headers}
    return Sent(record.timestamp, record.value, record.key, id=headers.get("id", b""), **numbers)
