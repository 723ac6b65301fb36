"""`time_limit`, `breaker`, `until_end` and `raise Retry` in each way to run, in virtual time."""

import asyncio
import itertools
from collections import defaultdict

import pytest
from logd_client import Breaker, ConfigError, Fail, Retry, TimeLimitError, TimeoutError, on_error

from tests.integration.jobs.scenes import now
from tests.integration.transactions.client_scenes import (
    IN,
    committed,
    fill,
    in_memory,
    member,
    values,
)

DEAD = on_error.dead_letter("dead")
every_way = pytest.mark.parametrize(
    "way", ["records", "batches", "concurrent", "records+producer", "batches+producer"]
)


class Service:
    """Awaits `api(number)` for each record of `in`, and then copies the record to `out`."""

    def __init__(self, cluster, way, api, **reading):
        self.consumer = member(cluster, **{"consumer_timeout_ms": None, **reading})
        self.producer = cluster.producer(transactional_id="t" if "producer" in way else None)
        self.calls = defaultdict(list)
        self._way, self._api = way, api

    async def each_record(self, record):
        self.calls[int(record.value)].append(now())
        await self._api(int(record.value))
        await self.producer.send("out", record.value)

    async def each_batch(self, batch):
        for record in batch:
            await self.each_record(record)
            batch.resolve(record)

    async def run(self, **options):
        name = "each_batch" if "batches" in self._way else "each_record"
        async with self.consumer, self.producer:
            await self.consumer.run(
                **{name: getattr(self, name), "until_end": True, **options},
                concurrency=32 if self._way == "concurrent" else 1,
                producer=self.producer if "producer" in self._way else None,
            )

    def waits(self, number):
        return [round(b - a) for a, b in itertools.pairwise(self.calls[number])]


def raising(errors):
    """An API that raises the errors listed for a number, one at each call."""

    async def api(number):
        if errors.get(number):
            raise errors[number].pop(0)

    return api


def outage(seconds, begin_s):
    async def api(_number):
        await asyncio.sleep(0.05)
        if begin_s <= now() < begin_s + seconds:
            raise ConnectionError

    return api


async def outcome(cluster):
    return sorted(await values(cluster)), sorted(await values(cluster, "dead"))


# ---- Retry ---------------------------------------------------------------------------------------


@every_way
@in_memory
async def test_a_retry_that_does_not_count_waits_and_uses_no_attempt(cluster, way):
    await fill(cluster, 3)
    errors = [KeyError(), *[Retry(after=5, counts=False)] * 3, KeyError()]
    service = Service(cluster, way, raising({1: errors}))
    await service.run(on_error=on_error.retry(2, then=DEAD))
    assert service.waits(1) == [1, 5, 5, 5, 2]
    assert await outcome(cluster) == ([0, 1, 2], [])


@pytest.mark.parametrize(
    ("policy", "error", "waits", "dead"),
    [
        (None, Retry(after=3), [3, 3, 3], []),
        (DEAD, Retry(), [1, 1, 1], []),
        (on_error.retry(2, then=DEAD), Retry(after=3), [3, 3], [0]),
        (on_error.retry(2, backoff=2, then=DEAD), Retry(), [2, 4], [0]),
        (on_error.retry(2, backoff=2, then=DEAD), Retry(counts=False), [2, 2, 2], []),
        (on_error.by_exception({KeyError: DEAD}), Retry(after=3), [3, 3, 3], []),
        (on_error.by_exception({Retry: DEAD}), Retry(after=3), [], [0]),
    ],
)
@in_memory
async def test_only_a_policy_with_a_limit_refuses_a_retry(cluster, policy, error, waits, dead):
    await fill(cluster, 1)
    service = Service(cluster, "records", raising({0: [error] * 3}))
    await service.run(on_error=policy)
    assert (service.waits(0), await values(cluster, "dead")) == (waits, dead)


# ---- time_limit ----------------------------------------------------------------------------------


@every_way
@in_memory
async def test_a_call_that_hangs_is_cancelled_and_retried(cluster, way):
    await fill(cluster, 4)
    service = Service(cluster, way, lambda number: asyncio.sleep(9_000 if number == 2 else 0))
    policy = on_error.by_exception({TimeLimitError: on_error.retry(1, then=DEAD)})
    await service.run(time_limit=3, on_error=policy)
    assert service.waits(2)[0] == 4
    assert await outcome(cluster) == ([0, 1, 3], [2])


@every_way
@in_memory
async def test_no_record_is_dropped_for_the_time_that_others_took(cluster, way):
    await fill(cluster, 3)
    await Service(cluster, way, lambda _: asyncio.sleep(2)).run(time_limit=5, on_error=DEAD)
    assert await outcome(cluster) == ([0, 1, 2], [])


# ---- breaker -------------------------------------------------------------------------------------


@pytest.mark.parametrize("policy", [DEAD, on_error.retry(3, then=DEAD)], ids=["dead", "retry"])
@pytest.mark.parametrize("breaker", [Breaker(), Breaker(cooldown=0.2), None], ids=str)
@in_memory
async def test_an_outage_of_15_s_makes_at_most_64_dead_letters(cluster, policy, breaker):
    await fill(cluster, 600, partitions=4)
    await Service(cluster, "concurrent", outage(15, now() + 0.5)).run(
        on_error=policy, breaker=breaker
    )
    done, dead = await outcome(cluster)
    assert sorted(done + dead) == list(range(600))
    assert len(dead) > 64 if breaker is None else len(dead) <= 20


@every_way
@in_memory
async def test_an_open_breaker_makes_one_trial_after_each_cooldown(cluster, way):
    await fill(cluster, 80)
    begin_s = now()
    service = Service(cluster, way, outage(35, begin_s), request_timeout_ms=2_000)
    await service.run(on_error=DEAD, breaker=Breaker(window=4, cooldown=10))
    times = sorted(each - begin_s for calls in service.calls.values() for each in calls)
    assert [each // 10 for each in times if 5 < each < 40] == [1, 2, 3]
    assert times[-1] < 50
    done, dead = await outcome(cluster)
    assert sorted(done + dead) == list(range(80))
    assert len(dead) <= 4


@every_way
@in_memory
async def test_bad_records_do_not_keep_the_breaker_open(cluster, way):
    await fill(cluster, 6)
    api = raising({number: [KeyError()] * 99 for number in range(3)})
    await Service(cluster, way, api).run(on_error=DEAD, breaker=Breaker(window=2, cooldown=1))
    assert await outcome(cluster) == ([3, 4, 5], [0, 1, 2])


@pytest.mark.parametrize("way", ["records", "concurrent", "records+producer"])
@in_memory
async def test_rejected_records_and_rare_failures_leave_the_breaker_closed(cluster, way, caplog):
    await fill(cluster, 60)
    errors = {n: [Retry(after=0, counts=False), Fail()] for n in range(10)}
    errors |= {n: [KeyError()] for n in range(20, 60, 8)}
    await Service(cluster, way, raising(errors)).run(on_error=DEAD, breaker=Breaker(window=4))
    assert sorted(await values(cluster, "dead")) == sorted(errors)
    assert "breaker opens" not in caplog.text


class ByError:
    def decide(self, failures, error):
        is_final = isinstance(error, KeyError) or failures > 3
        return on_error.DeadLetter("dead") if is_final else on_error.Retry(1)


RETRY = on_error.retry(3, then=DEAD)
SELECTIVE = {
    "named": on_error.by_exception({KeyError: DEAD}, otherwise=RETRY),
    "otherwise": on_error.by_exception({ConnectionError: RETRY}, otherwise=DEAD),
    "no-retry": on_error.by_exception({KeyError: DEAD}, otherwise=on_error.skip()),
    "nested": on_error.by_exception({}, otherwise=on_error.by_exception({KeyError: DEAD})),
    "own": ByError(),
}


@pytest.mark.parametrize(
    ("way", "policy"),
    [
        *(("records", name) for name in SELECTIVE),
        *((way, "named") for way in ("batches", "concurrent", "records+producer")),
    ],
)
@in_memory
async def test_a_failure_that_the_policy_would_not_retry_is_not_counted(
    cluster, way, policy, caplog
):
    await fill(cluster, 8)
    api = raising({number: [KeyError()] * 99 for number in range(6)})
    await Service(cluster, way, api).run(on_error=SELECTIVE[policy], breaker=Breaker(window=2))
    assert await outcome(cluster) == ([6, 7], list(range(6)))
    assert "breaker opens" not in caplog.text


class NeverRetries:
    def decide(self, failures, error):
        return on_error.DeadLetter("dead")


@pytest.mark.parametrize(
    ("policy", "dead"),
    [
        (on_error.by_exception({KeyError: RETRY}, otherwise=DEAD), [0, 1]),
        (on_error.by_exception({OSError: DEAD}), [0, 1]),
        (NeverRetries(), [0, 1]),
        (on_error.by_exception({OSError: DEAD}, otherwise=RETRY), [0, 1, 2]),
    ],
)
@in_memory
async def test_a_failed_connection_counts_unless_it_is_excepted_from_retries(cluster, policy, dead):
    await fill(cluster, 3)
    wrapped = OSError("a library's own error")
    wrapped.__context__ = ConnectionRefusedError()
    service = Service(cluster, "records", raising({number: [wrapped] for number in range(3)}))
    await service.run(on_error=policy, breaker=Breaker(window=2, cooldown=1))
    assert (await outcome(cluster))[1] == dead


@pytest.mark.parametrize("policy", ["named", "otherwise", "own"])
@in_memory
async def test_an_open_breaker_retries_only_what_the_policy_would(cluster, policy):
    await fill(cluster, 3)
    errors = {0: [*[ConnectionError()] * 9, *[KeyError()] * 9], 1: [ConnectionError()] * 9}
    service = Service(cluster, "records", raising(errors))
    await service.run(on_error=SELECTIVE[policy], breaker=Breaker(window=3, cooldown=1))
    assert (len(service.calls[0]), await outcome(cluster)) == (10, ([1, 2], [0]))


@pytest.mark.parametrize("way", ["records", "batches", "records+producer"])
@in_memory
async def test_the_free_trials_of_bad_records_do_not_add_up(cluster, way):
    await fill(cluster, 9)
    errors = {number: [KeyError()] * 99 for number in range(6)}
    # The breaker has closed before this outage, which gets free trials again.
    errors |= {8: [ConnectionError()] * 10}
    service = Service(cluster, way, raising(errors))
    breaker = Breaker(window=2, cooldown=1)
    await service.run(on_error=on_error.retry(1, then=DEAD), breaker=breaker, max_records=1)
    assert await outcome(cluster) == ([6, 7, 8], list(range(6)))
    assert sum(len(service.calls[number]) for number in range(6)) <= 6 * 3 + 20


@in_memory
async def test_an_open_breaker_does_not_repeat_a_late_call_that_has_done_its_work(cluster, caplog):
    await fill(cluster, 4)
    late = TimeLimitError("late")
    late.is_final = True
    service = Service(cluster, "records", raising({number: [late] for number in range(3)}))
    await service.run(on_error=RETRY, breaker=Breaker(window=2, cooldown=1))
    assert await outcome(cluster) == ([3], [0, 1, 2])
    assert "breaker opens" in caplog.text


@every_way
@in_memory
async def test_an_open_breaker_hands_its_partitions_over(cluster, way):
    await fill(cluster, 80, partitions=2)
    sick = Service(cluster, way, outage(9_000, 0))
    run = asyncio.create_task(sick.run(on_error=DEAD, breaker=Breaker(window=4, cooldown=9_000)))
    await asyncio.sleep(3)
    async with member(cluster) as other:
        assert await other.getone(timeout=10) is not None
    sick.consumer.wakeup()
    await asyncio.wait_for(run, 5)
    await Service(cluster, way, raising({})).run()
    assert sorted(itertools.chain(*await outcome(cluster))) == list(range(80))


# ---- until_end -----------------------------------------------------------------------------------


@every_way
@in_memory
async def test_later_records_are_left_for_the_next_run(cluster, way):
    await fill(cluster, 5)
    writer = cluster.producer()
    await Service(cluster, way, lambda number: writer.send_and_wait("in", str(number + 5))).run()
    assert (sorted(await values(cluster)), await committed(cluster)) == (list(range(5)), 5)
    for _ in range(2):
        await Service(cluster, way, raising({})).run()
        assert sorted(await values(cluster)) == list(range(10))


@every_way
@in_memory
async def test_the_end_waits_for_a_paused_partition_whatever_the_timeouts(cluster, way):
    await fill(cluster, 50)

    async def api(number):
        if number == 0:
            service.consumer.pause(IN)
            asyncio.get_running_loop().call_later(5, service.consumer.resume, IN)

    service = Service(cluster, way, api, consumer_timeout_ms=100, request_timeout_ms=1_000)
    await service.run(max_records=10)
    assert sorted(await values(cluster)) == list(range(50))


@pytest.mark.parametrize("concurrency", [1, 4])
@in_memory
async def test_an_outage_of_the_cluster_is_not_the_end(cluster, concurrency):
    await fill(cluster, 1)
    consumer = member(cluster, group_id=None, request_timeout_ms=2_000)

    async def handle(_record):
        await cluster.crash(1)
        await consumer.seek(IN, 0)

    with pytest.raises(TimeoutError, match=r"until_end=True\) has waited"):
        await consumer.run(handle, concurrency=concurrency, until_end=True)


# ---- checks at the start -------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("name", "value"),
    [("time_limit", 0), ("time_limit", "5s"), ("breaker", Breaker), ("until_end", "no")],
)
@in_memory
async def test_bad_arguments_are_refused(cluster, name, value):
    with pytest.raises(ConfigError, match=name):
        await member(cluster).run(print, **{name: value})
