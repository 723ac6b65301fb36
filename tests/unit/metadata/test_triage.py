"""Whose vitals lead to an eviction, and when a node returns."""

import pytest

from logd.metadata import NodeSessions, SessionTiming
from logd.metadata.records import NodeEvicted
from logd.metadata.triage import PROBATIONS_MS, Triage
from logd.model.vitals import BLOCKED_MS, Delay, DelayWindow, Link, LinkWindow, Vitals
from tests.unit.metadata.samples import machine_with_nodes

WELL, SLOW = Vitals(), Delay(300, 300)


class Ward:
    """Three nodes whose evictions are committed at once."""

    def __init__(self):
        self.machine, self.triage, self.now_ms = machine_with_nodes(1, 2, 3), Triage(80), 0

    def watch(self, seconds, *vitals):
        decided = []
        for _ in range(seconds):
            self.now_ms += 1_000
            for node, own in zip(self.machine.image.nodes.values(), vitals, strict=True):
                if own is not None:
                    self.triage.hear(node.node_id, node.incarnation_id, own, self.now_ms)
            for each in self.triage.judge(self.machine.image, self.now_ms).due:
                self.machine.replay(NodeEvicted(each.node_id, each.incarnation_id, each.cause))
                decided.append((each.node_id, each.cause))
        return decided


def links(**delays):
    return tuple(Link(int(name[-1]), Delay(ms, ms)) for name, ms in delays.items())


@pytest.mark.parametrize(
    "vitals",
    [
        pytest.param((WELL, WELL, Vitals(disk=Delay(79, 900))), id="below the bar"),
        pytest.param([Vitals(disk=SLOW)] * 3, id="all slow"),
        pytest.param([Vitals(is_full=True)] * 3, id="all full"),
        pytest.param((WELL, None, Vitals(disk=SLOW)), id="no healthy majority"),
        pytest.param(
            (WELL, WELL, Vitals(SLOW, SLOW, links(n1=900, n2=900), cpu_percent=40)), id="busy"
        ),
        pytest.param(
            (Vitals(links=links(n2=300, n3=1)), Vitals(links=links(n1=300, n3=1)), WELL),
            id="one link between two nodes",
        ),
    ],
)
def test_nobody_is_evicted(vitals):
    assert Ward().watch(5, *vitals) == []


def test_a_second_node_of_three_is_never_evicted():
    ward = Ward()
    assert len(ward.watch(5, WELL, Vitals(is_full=True), Vitals(disk=SLOW))) == 1


def test_a_full_node_returns_when_all_are_full():
    ward, full = Ward(), Vitals(is_full=True)
    assert ward.watch(60, WELL, WELL, full) == [(3, "disk_full")]
    assert ward.watch(60, full, full, full) == [(3, "")]


def test_each_eviction_has_a_longer_probation_until_an_hour_of_health():
    ward = Ward()
    for probations_ms in (PROBATIONS_MS, PROBATIONS_MS[:1]):
        for probation_ms in probations_ms:
            assert ward.watch(2, WELL, WELL, Vitals(disk=SLOW)) == [(3, "disk_slow")]
            assert ward.watch(probation_ms // 1000 - 1, WELL, WELL, WELL) == []
            assert ward.watch(2, WELL, WELL, WELL) == [(3, "")]
        ward.watch(3_601, WELL, WELL, WELL)


@pytest.mark.parametrize("later", [Vitals(disk=Delay(60, 60)), Vitals(loop=SLOW), None])
def test_a_node_that_has_not_proved_healthy_stays_out(later):
    ward = Ward()
    assert ward.watch(2, WELL, WELL, Vitals(disk=SLOW)) == [(3, "disk_slow")]
    assert ward.watch(100, WELL, WELL, later) == []


def test_a_blocked_node_beside_older_peers_is_evicted_and_stays_out_while_one_is_down():
    ward, blocked = Ward(), Vitals(links=links(n1=BLOCKED_MS, n2=BLOCKED_MS))
    # Older releases send only small probes, which arrive.
    one, two = Vitals(links=links(n2=1, n3=1)), Vitals(links=links(n1=1, n3=1))
    assert ward.watch(2, one, two, blocked) == [(3, "link_blocked")]
    assert ward.watch(100, one, None, blocked) == []


def test_a_very_busy_node_is_not_evicted_for_lost_probes():
    busy = Vitals(loop=Delay(900, 900), links=links(n1=BLOCKED_MS, n2=BLOCKED_MS), cpu_percent=90)
    assert Ward().watch(5, WELL, WELL, busy) == []


def test_lost_probes_excuse_other_nodes_before_and_after_they_count():
    window, seen = LinkWindow(2), []
    for is_lost in (True, True, True, False, False, False):
        window.add_large(is_lost=is_lost)
        seen.append(window.link.delay)
    excusing = [Delay(0, BLOCKED_MS)] * 2
    assert seen == [*excusing, Delay(BLOCKED_MS, BLOCKED_MS), *excusing, Delay()]


def test_two_long_pauses_are_no_sickness_and_three_are():
    window = DelayWindow()
    for usual_ms in (0, 0, 60_000):
        window.add(60_000)
        assert window.delay.usual_ms == usual_ms


def test_a_pause_of_the_controller_counts_against_no_session():
    sessions = NodeSessions(SessionTiming(), machine_with_nodes(1, 2, 3).image, 0, 0)
    sessions.excuse(1_000)
    assert sessions.due(2_499) == ()
    assert len(sessions.due(2_500)) == 3
