"""The header x-delay, and which queues lie behind a delayed exchange."""

import pytest
from logd_wire.errors import InvalidRequestError

from logd.metadata.topology import declare_delay_queue
from logd.model.amqp_properties import NO_PROPERTIES, encode_properties, headers_of, take_delay
from logd.model.amqp_values import Typed
from logd.model.declarations import check_same_exchange, kind_of
from logd.model.delay_queues import NoDelayQueueError, delay_queue_of
from logd.model.messages import dead_letter, dead_letter_targets, delayed, ranked, to_message
from logd.model.routing import route
from logd.model.topology import DELAYED, Exchange
from logd.model.vhosts import full_name
from logd.model.work import DELAY_MS_MAX
from tests.support.topologies import Declarer
from tests.unit.model.test_messages import record_of


def with_delay(value):
    return encode_properties({"headers": {"x-delay": value}})


@pytest.mark.parametrize(
    "value", [*(Typed.of(tag, 100) for tag in "bBsuIiLfd"), 100, 100.9, "100", b"100", "100.0"]
)
def test_every_spelling_of_a_delay_delays_once(value):
    delay_ms, after = take_delay(with_delay(value))
    assert (delay_ms, headers_of(after)) == (100, {"x-delay": -100})
    assert take_delay(after) == (0, after)


def test_delays_at_the_edges():
    for raw in (NO_PROPERTIES, *map(with_delay, [0, -1, "-5", 0.5, None, True, [1], {}])):
        assert take_delay(raw) == (0, raw)
    assert take_delay(with_delay(2**32))[0] == 2**32
    for endless in (2**63 - 1, float("inf"), "9" * 5_000):
        assert take_delay(with_delay(endless))[0] == DELAY_MS_MAX
    for value in ("5s", "", float("nan")):
        with pytest.raises(InvalidRequestError, match="x-delay"):
            take_delay(with_delay(value))


def test_a_declaration_names_the_type_that_routes():
    for arguments in ({}, *({"x-delayed-type": each} for each in (DELAYED, "", 1, [], {}))):
        with pytest.raises(InvalidRequestError, match="x-delayed-type"):
            kind_of("x", DELAYED, arguments)
    topic, direct = (
        kind_of("x", DELAYED, {"x-delayed-type": each}) for each in ("topic", "direct")
    )
    with pytest.raises(InvalidRequestError, match="unknown exchange type"):
        kind_of("x", topic, {})
    for other, argument in ((direct, "x-delayed-type"), ("topic", "type")):
        with pytest.raises(InvalidRequestError, match=f"inequivalent arg '{argument}'"):
            check_same_exchange(Exchange("x", topic), Exchange("x", other))


@pytest.mark.parametrize("kind", ["direct", "fanout", "topic", "headers"])
def test_a_delayed_exchange_routes_as_its_type(kind):
    world = Declarer()
    for name, full_kind in (("plain", kind), ("late", f"{DELAYED}:{kind}")):
        world.exchange(name, full_kind)
        world.bind(name, "one", "a.b", {"h": 1})
        world.bind(name, "two", "a.*", {"h": 2})
        world.bind(name, "three", "c", {"h": 3})
    message = {"key": "a.b", "headers": {"h": 2, "x-delay": 5}}
    assert world.routed("late", **message) == world.routed("plain", **message) != []


def test_only_what_lies_behind_a_delayed_exchange_is_delayed():
    world = Declarer()
    for name in ("front", "side", "back"):
        world.exchange(name)
    world.exchange("late", f"{DELAYED}:fanout")
    ways = {"front": ["side", "late"], "side": ["now", "both"], "late": ["both", "near", "back"]}
    for source, destinations in (ways | {"back": ["far", "front"]}).items():
        for destination in destinations:
            world.bind(source, destination)
    queues = route(world.topology, "front", "")
    assert sorted(each.name for each in queues) == ["both", "far", "near", "now"]
    assert sorted(each.name for each in queues.direct) == ["both", "now"]
    with pytest.raises(NoDelayQueueError):
        queues.with_delay(world.topology)
    world.run(declare_delay_queue(world.new_id(), "late"))
    source = world.queue("source", {"x-dead-letter-exchange": "front"})

    def letters(delay):
        record, topology, found = record_of(headers={"x-delay": delay}), world.topology, {}
        for queue in dead_letter_targets(topology, source, record, "rejected"):
            made = dead_letter(source, queue, record, "rejected", 0, topology=topology)
            header = headers_of(to_message(made, queue.name).properties)["x-delay"]
            found[queue.name] = dict(made.headers).get("logd-delay"), header
        return found

    assert letters(70) == {"both": (None, 70), "now": (None, 70), "late/amq.delayed": (b"70", -70)}
    for none in (-70, "soon"):
        assert letters(none) == dict.fromkeys(["both", "far", "near", "now"], (None, none))
    assert world.routed("", "late/amq.delayed") == []


@pytest.mark.parametrize("vhost", ["/", "shop"])
def test_a_due_message_is_as_it_was_published(vhost):
    world, late = Declarer(), full_name(vhost, "é" * 127)
    world.exchange(late, f"{DELAYED}:direct")
    world.run(declare_delay_queue(world.new_id(), late))
    holder = delay_queue_of(world.topology, late)
    target = world.queue(full_name(vhost, "q"), {"x-max-priority": 5})
    world.bind(late, target.name, "blind")

    def published(delay):
        headers = {"x-delay": delay, "BCC": ["blind"], "large": "x" * 70_000}
        return record_of(headers=headers, expiration="9", priority=2)

    waiting = delayed(published(70))
    assert "logd-ttl" not in dict(waiting.headers)
    assert dead_letter_targets(world.topology, holder, waiting, "expired") == [target]
    due = dead_letter(holder, target, waiting, "expired", 0, topology=world.topology)
    expected = ranked(published(-70), 2, target)
    assert to_message(due, "q") == to_message(expected, "q")
    assert dict(due.headers) == dict(expected.headers)
