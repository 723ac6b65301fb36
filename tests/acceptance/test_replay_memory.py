"""The memory of a replay in the order of time does not grow with the topic."""

import subprocess
import sys

import pytest
from logd_client import Admin, Producer, ProducerRecord

from tests.support.needs import need_linux
from tests.support.nodes import RealNode, environment

pytestmark = [pytest.mark.acceptance, pytest.mark.long, pytest.mark.timeout(900)]

PARTITIONS = 20
#: The records of a partition that have one timestamp.
GROUP = 1_000
PROGRAM = """
import re, sys
from logd_client import Consumer

count = last = 0

def handle(record):
    global count, last
    assert record.timestamp_ms >= last
    count, last = count + 1, record.timestamp_ms

with Consumer(sys.argv[1], auto_offset_reset="earliest") as consumer:
    consumer.run(handle, order="time")
print(count, re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1])
"""


def peak_mib(node, records, is_in_turn):
    topic, groups = f"t{records}", records // GROUP
    with Admin(node.address) as admin, Producer(node.address) as producer:
        admin.create_topic(topic, partitions=PARTITIONS)
        for at in range(groups):
            partition = at % PARTITIONS if is_in_turn else at * PARTITIONS // groups
            producer.send_many(topic, [ProducerRecord(bytes(10), None, (), partition, at)] * GROUP)
    command = [sys.executable, "-c", PROGRAM, topic]
    printed = subprocess.check_output(command, env=environment(LOGD_BOOTSTRAP=node.address))
    count, peak_kib = map(int, printed.split())
    assert count == records
    return peak_kib / 1024


@pytest.mark.parametrize("is_in_turn", [True, False], ids=["in turn", "one after another"])
def test_ten_million_small_records_need_no_more_than_one_million(
    tmp_path, record_figure, is_in_turn
):
    need_linux("the peak of a process")
    with RealNode(tmp_path / "data") as node:
        small, large = (peak_mib(node, each, is_in_turn) for each in (10**6, 10**7))
    record_figure("peak for one million, MiB", small)
    record_figure("peak for ten million, MiB", large)
    assert large < 1.1 * small
