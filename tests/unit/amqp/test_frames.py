from __future__ import annotations

import itertools
import random

import pika.spec

from logd.amqp import methods
from logd.amqp.errors import AmqpError
from logd.amqp.frames import HEARTBEAT, Assembler, with_content
from tests.support.amqp_edge import publishing

STREAM = b"".join(
    [
        methods.encode(1, "queue.declare", "q", *[True] * 5, {"a": [1, {"b": "c"}, None]}),
        publishing("q", b""),
        HEARTBEAT,
        with_content(
            methods.encode(2, "basic.publish", b"x", b"k", 0, 0), 2, b"\0\0", b"abcde", 10
        ),
        methods.ack(1, 7, True),
        methods.encode(0, "connection.start-ok", {}, "PLAIN", b"secret", ""),
    ]
)


def parse(data, step):
    assembler = Assembler()
    assembler.channel_max = 9
    parts = [data[at : at + step] for at in range(0, len(data), step)]
    try:
        return [each for part in parts for each in assembler.feed(part)], assembler.held
    except AmqpError as error:
        return error.code


def test_commands_do_not_depend_on_how_the_bytes_arrive():
    commands, _ = parse(STREAM, len(STREAM))
    assert [each[2][-1] for each in commands[1:4]] == [b"", b"abcde", True]
    assert all(parse(STREAM, step) == (commands, 0) for step in range(1, len(STREAM)))


def test_damaged_input_yields_commands_or_an_amqp_error():
    rng, codes = random.Random(1), set()
    for _ in range(2_000):
        data = bytearray(STREAM)
        for _ in range(rng.randint(1, 3)):
            data[rng.randrange(len(data))] = rng.choice([0, 1, 2, 3, 255, rng.randrange(256)])
        outcome = parse(bytes(data), len(data))
        assert parse(bytes(data), rng.randint(5, 50)) == outcome
        codes.add(outcome if isinstance(outcome, int) else 0)
    assert codes == {0, 501, 502, 505, 530, 540}


def test_pika_reads_and_writes_every_method_alike():
    samples = {"_": [], "s": ["s"], "n": ["n"], "r": [b"r"], "S": [b"S"], "F": [{"k": "v"}]}
    samples |= {kind: [7] for kind in "BHIQ"} | {str(n): [True] * n for n in range(6)}
    for name, (class_id, method_id, layout) in methods.METHODS.items():
        arguments = tuple(value for kind in layout for value in samples[kind])
        payload = methods.encode(1, name, *arguments)[7:-1]
        twin = pika.spec.methods[class_id << 16 | method_id]().decode(payload, 4)
        assert twin.NAME.lower() == name.replace("-", "")
        assert methods.decode(payload[:4] + b"".join(twin.encode())) == (name, arguments)


def test_a_message_that_arrives_whole_is_read_as_it_is_frame_by_frame():
    message = publishing("q", b"body", properties=b"\x10\0\2")
    for at, value in itertools.product(range(len(message)), (0, 1, 2, 3, 13, 206, 255)):
        data = message[:at] + bytes([value]) + message[at + 1 :] + message
        assert parse(data, len(data)) == parse(data, 1)


def test_consecutive_acks_of_a_channel_are_one_command():
    acks = [(1, 10, False), (1, 2**63, False), (2, 3, False), (2, 4, True), (2, 5, False)]
    commands, _ = parse(b"".join(methods.ack(*each) for each in acks), 1_000)
    assert [(each[0], *each[2]) for each in commands] == [(1, [10, 2**63], False), *acks[2:]]
    assert parse(methods.ack(10, 1, False) * 2, 1_000) == 530
