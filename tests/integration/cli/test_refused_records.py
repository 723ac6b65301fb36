"""A record that the node refuses fails alone, and its neighbours keep their order."""

from __future__ import annotations

import time
from typing import Any

import pytest
from logd_client import Admin, Producer, ProducerRecord, RecordMetadata
from logd_wire.errors import ErrorCode, LogdError

from tests.integration.cli.conftest import Shell

BAD = {0, 7, 8, 150, 299}
CAUSES = {
    ErrorCode.INVALID_RECORD: {"cleanup.policy": "compact"},
    ErrorCode.INVALID_TIMESTAMP: {"message.timestamp.after.max.ms": "60000"},
    ErrorCode.BATCH_TOO_LARGE: {"max.message.bytes": "1024"},
}


def record(number: int, code: ErrorCode) -> ProducerRecord[Any, Any]:
    if number not in BAD:
        return ProducerRecord(str(number), str(number), {"pad": bytes(30)})
    if code is ErrorCode.INVALID_TIMESTAMP:
        return ProducerRecord("bad", "k", timestamp=int(time.time() + 7_200 + number) * 1000)
    return ProducerRecord("bad" * (400 if code is ErrorCode.BATCH_TOO_LARGE else 1))


@pytest.mark.parametrize("bulk", [True, False], ids=["send_many", "callbacks"])
@pytest.mark.parametrize("code", CAUSES, ids=lambda code: code.name)
def test_only_the_culprits_fail(node: Shell, code: ErrorCode, bulk: bool) -> None:
    address, topic = node.environ["LOGD_BOOTSTRAP"], f"{code.name}-{bulk}"
    records = [record(number, code) for number in range(300)]
    told: dict[int, Any] = {}
    with Admin(address) as admin, Producer(address, batch_size=4_000) as producer:
        producer.send_and_wait(topic, "first", key="first")
        admin.alter_topic_config(topic, CAUSES[code])
        if bulk:
            handle = producer.send_many(topic, records)
            told.update(enumerate(handle.outcomes()))
            with pytest.raises(LogdError):
                handle.result()
        for number, each in enumerate(() if bulk else records):

            def note(error: object, where: object, number: int = number) -> None:
                told[number] = error or where

            fields: Any = {"key": each.key, "headers": each.headers, "timestamp": each.timestamp}
            producer.send(topic, each.value, on_delivery=note, **fields)
        producer.flush()
        assert producer._appender.use().accumulator.used_bytes == 0
    assert {told.pop(number).code for number in BAD} == {code}
    assert len(told) == 295 and all(isinstance(each, RecordMetadata) for each in told.values())
    stored = node.out("consume", topic, "-e", "-f", r"%o %T %v\n").decode().splitlines()
    assert stored[1:] == [f"{at.offset} {at.timestamp_ms} {n}" for n, at in sorted(told.items())]


def test_a_dead_letter_without_a_copy_is_not_sent_back_but_can_be_moved(node: Shell) -> None:
    headers = {"__dlq.errors.topic": "origin", "__dlq.errors.offset": "7"}
    with Producer(node.environ["LOGD_BOOTSTRAP"]) as producer:
        for value in (None, "copy", None):
            producer.send("dlq.origin", value, headers=headers, partition=0)
    letters = node.out("consume", "dlq.origin", "-e", "-J")
    done = node.run("produce", "origin", "-J", stdin=letters)
    assert done.returncode == 0 and b"without a copy are not sent back" in done.stderr
    assert node.out("consume", "origin", "-e") == b"copy\n"
    node.out("produce", "origin", "-J", stdin=letters.splitlines()[0])
    assert node.out("consume", "origin", "-e") == b"copy\n"
    node.out("produce", "dlq.moved", "-J", "--copy-letters", stdin=letters)
    assert len(node.out("consume", "dlq.moved", "-e", "-J").splitlines()) == 3
