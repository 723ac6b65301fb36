"""Virtual hosts and grown queues in the metadata."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_wire.errors import UnknownTopicError

from logd.metadata import AlterTopic
from logd.metadata.records import PartitionsAdded
from logd.metadata.replay import replay
from logd.metadata.topology import ChangeBinding
from logd.model.topology import Binding
from logd.model.vhosts import full_name, split_name
from logd.runtime.quorum.image_codec import decode_image, encode_image
from tests.support.topologies import Declarer

TEXTS = st.lists(st.sampled_from(["amq.vhost/", "/", "%", "%2F", "2F", "*", "a"]), max_size=4)


@given(TEXTS.filter(bool).map("".join), TEXTS.map("".join))
def test_a_full_name_tells_its_host_and_its_name(vhost, name):
    assert split_name(full_name(vhost, name)) == (vhost, name)


def bind_built_in(world):
    names = (full_name("shop", name) for name in ("amq.topic", "amq.direct"))
    world.run(ChangeBinding(Binding(*names, "a.#", to_exchange=True), True, world.new_id()))


@pytest.mark.parametrize(
    "declare",
    [
        lambda world: world.exchange("amq.vhost/shop/x"),
        lambda world: world.queue("amq.vhost/shop/q"),
        lambda world: world.queue("amq.vhost/shop/q", node=None),
        bind_built_in,
    ],
)
def test_a_host_survives_a_snapshot(declare):
    world = Declarer(1, 2, 3)
    world.queue("a:b", node=None)
    declare(world)
    assert decode_image(encode_image(world.machine.image)).topology == world.topology


def test_a_queue_that_an_older_release_let_grow_is_routed_to():
    world = Declarer(1, 2, 3)
    queue_id = world.queue("orders", node=None).queue_id
    (state,) = world.machine.image.topic_named("orders").partitions
    grown = PartitionsAdded(queue_id, (replace(state, partition=1),))
    world.machine.reset(replay(world.machine.image, [grown]))
    world.run(AlterTopic("orders", {"queue.rate": "1/s"}))
    assert world.routed("", "orders") == ["orders"]
    assert decode_image(encode_image(world.machine.image)).topology == world.topology
    # An older node has no such queue in its topology, and would stop at the record.
    with pytest.raises(UnknownTopicError):
        world.run(ChangeBinding(Binding("amq.fanout", "orders"), True, world.new_id()))
