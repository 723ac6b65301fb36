"""A marker ends the transaction that it was sent for and no other, however late it is."""

import asyncio
from dataclasses import replace

import pytest
from logd_wire.limits import MIB

from logd.groups.requests import Commit, InTransaction, OffsetToCommit
from logd.model.transactions import Marker, Serial
from logd.runtime.transactions import admission, gate, hanging
from logd.testing.disk import DiskLatency
from tests.integration.gate.scenes import named, play
from tests.support.loops import until
from tests.support.rights import ROOT


async def late_commit(scene):
    """Commit in V1; returns the first call with its marker, which has not arrived."""
    await scene.add()
    assert await scene.send(0) == 0
    lost = scene.lose_next_markers()
    await scene.end(commit=True)
    await scene.add()
    assert await scene.send(1) == 2
    return lost[0]


def fill_disks(scene, free_bytes, nodes=(1, 2, 3)):
    for node in nodes:
        files = scene.cluster.processes[node].files
        files.capacity -= files.free_bytes() - free_bytes


def test_a_late_marker_does_not_end_the_next_transaction_of_its_epoch():
    async def scenario(scene):
        late = await late_commit(scene)
        assert named((await scene.gate().answer(late)).errors) == ["NOT_COORDINATOR"]
        await scene.end(commit=False)
        assert (await scene.gate().answer(late)).errors == (None,)
        assert scene.log() == [0, "commit", 1, "abort"]

    play(scenario, adds=False)


def test_a_late_marker_is_refused_by_a_leader_that_has_heard_nothing_since():
    async def scenario(scene):
        late, first = await late_commit(scene), scene.leader
        await scene.move_leader(scene.second)
        await scene.move_leader(first)
        assert named((await scene.gate().answer(late)).errors) == ["FENCED_LEADER_EPOCH"]
        await scene.end(commit=False)
        assert scene.log() == [0, "commit", 1, "abort"]

    play(scenario, adds=False)


def test_a_late_marker_does_not_take_the_place_of_one_that_could_not_be_written():
    async def scenario(scene):
        late = await late_commit(scene)
        fill_disks(scene, MIB, [scene.leader])
        await scene.end(commit=False, marked=False)
        await asyncio.sleep(0.5)
        assert scene.log() == [0, "commit", 1]
        fill_disks(scene, 1_000 * MIB, [scene.leader])
        assert named((await scene.gate().answer(late)).errors) == ["NOT_COORDINATOR"]
        await scene.marked()
        assert scene.log() == [0, "commit", 1, "abort"]

    # The leader with the full disk has to be the one that gets the late marker.
    play(scenario, adds=False, config={"disk.free_bytes_min": "64MiB", "node.eviction": "false"})


def test_a_repeated_marker_leaves_a_newer_epoch_alone_and_a_deposed_coordinator_is_refused():
    async def scenario(scene):
        await scene.send(0)
        lost = scene.lose_next_markers()
        await scene.end(commit=True)
        await scene.send(0)
        newer = replace(lost[0], serial=Serial(lost[0].serial.epoch + 1, 1))
        assert (await scene.gate().answer(newer)).errors == (None,)
        assert named((await scene.gate().answer(lost[0])).errors) == ["NOT_COORDINATOR"]
        assert await scene.send(1) == 3
        assert scene.log() == [0, "commit", 0, 1]
        assert scene.partition().traffic.duplicates == 0

    play(scenario)


def test_a_marker_follows_batches_that_are_only_queued_and_lets_none_in_behind_it():
    async def scenario(scene):
        await scene.add()
        await scene.gate().admit(scene.key, scene.batch(0).transactional, *scene.producer)
        scene.lose_calls(scene.coordinator)
        await scene.end(commit=False, marked=False)
        process = scene.cluster.processes[scene.leader]
        process.set_latency(DiskLatency(write_ms=1e9, factor_max=5e-7))
        busy = process.node._driver.call(lambda: None)
        await asyncio.sleep(0.01)
        queued = await scene.write(scene.batch(0))
        del scene.broker(scene.coordinator).ask
        await asyncio.sleep(0.3)
        assert await scene.send(1) == "INVALID_TRANSACTION_STATE"
        assert not busy.done() and scene.log() == []
        process.set_latency(DiskLatency())
        await scene.marked()
        assert (await queued, scene.log()) == ([0], [0, "abort"])

    play(scenario, adds=False)


def test_markers_are_written_and_copied_on_full_disks():
    async def scenario(scene):
        await scene.send(0)
        fill_disks(scene, 16 * MIB)
        assert await scene.send(1) == "STORAGE_FULL"
        await scene.end(commit=False)
        assert [scene.log(node) for node in (1, 2, 3)] == [[0, "abort"]] * 3
        assert len(scene.partition().state.isr) == 3

    play(scenario, config={"disk.free_bytes_min": "64MiB"})


def test_with_too_few_replicas_a_marker_is_written_once_and_owed_until_it_is_committed():
    async def scenario(scene):
        await scene.cluster.admin().alter_topic_config("t", {"min.insync.replicas": "3"})
        await scene.send(0)
        await scene.cluster.stop(scene.second)
        await until(lambda: len(scene.partition().state.isr) == 2)
        await scene.end(commit=True, marked=False)
        await asyncio.sleep(2)
        assert scene.owes() and scene.log() == [0, "commit"]
        await scene.cluster.restart(scene.second)
        await scene.marked()
        assert (scene.log(), scene.partition().high_watermark) == ([0, "commit"], 2)

    play(scenario)


def test_a_leader_that_has_not_begun_to_lead_vouches_for_no_marker():
    """Its log may lack a transaction that the next leader has open."""

    async def scenario(scene):
        await scene.add()
        begin = await scene.elect_without_beginning(scene.second)
        await scene.end(commit=True, marked=False)
        await asyncio.sleep(1)
        assert scene.owes()
        begin()
        await scene.marked()

    play(scenario)


def test_each_marker_of_a_call_has_its_own_result():
    async def scenario(scene):
        await scene.send(0)
        keys = [scene.key._replace(partition=number) for number in (0, 1, 9)]
        markers = [Marker(key, *scene.producer, scene.producer.epoch, True) for key in keys]
        writing = scene.gate(scene.coordinator).write_markers
        errors = await writing(scene.leader, scene.number, Serial(9, 9), markers)
        assert errors[0] is None and errors[1].leader_id > 0 and "9" in errors[2].message
        assert scene.log() == [0, "commit"]

    play(scenario, partitions=2)


# --- leftovers --------------------------------------------------------------------------------


@pytest.fixture
def soon(monkeypatch):
    """Seconds in place of minutes."""
    monkeypatch.setattr(gate, "SWEEP_INTERVAL_MS", 1_000)
    monkeypatch.setattr(hanging, "AGE_MS", 2_000)
    monkeypatch.setattr(admission, "AGE_MS", 2_000)


def warnings(caplog):
    return [each.getMessage() for each in caplog.records if "had no marker" in each.getMessage()]


@pytest.mark.parametrize("outcome", ["commit", "abort"])
def test_a_lost_marker_is_written_as_the_coordinator_says(soon, caplog, outcome):
    async def scenario(scene):
        await scene.send(0)
        await asyncio.sleep(4)
        assert scene.log() == [0], "it is open for long, and still running"
        scene.drop_markers()
        await scene.end(commit=outcome == "commit")
        await until(lambda: warnings(caplog), limit_s=2)
        assert scene.log() == [0, outcome]

    play(scenario)
    (warning,) = warnings(caplog)
    assert warning.startswith("t-0: ") and "its coordinator says so" in warning


def test_a_leftover_is_aborted_only_once_every_coordinator_has_said_that_it_knows_none(
    soon, caplog
):
    async def scenario(scene):
        await scene.send(0)
        scene.drop_markers()
        await scene.end(commit=True)
        await scene.add(1)
        await scene.end(commit=True)
        lost = scene.lose_calls(scene.leader)
        await asyncio.sleep(4)
        assert lost and scene.log() == [0]
        del scene.broker(scene.leader).ask
        await until(lambda: warnings(caplog), limit_s=2)
        assert scene.log() == [0, "abort"]
        assert len(scene.gate().admissions) == 0

    play(scenario, partitions=2)
    assert "no coordinator knows it" in warnings(caplog)[0]


def test_a_verdict_does_not_end_a_transaction_that_began_while_it_was_under_way(soon):
    async def scenario(scene):
        await scene.add()
        await scene.send(0)
        scene.drop_markers()
        await scene.end(commit=True)
        ask, answered, go = scene.broker(scene.leader).ask, [], asyncio.Event()

        async def slow_verdicts(node_id, call, *, timeout_ms):
            answer = await ask(node_id, call, timeout_ms=timeout_ms)
            if getattr(call, "coordinator_partition", None) == scene.number:
                answered.append(answer)
                await go.wait()
            return answer

        scene.broker(scene.leader).ask = slow_verdicts
        await until(lambda: answered)
        await scene.add()
        assert await scene.send(1) == 1
        go.set()
        await asyncio.sleep(0.5)
        assert scene.log() == [0, 1]

    play(scenario, adds=False)


@pytest.mark.parametrize(("is_known", "outcome"), [(True, "commit"), (False, "abort")])
def test_the_first_batch_of_a_newer_epoch_ends_a_leftover(caplog, is_known, outcome):
    async def scenario(scene):
        await scene.send(0)
        scene.drop_markers()
        await scene.end(commit=True)
        if not is_known:
            await scene.add(1)
            await scene.end(commit=True)
        await scene.move_leader(scene.second)
        assert await scene.send(0) == 2
        assert scene.log() == [0, outcome, 0]

    play(scenario, partitions=2)
    assert len(warnings(caplog)) == 1


def test_the_marker_of_a_newer_epoch_aborts_a_leftover(caplog):
    async def scenario(scene):
        await scene.send(0)
        coordinator = scene.broker(scene.coordinator).transactions
        write_markers = coordinator.write_markers
        scene.drop_markers()
        await scene.end(commit=False)
        coordinator.write_markers = write_markers
        await scene.move_leader(scene.second)
        await scene.add()
        await scene.end(commit=True)
        assert scene.log() == [0, "abort"]

    play(scenario)
    assert len(warnings(caplog)) == 1


def test_pending_offsets_whose_marker_is_lost_take_effect(soon, caplog):
    async def scenario(scene):
        state = await scene.broker(1).groups.find("g")
        await asyncio.sleep(1)
        groups = scene.broker(state.leader_id).groups
        transaction = InTransaction(scene.batch(0).transactional, *scene.producer)
        commit = Commit(
            "g", "", -1, (OffsetToCommit(scene.topic_id, 0, 0),), transaction=transaction
        )
        assert await scene.services(state.leader_id).groups.commit(ROOT, commit) == (None,)
        scene.drop_markers()
        await scene.end(commit=True)
        assert groups.open_transactions()
        await until(lambda: not groups.open_transactions() and warnings(caplog), limit_s=5)

    play(scenario)
    assert "__consumer_offsets" in warnings(caplog)[0] and "is committed" in warnings(caplog)[0]
