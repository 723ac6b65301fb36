"""Messages as records, and dead letters."""

from __future__ import annotations

from pathlib import Path

import pytest
from logd_wire import decode_batch, encode_batch
from logd_wire.errors import RecordTooLargeError
from logd_wire.limits import MIB
from logd_wire.records import WireRecord

from logd.model.amqp_properties import decode_properties, encode_properties, handling_of, headers_of
from logd.model.amqp_values import plain
from logd.model.messages import (
    Message,
    dead_letter,
    dead_letter_targets,
    delayed,
    ranked,
    to_message,
    to_record,
)
from tests.support.topologies import Declarer

DLX, KEY = "x-dead-letter-exchange", "x-dead-letter-routing-key"


def record_of(body=b"body", **values):
    raw = encode_properties(values)
    return to_record(Message(b"amq.direct", b"k", raw, body), handling_of(raw), 5)


def test_a_message_comes_back_and_its_options_become_headers():
    values = {"expiration": "70", "priority": 2, "timestamp": 1_790_000_000_123}
    record, queue = record_of(**values), Declarer().queue("q", {"x-max-priority": 5})
    assert to_message(record, "q") == (b"amq.direct", b"k", encode_properties(values), b"body")
    assert dict(record.headers)["logd-ttl"] == b"70"
    ranks = [dict(ranked(record, each, queue).headers).get("logd-priority") for each in (0, 2, 9)]
    assert ranks == [b"5", b"3", None]


def test_a_message_has_to_fit_a_record():
    for large in ({"body": bytes(64 * MIB)}, {"headers": {"a": bytes(132_000)}}):
        with pytest.raises(RecordTooLargeError):
            record_of(**large)


@pytest.mark.parametrize("size", [*range(65_150, 65_550, 40), 131_000])
def test_properties_that_fit_a_frame_are_kept_with_what_the_node_adds(size):
    world = Declarer()
    a, end = world.queue("a", {DLX: ""}), world.queue("end", {"x-max-priority": 5})
    sent = record_of(headers={"trace": "x" * size, "BCC": ["end"], "x-delay": 5}, expiration="9")
    (record,) = decode_batch(encode_batch([delayed(sent)]))
    assert dead_letter_targets(world.topology, a, record, "expired") == [end]
    (letter,) = decode_batch(encode_batch([dead_letter(a, end, record, "expired", 0)]))
    message = to_message(letter, "end")
    headers = headers_of(message.properties)
    assert (message.body, len(headers["trace"]), "BCC" in headers) == (b"body", size, False)
    assert (plain(headers["x-delay"]), headers["x-death"][0]["queue"]) == (-5, "a")


@pytest.mark.parametrize("sizes", [None, b"x", b"5,0", b"66000,0", b"99000,0"])
def test_a_false_trailer_leaves_the_body_whole(sizes):
    record = WireRecord(0, 0, b"", bytes(70_000), (("amqp-trailer", sizes),))
    assert to_message(record, "q").body == record.value


def test_the_record_of_another_producer_is_a_message():
    headers = (("amqp-properties", b"\xff"), ("logd-name", b"send"), ("n" * 256, b""), ("v", None))
    record = WireRecord(3, -1, None, None, (*headers, ("large", bytes(MIB))))
    message = to_message(record, "q")
    assert (message.exchange, message.routing_key, message.body) == (b"", b"q", b"")
    expected = {"amqp-properties": b"\xff", "logd-name": "send", "v": None}
    assert headers_of(message.properties) == expected
    queue = Declarer().queue("q", {DLX: ""})
    assert ("logd-name", b"send") in dead_letter(queue, queue, record, "lost", 0).headers


def test_deaths_are_recorded_as_by_rabbitmq():
    """The file has properties as published to RabbitMQ 3.10.8, and as it delivered them three
    times in this loop. That release has no x-last-death-* headers."""
    lines = Path(__file__).with_name("rabbitmq_deaths.txt").read_text().split()
    published, first, *later = (decode_properties(bytes.fromhex(line)) for line in lines)
    world = Declarer()
    work, wait = (
        world.queue("work", {DLX: "amq.fanout"}),
        world.queue("wait", {DLX: "", KEY: "work"}),
    )
    world.bind("amq.fanout", "wait")
    record = record_of(**published)
    assert decode_properties(to_message(record, "work").properties) == first
    for turn, expected in enumerate(later):
        times = {each["queue"]: plain(each["time"]) for each in expected["headers"]["x-death"]}
        for source, target, reason in [(work, wait, "rejected"), (wait, work, "expired")]:
            assert dead_letter_targets(world.topology, source, record, reason) == [target]
            record = dead_letter(source, target, record, reason, (times[source.name] + turn) * 1000)
        last = {"queue": "wait", "reason": "expired", "exchange": "amq.fanout"}
        expected["headers"] |= {f"x-last-death-{name}": value for name, value in last.items()}
        message = to_message(record, "work")
        assert (*message[:2], decode_properties(message.properties)) == (b"", b"work", expected)
        assert "logd-ttl" not in dict(record.headers)


@pytest.mark.parametrize("history", [7, [1, {}, {"queue": "a", "reason": "maxlen", "count": "x"}]])
def test_a_cycle_without_a_rejection_ends(history):
    world = Declarer()
    a, b, end = world.queue("a", {DLX: ""}), world.queue("b", {DLX: ""}), world.queue("end")
    record = record_of(headers={"CC": ["a", "b"], "BCC": ["end"], "x-death": history})
    assert dead_letter_targets(world.topology, a, record, "maxlen") == [b, end]
    record = dead_letter(a, b, record, "maxlen", 0)
    assert dead_letter_targets(world.topology, b, record, "expired") == [end]
    assert dead_letter_targets(world.topology, b, record, "lost") == [a, b, end]
    assert dead_letter_targets(world.topology, end, record, "rejected") == []


def test_a_message_without_room_for_its_history_moves_as_it_is_and_cannot_circle():
    world = Declarer()
    a, _, end = world.queue("a", {DLX: ""}), world.queue("b", {DLX: ""}), world.queue("end")
    record = record_of(bytes(64 * MIB - 150), headers={"CC": ["b", "end"]}, expiration="1")
    assert dead_letter_targets(world.topology, a, record, "expired") == [end]
    moved = dead_letter(a, end, record, "expired", 0)
    assert to_message(moved, "end") == to_message(record, "a")
    assert "logd-ttl" not in dict(moved.headers)


@pytest.mark.parametrize("reason", ["expired", "maxlen", "delivery_limit", "rejected"])
def test_the_history_that_a_client_sends_is_shown_but_not_believed(reason):
    world = Declarer()
    a, b = world.queue("a", {DLX: "", KEY: "b"}), world.queue("b", {DLX: "", KEY: "a"})
    deaths = [{"queue": name, "reason": reason, "count": 7} for name in "ab"]
    sent = {"x-death": deaths, "x-first-death-queue": "z", "x-last-death-queue": "z"}
    record = record_of(headers=sent)
    assert headers_of(to_message(record, "a").properties) == sent
    assert dead_letter_targets(world.topology, a, record, reason) == [b]
    record = dead_letter(a, b, record, reason, 0)
    headers = headers_of(to_message(record, "b").properties)
    assert [(each["queue"], each["count"]) for each in headers["x-death"]] == [("a", 1)]
    assert headers["x-first-death-queue"] == headers["x-last-death-queue"] == "a"
    targets = dead_letter_targets(world.topology, b, record, "expired")
    assert targets == ([a] if reason == "rejected" else [])


def test_another_producer_cannot_name_a_first_death():
    queue = Declarer().queue("q", {DLX: ""})
    record = WireRecord(0, 0, b"q", b"", (("x-first-death-reason", b"forged"),))
    letter = to_message(dead_letter(queue, queue, record, "expired", 0), "q")
    assert headers_of(letter.properties)["x-first-death-reason"] == "expired"
