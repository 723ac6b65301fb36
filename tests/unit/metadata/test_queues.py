"""Creating and altering topics that are queues."""

from logd.metadata import AlterTopic
from tests.unit.metadata.samples import create, machine_with_nodes, refused, run

QUEUE = {"queue": "true"}


def test_a_queue_has_one_partition_by_default():
    machine = machine_with_nodes(1, partitions=3)
    plain = create(machine, "plain", config={"queue": "false"})
    assert (len(plain.partitions), plain.config) == (3, {})
    assert len(create(machine, "one", config=QUEUE).partitions) == 1
    assert len(create(machine, "two", config=QUEUE, partitions=2).partitions) == 2


def test_a_topic_stays_what_it_is():
    machine = machine_with_nodes(1)
    create(machine, "q", config=QUEUE)
    create(machine, "plain")
    for command in (
        AlterTopic("plain", set_config=QUEUE),
        AlterTopic("q", set_config={"queue": "false"}),
        AlterTopic("q", delete_config=("queue",)),
    ):
        assert "cannot be changed after creation" in refused(machine, command).message
    faster = QUEUE | {"queue.rate": "5/s"}
    assert run(machine, AlterTopic("q", set_config=faster)).config == faster
