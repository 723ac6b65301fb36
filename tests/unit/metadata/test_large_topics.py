"""The work for one partition does not grow with its topic, nor that for one replica with the
cluster. Work is counted in lines of Python."""

from __future__ import annotations

import sys
from dataclasses import replace

from logd.metadata import ChangePartition, ElectLeaders, topic_changes
from logd.metadata.placement import place_partitions
from logd.metadata.records import PartitionChanged
from logd.rpc.peers.commands import decode_reply, encode_reply
from tests.unit.metadata.samples import create, machine_with_nodes, members, run
from tests.unit.metadata.test_placement import in_racks


def lines_of(work):
    count, before = 0, sys.gettrace()

    def trace(frame, event, _argument):
        nonlocal count
        # The garbage collector runs other code in between.
        count += event == "line" and frame.f_globals.get("__name__", "").startswith("logd.")
        return trace

    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(before)
    return count


def with_topic(partitions):
    machine = machine_with_nodes(1, 2, 3)
    return machine, create(machine, "t", partitions=partitions, replication_factor=3)


def shrink(machine, topic, number):
    """Decide on a smaller in-sync set, replay it, and find it as a node does that follows."""
    state, before = topic.partitions[number], machine.image
    isr = members(machine, *state.isr[:2])
    run(machine, ChangePartition(topic.topic_id, number, isr[0], 0, 0, isr))
    (changed,) = topic_changes(before, machine.image).changed
    found = changed.changed_since(before.topic(topic.topic_id))
    assert [(each.partition, len(each.isr)) for each in found] == [(number, 2)]


def test_a_change_of_an_in_sync_set_costs_the_same_in_a_large_topic():
    def cost(partitions):
        machine, topic = with_topic(partitions)
        shrink(machine, topic, 0)
        return lines_of(lambda: shrink(machine, topic, 1))

    assert cost(1_000) == cost(10)


def test_the_replication_factor_follows_the_replicas_of_one_partition():
    machine, topic = with_topic(4)
    state = topic.partitions[2]
    factors = [machine.image.topic(topic.topic_id).replication_factor]
    for epoch, replicas in enumerate([state.replicas[:2], state.replicas], 1):
        after = replace(state, replicas=replicas, isr=replicas, partition_epoch=epoch)
        machine.replay(PartitionChanged(topic.topic_id, after))
        factors.append(machine.image.topic(topic.topic_id).replication_factor)
    assert factors == [3, 2, 3]


def test_an_election_passes_over_a_settled_partition_in_a_few_lines():
    machine, _ = with_topic(1_000)
    run(machine, ElectLeaders())
    assert lines_of(lambda: run(machine, ElectLeaders())) < 7 * 1_000


def test_partitions_that_are_alike_are_converted_once():
    def round_trip(topic):
        assert decode_reply(encode_reply(topic)).partitions[-1] == topic.partitions[-1]

    machine, topic = with_topic(1_000)
    shrink(machine, topic, 500)
    topic = machine.image.topic(topic.topic_id)
    assert decode_reply(encode_reply(topic)) == topic
    assert lines_of(lambda: round_trip(topic)) < 50 * 1_000


def test_placing_a_partition_costs_the_same_among_many_nodes():
    def cost_of_more(nodes):
        few = lines_of(lambda: place_partitions(nodes, 3, 100))
        return lines_of(lambda: place_partitions(nodes, 3, 200)) - few

    assert cost_of_more(in_racks(10, 10, 10)) == cost_of_more(in_racks(6, 6, 6))
    # Among few nodes, the choices repeat by then.
    assert cost_of_more(in_racks(1, 1, 1)) < cost_of_more(in_racks(6, 6, 6)) / 4
