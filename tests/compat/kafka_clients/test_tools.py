"""kcat and Kafka's command-line tools print the same on logd and on Kafka."""

from __future__ import annotations

import asyncio
import re
import subprocess

import pytest

from bench import install
from tests.compat.kafka_clients import scenario
from tests.compat.kafka_clients.programs import java, running
from tests.support.needs import need_program
from tests.support.quorum import PATIENCE_S

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("kafka-clients")]


@pytest.fixture(params=["on_logd", "on_kafka"])
def address(request):
    return request.getfixturevalue(request.param)


def output(command, words, text, env=None):
    """What a tool prints, with single spaces for all white space."""
    printed = subprocess.check_output(
        [*command, *words.split()], input=text, text=True, timeout=PATIENCE_S, env=env
    )
    print(f"{words} -> {printed}")
    return " ".join(printed.split())


def test_kcat(address):
    need_program("apt-get")
    install.ensure("kcat")
    root = install.debian_root() / "usr"
    libraries = {"LD_LIBRARY_PATH": str(next(root.glob("lib/*-linux-gnu")))}

    def kcat(words, text=""):
        return output([root / "bin/kcat", "-q", "-b", address], words, text, libraries)

    with running("confluent-classic", address) as client:
        scenario.create(client, "kcat")
    assert 'topic "kcat" with 2 partitions' in kcat("-L")
    for codec in scenario.CODECS:
        kcat(f"-P -t kcat -p 0 -K : -H a=b -z {codec}", f"{codec}:{'v' * 200}\n")
    assert asyncio.run(scenario.stored_codecs(address, "kcat")) == set(scenario.CODECS)
    member = r"-G kcat -X auto.offset.reset=earliest -e -f %o,%k,%S,%h\n kcat"
    assert kcat(member).split() == [f"{n},{key},200,a=b" for n, key in enumerate(scenario.CODECS)]
    kcat("-P -t kcat -p 0 -K : -X enable.idempotence=true", "last:v\n")
    assert kcat(member) == "5,last,1,"
    assert kcat(r"-C -t compacted -e -f %o%k\n") == "3c 7a 8b 9d"
    assert kcat(f"-Q -t compacted:0:{scenario.EPOCH_MS + 31}") == "compacted [0] offset 7"


def test_java_tools(address):
    def tool(name, words, text=""):
        main = (
            "kafka.admin.ConfigCommand" if name == "configs" else f"org.apache.kafka.tools.{name}"
        )
        return output(java(main, "--bootstrap-server", address), words, text)

    groups = "consumer.group.ConsumerGroupCommand"
    assert tool("TopicCommand", "--create --topic tools") == "Created topic tools."
    assert "Completed" in tool("configs", "--alter --topic tools --add-config retention.ms=-1")
    assert re.search(
        "PartitionCount: 1 ReplicationFactor: 1 .*retention.ms=-1.* Leader: 1 Replicas: 1 Isr: 1",
        tool("TopicCommand", "--describe --topic tools"),
    )
    tool("ConsoleProducer", "--topic tools", "a\nb\nc\nd\ne\n")
    assert tool("GetOffsetShell", "--topic tools") == "tools:0:5"
    member = "--topic tools --group tools --from-beginning --max-messages 2 --command-property"
    assert tool("consumer.ConsoleConsumer", f"{member} group.protocol=classic").endswith("a b")
    assert tool("consumer.ConsoleConsumer", f"{member} group.protocol=consumer") == "c d"
    assert tool(groups, "--describe --group tools").endswith("tools tools 0 4 5 1 - - -")
    reset = "--reset-offsets --group tools --topic tools --shift-by -3 --execute"
    assert tool(groups, reset).endswith("NEW-OFFSET tools tools 0 1")
    assert '"partition":"tools-0"' in tool("LogDirsCommand", "--describe --topic-list tools")


def test_the_tools_of_share_groups(address):
    def tool(name, words, text=""):
        main = (
            "kafka.admin.ConfigCommand" if name == "configs" else f"org.apache.kafka.tools.{name}"
        )
        return output(java(main, "--bootstrap-server", address), words, text)

    groups, consumer = "consumer.group.ShareGroupCommand", "consumer.ConsoleShareConsumer"
    tool("TopicCommand", "--create --topic shared")
    tool("ConsoleProducer", "--topic shared", "a\nb\nc\n")
    earliest = "--alter --group sharers --add-config share.auto.offset.reset=earliest"
    assert "Completed" in tool("configs", earliest)
    member = "--topic shared --group sharers --max-messages"
    assert tool(consumer, f"{member} 3") == "a b c"
    assert "sharers Empty" in tool(groups, "--list --state")
    # Kafka stores the start offset later than the lag.
    described = tool(groups, "--describe --group sharers")
    assert described.endswith(("sharers shared 0 3 0", "sharers shared 0 0 0"))
    assert tool(groups, "--describe --group sharers --state").endswith("Empty 0")
    reset = "--reset-offsets --group sharers --topic shared --to-earliest --execute"
    assert tool(groups, reset).endswith("NEW-OFFSET sharers shared 0 0")
    assert tool(consumer, f"{member} 3") == "a b c"
    assert "Successful" in tool(groups, "--delete-offsets --group sharers --topic shared")
    assert "successful" in tool(groups, "--delete --group sharers")
    assert "sharers" not in tool(groups, "--list")
