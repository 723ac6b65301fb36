"""Topics and partitions on the nodes that a user names."""

from __future__ import annotations

import pytest
from logd_wire.errors import ConfigError, InvalidRequestError

from logd.cli.exits import UsageProblem
from logd.cli.input.arguments import parse_assignment
from logd.testing import run
from tests.support.replicated_topic import NODES, until


def placed(info):
    return [(each.leader, list(each.replicas), list(each.isr)) for each in info.partitions]


def test_partitions_are_where_they_were_assigned():
    async def scenario(cluster):
        for node in NODES:
            # Two of the three forward the command.
            admin, name = cluster.admin(node=node), f"t{node}"
            await admin.create_topic(name, replica_assignment=[[1]], validate_only=True)
            await admin.create_topic(name, partitions=2, replica_assignment=[[3, 1], [3, 2]])
            grown = await admin.add_partitions(name, 3, replica_assignment=[[2, 3]])
            assert placed(grown) == [(each[0], each, each) for each in ([3, 1], [3, 2], [2, 3])]
        async with cluster.producer() as producer:
            assert (await producer.send_and_wait("t1", b"v", partition=2)).replicas == 2

        await cluster.stop(3)
        await until(lambda: 3 not in cluster.processes[1].node.broker.image.nodes_in_service)
        admin = cluster.admin(node=1)
        made = await admin.create_topic("late", replica_assignment=[[3, 1]])
        assert placed(made) == [(1, [3, 1], [1])]
        with pytest.raises(InvalidRequestError, match="no node that is in service"):
            await admin.create_topic("nowhere", replica_assignment=[[3]])

    run(scenario, nodes=3)


def test_an_assignment_that_does_not_fit_changes_nothing():
    async def scenario(cluster):
        admin = cluster.admin()
        for assignment, numbers, error, words in (
            ([[1], [4]], {}, InvalidRequestError, "no such node .*1, 2, 3"),
            ([[1, 1]], {}, InvalidRequestError, "twice"),
            ([[1, 2], [3]], {}, InvalidRequestError, "name 2 for every partition"),
            ([[1]], {"partitions": 2}, ConfigError, "contradicts"),
            ([[1]], {"replication_factor": 2}, ConfigError, "contradicts"),
            *((bad, {}, ConfigError, "replica_assignment") for bad in ([], [[]], [1], [[-1]], "1")),
        ):
            with pytest.raises(error, match=words):
                await admin.create_topic("t", replica_assignment=assignment, **numbers)
        await admin.create_topic("t", replica_assignment=[[1], [2]])
        for total, assignment, error, words in (
            (4, [[1]], InvalidRequestError, "from 2 to 3"),
            (3, [[1], [1]], InvalidRequestError, "from 2 to 2"),
            (2, [[1]], InvalidRequestError, "only grow"),
            (3, [[1, 2]], InvalidRequestError, "name 1 for every partition"),
            (3, [[1], [2], [3]], ConfigError, "new partitions only"),
        ):
            with pytest.raises(error, match=words):
                await admin.add_partitions("t", total, replica_assignment=assignment)
        assert len((await admin.describe_topic("t")).partitions) == 2

    run(scenario, nodes=3)


def test_the_command_line_writes_assignments_as_kafka_s_does():
    assert parse_assignment("1:2, 2:3") == [[1, 2], [2, 3]]
    for text in ("", "1:", "1,,2", "a", "-1"):
        with pytest.raises(UsageProblem, match="as in 1:2,2:3"):
            parse_assignment(text)
