"""Machines that were off, or whose wall clocks are wrong, delete and fire nothing early."""

import asyncio

import pytest

from logd.model.clocks import CONFIRM_MS, HOUR_MS
from logd.runtime.calendar_clock import CalendarClock
from logd.runtime.ports import BootTime
from logd.runtime.queues.clock import QueueClock
from logd.runtime.queues.loading import freezing_turn
from logd.runtime.steady_clock import SteadyClock
from logd.storage import MemoryFiles
from logd.testing import run
from logd.testing.clock import SimClock
from tests.integration.node.test_schedules import ticks
from tests.support.flows import Queues, record, schedule

DAY_MS = 24 * HOUR_MS
CHECKS = {"retention.check.interval.ms": "1s"}


class Machine(SimClock):
    """The clocks of one machine. `cluster.clock` has the true time."""

    def __init__(self, cluster, wrong_ms, boot_id):
        super().__init__(asyncio.get_running_loop())
        self._true, self.wrong_ms, self.boot_id = cluster.clock, wrong_ms, boot_id
        self.slept_ms = 0

    def wall_ms(self):
        return self._true.wall_ms() + self.wrong_ms

    def boot_time(self):
        return BootTime(self.boot_id, self.monotonic_ms() + self.slept_ms)


async def reboot(cluster, wrong_ms, *, off_ms=0):
    """`wrong_ms` names the nodes, with the error of each one's wall clock after the boot."""
    await asyncio.gather(*map(cluster.stop, wrong_ms))
    pass_time(cluster, off_ms)
    for node, error_ms in wrong_ms.items():
        process = cluster.processes[node]
        process.clock = Machine(cluster, error_ms, process.clock.boot_id + "+")
    await asyncio.gather(*map(cluster.restart, wrong_ms))
    await asyncio.sleep(3)


def pass_time(cluster, ms):
    cluster.clock.jump_wall(ms)
    for process in cluster.processes.values():
        if isinstance(process.clock, Machine):
            process.clock.slept_ms += ms


async def set_clocks(cluster, wrong_ms):
    for process in cluster.processes.values():
        process.clock.wrong_ms = wrong_ms
    await asyncio.sleep(4)


def everyone(cluster, wrong_ms=0):
    return dict.fromkeys(cluster.processes, wrong_ms)


def assert_all_stamp_the_true_time(cluster):
    for process in cluster.processes.values():
        assert abs(process.node.broker.steady_ms() - cluster.clock.wall_ms()) < 1_000


async def start_offset(cluster):
    (info,) = await cluster.admin().describe_topics(["t"])
    return info.partitions[0].start_offset


async def timed_jobs(cluster, name, length_ms):
    queues = await Queues(cluster).create(name)
    await queues.add(name, record(id="delay", delay=length_ms), record(id="ttl", ttl=length_ms))
    await asyncio.sleep(2)


async def have_come(cluster, name):
    """Whether the delay and the ttl of `timed_jobs` have ended."""
    queues = Queues(cluster)
    # It wakes the queue, whose timers know nothing of `pass_time`.
    await queues.call("change", name, "resume")
    states = [await queues.state(f"{name}/{job}") for job in ("delay", "ttl")]
    assert states == ["delayed", "waiting"] or states[0] == "waiting"
    return states[0] == "waiting"


@pytest.mark.parametrize("wrong_ms", [0, -8 * DAY_MS, -HOUR_MS // 2, 2 * DAY_MS, 4000 * DAY_MS])
def test_a_machine_that_was_off_takes_the_time_of_its_peers(wrong_ms):
    async def scenario(cluster):
        await reboot(cluster, everyone(cluster))
        await reboot(cluster, {3: wrong_ms}, off_ms=8 * DAY_MS)
        assert_all_stamp_the_true_time(cluster)
        admin = cluster.admin()
        await admin.create_topic(
            "t", replica_assignment=[[3, 1, 2]], config={"retention.ms": "10m"}
        )
        await cluster.producer().send_and_wait("t", b"new")
        await asyncio.sleep(3)
        await admin.transfer_leader("t", 0, 1)
        await asyncio.sleep(3)
        assert await start_offset(cluster) == 0
        pass_time(cluster, 600_000)
        await asyncio.sleep(3)
        assert await start_offset(cluster) == 1

    run(scenario, nodes=3, config=CHECKS)


@pytest.mark.parametrize("wrong_ms", [DAY_MS, -DAY_MS])
def test_one_wrong_clock_is_outvoted_whichever_node_has_it(wrong_ms, caplog):
    async def scenario(cluster):
        await reboot(cluster, everyone(cluster))
        queues = await Queues(cluster).create("q")
        await queues.add("q", schedule(cron="0 12 * * *"))
        for process in cluster.processes.values():
            await set_clocks(cluster, 0)
            process.clock.wrong_ms = wrong_ms
            await asyncio.sleep(3)
            assert_all_stamp_the_true_time(cluster)
            assert abs(process.node.ports.clock.wall_ms() - cluster.clock.wall_ms()) < 1_000
        assert not await ticks(queues)

    run(scenario, nodes=3)
    assert "the cluster's time, which the node goes by" in caplog.text


def test_a_paused_machine_catches_up_with_the_controller():
    async def scenario(cluster):
        await reboot(cluster, everyone(cluster))
        nodes = cluster.processes.values()
        paused = next(each for each in nodes if not each.node._membership.consensus.leads)
        pass_time(cluster, 8 * DAY_MS)
        paused.clock.slept_ms, paused.clock.wrong_ms = 0, -8 * DAY_MS
        await asyncio.sleep(1)
        assert_all_stamp_the_true_time(cluster)

    run(scenario, nodes=3)


@pytest.mark.parametrize("wrong", [{}, {1: 30 * DAY_MS}, {2: -8 * DAY_MS}])
def test_a_cluster_that_was_off_counts_the_downtime_on_which_two_nodes_agree(wrong):
    async def scenario(cluster):
        await timed_jobs(cluster, "due", DAY_MS)
        await timed_jobs(cluster, "later", 9 * DAY_MS)
        await reboot(cluster, everyone(cluster) | wrong, off_ms=8 * DAY_MS)
        assert_all_stamp_the_true_time(cluster)
        assert await have_come(cluster, "due")
        assert not await have_come(cluster, "later")

    run(scenario, nodes=3)


def test_a_single_node_gives_ntp_time_before_it_counts_a_week_off():
    async def scenario(cluster):
        await timed_jobs(cluster, "old", DAY_MS)
        await reboot(cluster, {1: 0}, off_ms=8 * DAY_MS)
        assert_all_stamp_the_true_time(cluster)
        await timed_jobs(cluster, "new", 1_000)
        assert await have_come(cluster, "new")
        await cluster.restart()
        assert not await have_come(cluster, "old")
        await asyncio.sleep(CONFIRM_MS / 1000)
        assert await Queues(cluster).ids("old", "delayed") == []

    run(scenario, limit_s=3_600)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_downtime_that_ntp_takes_back_has_no_effect(restarts):
    async def scenario(cluster):
        await timed_jobs(cluster, "q", DAY_MS)
        await cluster.create_topic("t")
        await cluster.producer().send_and_wait("t", b"value")
        await reboot(cluster, {1: 30 * DAY_MS})
        if restarts:
            await reboot(cluster, {1: 0})
        await set_clocks(cluster, 0)
        assert_all_stamp_the_true_time(cluster)
        pass_time(cluster, DAY_MS - 60_000)
        assert not await have_come(cluster, "q")
        assert await start_offset(cluster) == 0
        pass_time(cluster, 60_000)
        assert await have_come(cluster, "q")

    run(scenario, config=CHECKS)


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("off_ms", [HOUR_MS // 2, 2 * DAY_MS, 8 * DAY_MS])
@pytest.mark.each_value
def test_what_is_stored_before_ntp_corrects_all_clocks_keeps_its_time(nodes, off_ms):
    async def scenario(cluster):
        await reboot(cluster, everyone(cluster, -off_ms), off_ms=off_ms)
        await timed_jobs(cluster, "q", 600_000)
        await cluster.create_topic("t", config={"retention.ms": "10m"})
        stamp = cluster.clock.wall_ms() - off_ms
        await cluster.producer().send_and_wait("t", b"value", timestamp=stamp)
        await set_clocks(cluster, 0)
        if off_ms > HOUR_MS:
            assert_all_stamp_the_true_time(cluster)
        # First the queue's log knows nothing of the correction, and then it does.
        for _ in range(2):
            await reboot(cluster, everyone(cluster))
            assert not await have_come(cluster, "q")
            await Queues(cluster).add("q", record(id=cluster.clock.wall_ms()))
            await asyncio.sleep(2)
        due_ms = (await Queues(cluster).job("q/delay")).due_ms
        assert 500_000 < due_ms - cluster.clock.wall_ms() < 600_000
        assert await start_offset(cluster) == 0
        pass_time(cluster, 600_000)
        assert await have_come(cluster, "q")
        assert await start_offset(cluster) == 1

    run(scenario, nodes=nodes, config=CHECKS)


@pytest.mark.parametrize("jump_ms", [4000 * DAY_MS, -4000 * DAY_MS])
def test_delays_keep_their_length_when_a_jump_is_believed_after_a_day(jump_ms):
    async def scenario(cluster):
        await reboot(cluster, {1: 0})
        await timed_jobs(cluster, "q", 2 * DAY_MS)
        cluster.clock.jump_wall(jump_ms)
        await asyncio.sleep(3)
        pass_time(cluster, DAY_MS)
        await asyncio.sleep(3)
        assert_all_stamp_the_true_time(cluster)
        assert not await have_come(cluster, "q")
        pass_time(cluster, DAY_MS)
        assert await have_come(cluster, "q")

    run(scenario, config=CHECKS)


def test_a_power_loss_before_the_first_retention_check_keeps_the_time():
    async def scenario(cluster):
        await timed_jobs(cluster, "q", DAY_MS)
        await cluster.crash()
        cluster.process.clock = Machine(cluster, 400 * DAY_MS, "second")
        await cluster.restart()
        await asyncio.sleep(3)
        assert not await have_come(cluster, "q")

    run(scenario)


@pytest.mark.parametrize("jump_ms", [7 * DAY_MS, -7 * DAY_MS, HOUR_MS // 2, 4000 * DAY_MS])
def test_an_idle_queue_keeps_its_ages_through_a_correction_and_its_time_in_a_restore(jump_ms):
    async def scenario(cluster):
        await timed_jobs(cluster, "q", 600_000)
        cluster.clock.jump_wall(jump_ms)
        await asyncio.sleep(5)
        assert 6_000 < (await cluster.admin().queue("q").counts()).oldest_waiting_ms < 9_000
        broker = cluster.process.node.broker
        (partition,) = broker.local_partitions()
        restored = QueueClock(SteadyClock(CalendarClock(cluster.clock), MemoryFiles()))
        last = freezing_turn(partition.view, partition.high_watermark)
        restored.resume(last.clock)
        assert abs(restored.wall_ms() - broker.queues.loaded_now(partition).clock.wall_ms()) < 100

    run(scenario)
