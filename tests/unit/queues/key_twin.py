"""The rules of `fair` and `rate_per_key`, which leave a leader some choice of the next job."""

from __future__ import annotations

from collections import Counter, defaultdict


def rank_of(job):
    return job.sent.priority if job.priority is None else job.priority


def line_of(job):
    """A key's retries take their turns apart from its other jobs."""
    return job.sent.key, bool(job.sent.key and job.holds_key)


def check_rate(times, rate):
    for first, last in zip(times, times[rate.starts :], strict=False):
        assert last - first >= rate.period_ms, f"rate: more than {rate} from {first} to {last}"


def forget_start(times, at_ms):
    """A change of the settings may have done that."""
    if at_ms in times:
        times.remove(at_ms)


class KeyTwin:
    def __init__(self, seen):
        self._seen = seen
        #: How long after its period a start may still count: a commit, and a silent worker.
        self.slack_ms = 10_000
        #: By key, when its jobs were leased under any rate, and under the present settings.
        self._starts, self._checked = defaultdict(list), defaultdict(list)
        #: By rank and line that could have run all along: the turns that others took meanwhile.
        self._passed = {}
        self._config = None

    def unlimited(self, jobs, config, at_ms):
        """The jobs that the rate of their key cannot hold back."""
        if not (rate := config.rate_per_key):
            return jobs
        since_ms = at_ms - rate.period_ms - self.slack_ms
        recent = {key: sum(ms >= since_ms for ms in times) for key, times in self._starts.items()}
        return [job for job in jobs if recent.get(job.sent.key, 0) < rate.starts]

    def forget_absent(self, startable):
        heads = {line_of(job): rank_of(job) for job in reversed(startable)}
        self._passed = {at: n for at, n in self._passed.items() if heads.get(at[1]) == at[0]}

    def leased(self, job, startable, config, at_ms):
        if config != self._config:
            self._config, self._passed = config, {}
            self._checked.clear()
        in_line = [each for each in startable if line_of(each) == line_of(job)]
        assert in_line[:1] == [job], f"out-of-order: {job.offset} is not next of its key"
        free = self.unlimited(startable, config, at_ms)
        for other in startable[: startable.index(job)]:
            is_turn = config.fair and rank_of(other) == rank_of(job)
            assert is_turn or other not in free, f"out-of-order: {other.offset} is next"
            self._seen["key's turn" if is_turn else "key limited"] += 1
        if config.fair:
            self._check_turn(job, free, config)
        if (rate := config.rate_per_key) and (key := job.sent.key):
            self._starts[key].append(at_ms)
            self._checked[key].append(at_ms)
            check_rate(self._checked[key], rate)

    def refunded(self, job, leased_ms):
        forget_start(self._starts[job.sent.key], leased_ms)
        forget_start(self._checked[job.sent.key], leased_ms)

    def _check_turn(self, job, free, config):
        """A line waits for the rest of one round, and its place in the next.

        Blocking is not logged, so under a limit a new leader may begin a round again.
        """
        rank, line = rank_of(job), line_of(job)
        self.forget_absent(free)
        self._passed.pop((rank, line), None)
        for other in {line_of(each) for each in free if rank_of(each) == rank} - {line}:
            turns = self._passed.setdefault((rank, other), Counter())
            turns[line] += 1
            assert turns[line] <= 2 + config.limits_keys, f"unfair: {line} passes {other} again"
