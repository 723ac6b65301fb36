"""Exchanges, queues and bindings in the metadata."""

from __future__ import annotations

import random
from contextlib import suppress
from dataclasses import replace

import pytest
from logd_wire.errors import InvalidRequestError, NotLeaderError, UnknownTopicError

from logd.metadata import AlterTopic, CreateTopic, DeleteTopic, InconsistentLogError, RemoveNode
from logd.metadata.records import BindingAdded
from logd.metadata.topology import DeleteExchange, DeleteQueue, ReleaseOwner
from logd.model.reserves import reserve_of
from logd.model.topology import (
    BINDINGS_MAX,
    BUILT_IN,
    EXCHANGES_MAX,
    MEMORY_QUEUES_MAX,
    Binding,
    Topology,
)
from logd.runtime.quorum.image_codec import decode_image, encode_image
from tests.support.topologies import Declarer
from tests.unit.metadata.samples import create, fence, id_of, refused

QUEUE = {"queue": "true"}


@pytest.fixture
def world():
    return Declarer(1, 2, 3)


def test_every_image_equals_its_snapshot_whatever_follows(world):
    pick = random.Random(1).choice
    keys = ["a", "a.#", "a.*.b", "#"]
    steps = [
        lambda: world.exchange(pick("xyz"), "topic", auto_delete=pick([True, False])),
        lambda: world.queue(pick("abé"), {"x-expires": 5}, node=pick([None, 1, 2])),
        lambda: world.run(DeleteExchange(pick("xyz"), False, world.new_id())),
        lambda: world.run(DeleteQueue(pick([b"", *world.topology.queues_by_id]))),
        lambda: world.start(2, str(len(history))),
        *[lambda: world.bind(pick("xyz"), pick("abéxyz"), pick(keys), bound=pick([1, 1, 0]))] * 9,
    ]
    history = []
    for _ in range(300):
        with suppress(UnknownTopicError):
            pick(steps + steps[:1] * 2)()
        history.append((world.topology, encode_image(replace(world.machine.image, requests={}))))
    assert max(topology.bindings_weight for topology, _ in history) > 10
    for topology, snapshot in history:
        assert decode_image(snapshot).topology == topology


def test_a_repeated_command_undoes_nothing_that_came_after_it(world):
    world.exchange("x")
    repeated = [world.last]
    queue = world.queue("q", node=None)
    repeated.append(world.last)
    world.bind("x", "q")
    repeated.append(world.last)
    world.run(DeleteQueue(queue.queue_id))
    world.run(deletion := DeleteExchange("x", True, world.new_id()))
    for command in repeated:
        world.run(command)
    assert world.topology == Topology()
    world.exchange("x")
    world.run(deletion)
    assert "x" in world.topology.exchanges


def test_bindings_and_auto_delete_exchanges_go_with_a_topic(world):
    create(world.machine, "q", config=QUEUE)
    for name in "xy":
        world.exchange(name, "topic", auto_delete=True)
    for binding in ("amq.topic x #", "x y *", "y q a.#", "y q b"):
        world.bind(*binding.split())
    world.bind("y", "q", "b", bound=False)
    assert world.routed("amq.topic", "a") == ["q"]
    assert "in use" in refused(world.machine, DeleteExchange("x", True, b"")).message
    world.run(DeleteTopic("q"))
    assert world.topology == Topology()


@pytest.mark.parametrize(
    "end",
    [
        lambda world: fence(world.machine, 2),
        lambda world: world.start(2, "again"),
        lambda world: [world.run(RemoveNode(2)) for _ in range(2)],
    ],
)
def test_queues_in_memory_go_with_their_process(world, end):
    world.bind("amq.fanout", "stays")
    before = world.topology
    world.queue("goes", node=2)
    delayed = replace(world.last, queue_id=world.new_id())
    world.bind("amq.fanout", "goes")
    end(world)
    assert world.topology == before
    assert isinstance(refused(world.machine, delayed), NotLeaderError)


def test_a_released_owner_loses_its_queues_and_gets_no_more(world):
    for name, owner in ("a1", "b1", "c2"):
        world.queue(name, owner=id_of(owner))
    world.run(ReleaseOwner(1, id_of("1")))
    assert list(world.topology.queues) == ["c"]
    with pytest.raises(InvalidRequestError, match="is closed"):
        world.queue("late", owner=id_of("1"))


def test_any_name_gets_a_topic(world):
    names = ["a.b", "a_b", "a b", "a/b", "..", "__x", "é" * 127, "n" * 255, "-1", " "]
    queues = [world.queue(name, node=None) for name in names]
    topics = [world.machine.image.topics[queue.queue_id].name for queue in queues]
    assert [name for name in topics if not name.startswith("amq.q.")] == ["a.b", "-1"]
    assert [queue.name for queue in queues] == names


def test_topics_cannot_take_rename_or_split_a_queue(world):
    world.queue("memory")
    world.queue("bound", node=None)
    world.bind("amq.fanout", "bound")
    odd = world.queue("a b", node=None)
    derived = world.machine.image.topics[odd.queue_id].name
    for command, says in [
        (CreateTopic(id_of("t"), "memory", config=QUEUE), "already exists"),
        (CreateTopic(world.queue("memory").queue_id, "t"), "in use"),
        (CreateTopic(id_of("t"), "t", config=QUEUE | {"queue.name": "other"}), "cannot be chosen"),
        (AlterTopic(derived, delete_config=("queue.name",)), "or changed"),
        (AlterTopic("bound", partitions=2), "cannot have 2 partitions"),
    ]:
        assert says in refused(world.machine, command).message


def test_only_a_queue_of_one_partition_can_be_declared(world):
    create(world.machine, "plain")
    create(world.machine, "wide", config=QUEUE)
    world.run(AlterTopic("wide", {"queue.max_length": "3"}))
    assert world.queue("wide").config.max_length == 3
    world.run(AlterTopic("wide", partitions=2))
    for name, says in [("plain", "not a queue"), ("wide", "2 partitions")]:
        with pytest.raises(InvalidRequestError, match=f"{says}.*another name"):
            world.queue(name)


def test_a_node_that_is_down_hinders_no_declaration(world):
    world.exchange("x")
    before = world.topology
    fence(world.machine, 3)
    assert world.topology is before
    world.queue("q", node=None)
    (state,) = world.machine.image.topic_named("q").partitions
    assert (sorted(state.replicas), sorted(state.isr)) == ([1, 2, 3], [1, 2])


def test_beyond_a_limit_only_small_prefixes_get_more(world):
    exchanges = BUILT_IN | dict.fromkeys(map(str, range(EXCHANGES_MAX - 1)))
    bindings, queues = (each + reserve_of(each) - 3 for each in (BINDINGS_MAX, MEMORY_QUEUES_MAX))
    nearly_full = Topology(exchanges, bindings_weight=bindings, memory_queue_count=queues)
    world.machine.reset(replace(world.machine.image, topology=nearly_full))
    for add in (world.exchange, world.queue, lambda key: world.bind("last", "last", key)):
        add("last")
        with pytest.raises(InvalidRequestError, match="limit of"):
            add("beyond")
    world.exchange("billing.events")
    world.queue("billing.replies")
    world.bind("billing.events", "billing.replies", "key")


@pytest.mark.parametrize("arguments", [{"x-match": "some"}, {"x-match": []}, {"a": bytes(4_096)}])
def test_invalid_binding_arguments(world, arguments):
    with pytest.raises(InvalidRequestError, match=r"x-match|limit"):
        world.bind("amq.headers", "q", "", arguments)


def test_a_binding_to_nothing_contradicts_the_log(world):
    with pytest.raises(InconsistentLogError):
        world.machine.replay(BindingAdded(Binding("amq.topic", "missing")))
