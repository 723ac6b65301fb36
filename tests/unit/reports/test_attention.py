"""What is said to need attention on a node."""

from dataclasses import replace

import pytest
from logd_client.values import ClusterInfo, MemberInfo, QuorumInfo

from logd.reports.activity import Activity
from logd.reports.attention import findings

DAY_MS = 86_400_000
MEMBER = MemberInfo(1, "a:1", "a:2", "", False, "d", "i", True, True, 0, True)
SAID = QuorumInfo("c", 1, "leader", 1, 1, 1, 0, 0, 0, 0, 0, (), ())


def found(**said):
    cluster = ClusterInfo("c", 1, 1, "1", (), (MEMBER,))
    return findings(Activity(cluster=cluster, answers={1: replace(SAID, **said)}), now_ms=0)


@pytest.mark.parametrize(
    ("left_ms", "words"),
    [(3 * DAY_MS, "3 d"), (3 * DAY_MS - 1, "2 d 23 h"), (59_999, "59 s")],
)
def test_the_time_left_of_a_certificate_is_never_rounded_up(left_ms, words):
    [finding] = found(certificate_end_ms=left_ms)
    assert finding.title == f"The certificate of node 1 expires in {words}"


def test_a_saturated_loop_leads_to_its_clients():
    assert found(busy_share=None) == found(busy_share=0.9) == []
    [finding] = found(busy_share=0.97)
    assert "97% busy" in finding.cause and finding.command == "logd cluster clients --node 1"
