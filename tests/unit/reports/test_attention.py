"""What is said to need attention on a node."""

from dataclasses import replace

import pytest
from logd_client.values import ClusterInfo, MemberInfo, PartitionInfo, QuorumInfo, TopicInfo

from logd.model.shortages import ADVICE, SHARED
from logd.reports.activity import Activity, TopicFigures
from logd.reports.attention import findings
from logd.reports.health import cluster_health, membership_health

DAY_MS = 86_400_000
PARTITION = PartitionInfo(
    partition=0,
    leader=1,
    leader_epoch=0,
    replicas=(1, 2, 3),
    isr=(1, 2, 3),
    start_offset=0,
    end_offset=0,
    size_bytes=0,
    segments=1,
)
MEMBER = MemberInfo(1, "a:1", "a:2", "", False, "d", "i", True, True, 0, True)
SAID = QuorumInfo("c", 1, "leader", 1, 1, 1, 0, 0, 0, 0, 0, (), ())


def found(*topics, **said):
    cluster = ClusterInfo("c", 1, 1, "1", (), (MEMBER,))
    seen = Activity(cluster=cluster, answers={1: replace(SAID, **said)})
    seen.topics = {each.name: each for each in topics}
    seen.placement.size_bytes[1] = sum(each.size_bytes for each in topics)
    return findings(seen, now_ms=0)


@pytest.mark.parametrize(
    ("left_ms", "words"),
    [(3 * DAY_MS, "3 d"), (3 * DAY_MS - 1, "2 d 23 h"), (59_999, "59 s")],
)
def test_the_time_left_of_a_certificate_is_never_rounded_up(left_ms, words):
    [finding] = found(certificate_end_ms=left_ms)
    assert finding.title == f"The certificate of node 1 expires in {words}"


@pytest.mark.parametrize(
    ("size", "kind", "command"),
    [
        (20_000, {}, "cluster health -w"),
        (2**30, {"internal": True}, "cluster health -w"),
        (2**30, {}, "topic trim large"),
        (2**30, {"queue": True}, "topic alter large"),
    ],
)
def test_records_are_to_go_only_if_they_fill_the_disk(size, kind, command):
    topics = TopicFigures("small", 1, 9, 1, 0), TopicFigures("large", 1, size, 1, 0, **kind)
    full = (("disk_full", "no room"),)
    [finding] = found(*topics, problems=full, free_bytes=2**26 - 1, free_bytes_min=2**26)
    assert finding.command.startswith(f"logd {command}")


def test_a_clock_that_was_set_is_a_warning_also_beside_a_silent_node():
    assert not found(calendar_offset_ms=60_000)
    answers = {1: replace(SAID, calendar_offset_ms=-1_800_000), 2: None}
    seen = Activity(cluster=ClusterInfo("c", 1, 1, "1", (), (MEMBER,)), answers=answers)
    [finding] = findings(seen, now_ms=0)
    assert (finding.kind, finding.severity) == ("clock_was_set", "warning")
    assert "30m behind" in finding.cause


@pytest.mark.parametrize("kind", SHARED)
def test_a_shared_limit_that_is_used_up_is_critical(kind):
    [finding] = found(advice=((kind, "it is so"),))
    assert (finding.kind, finding.severity) == (kind, "critical")


@pytest.mark.parametrize("kind", [each for each in ADVICE if each not in SHARED])
def test_other_advice_of_a_node_is_a_warning(kind):
    [finding] = found(advice=((kind, "it is so"),))
    assert (finding.kind, finding.severity, finding.cause) == (kind, "warning", "It is so.")


def test_a_leak_of_connections_leads_to_its_clients():
    [finding] = found(problems=(("connections_full", "9 by User:ann"),))
    assert (finding.title, finding.cause) == ("Node 1 refuses connections", "9 by User:ann.")
    assert finding.command == "logd cluster clients --node 1 --limit 0"


@pytest.mark.parametrize(
    ("kind", "severity"), [("queue_memory_low", "warning"), ("queue_memory_full", "critical")]
)
def test_queue_memory_leads_to_the_queues_and_leaves_the_node_in_service(kind, severity):
    said, cluster = ((kind, "9 MiB"),), ClusterInfo("c", 1, 1, "1", (), (MEMBER,))
    [finding] = found(problems=said)
    assert (finding.severity, finding.command) == (severity, "logd queue list")
    assert cluster_health(cluster, (), said, {}).healthy == (severity == "warning")
    assert membership_health(cluster, said).healthy


def test_a_saturated_loop_leads_to_its_clients():
    assert found(busy_share=None) == found(busy_share=0.9) == []
    [finding] = found(busy_share=0.97)
    assert "97% busy" in finding.cause and finding.command == "logd cluster clients --node 1"


def test_a_node_that_is_being_replaced_is_to_be_started():
    behind = replace(PARTITION, leader=1, replicas=(1, 2), isr=(1,))
    seen = Activity(cluster=ClusterInfo("c", 1, 1, "1", (), (MEMBER,)), answers={1: SAID})
    seen.troubled = [TopicInfo("t", "id", False, (behind,), {})]
    seen.placement.replicas.update(behind.replicas)
    [finding] = findings(seen, now_ms=0)
    assert finding.remedy.startswith("Start the nodes")
