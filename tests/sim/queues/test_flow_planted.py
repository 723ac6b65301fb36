"""Bugs planted into schedules, flows, cancel and events: seeds 0 to 49 find each."""

from __future__ import annotations

import pytest

from tests.sim.queues.test_queue_planted import CHECKPOINT, QUEUE, STATE, Bug
from tests.support.planting import plant_in_copy
from tests.support.samples import sampled
from tests.support.sim_planting import check_found

ARRIVALS, EVENTS, FLOWS = (f"logd/queues/{name}.py" for name in ("arrivals", "events", "flows"))
FORWARDER = "logd/runtime/messages/forwarder.py"
SCHEDULES = "logd/runtime/queues/schedules.py"

#: The state of a new leader is not that of the old one.
DIVERGED = "stuck|queue-broken|state-differs"

BUGS = (
    # --- moves -----------------------------------------------------------------------------------
    Bug(
        "a repeated move has a new epoch",
        FORWARDER,
        "self._finish(move.step, made)",
        "self._finish(move.step._replace(producer_epoch=move.step.producer_epoch + 1), made)",
        "moved-twice",
    ),
    Bug(
        "a batch is sent before its move is committed",
        FORWARDER,
        "await self._dispatcher.commit()\n        index =",
        "index =",
        "moved-twice|no-tick|flow-in-part|wrong-report",
    ),
    Bug(
        "a new leader takes a move for finished",
        FORWARDER,
        "await self._repeat(forwards.moves[kind])",
        "self._dispatcher.queue.forward(Forwarded(kind, ()))",
        "stuck|child-first",
    ),
    Bug(
        "a child fails with its target's leader",
        FORWARDER,
        "if may_give_up and not error.retriable:",
        "if may_give_up:",
        "wrong-report|child-first",
    ),
    Bug(
        "a child overtakes its parent",
        FORWARDER,
        "is_sent[each.parent] and each.parent[:2] == each.to[:2]",
        "True",
        "child-first",
    ),
    Bug(
        "a checkpoint lacks what is owed",
        CHECKPOINT,
        "in forwards.owed.items():",
        "in ():",
        DIVERGED,
    ),
    # --- schedules -------------------------------------------------------------------------------
    Bug(
        "a missed tick is added in spite of skip",
        SCHEDULES,
        "0 if timing.skips_missed else",
        "0 if False else",
        "wrong-tick",
    ),
    Bug(
        "the first missed tick is added, not the latest",
        SCHEDULES,
        "timing.latest(tick_ms, missed_until_ms)",
        "tick_ms",
        "wrong-tick",
    ),
    Bug(
        "a tick that had a leader counts as missed",
        FORWARDER,
        "timing, led_ms, now_ms",
        "timing, now_ms, now_ms",
        "wrong-tick",
    ),
    Bug(
        "the cleaner takes schedules",
        CHECKPOINT,
        "list(state.schedules.by_offset)",
        "()",
        "queue-broken",
    ),
    # --- flows -----------------------------------------------------------------------------------
    Bug(
        "the children of a dropped flow are sent",
        ARRIVALS,
        "else root in state.alive:",
        "else True:",
        "flow-in-part",
    ),
    Bug(
        "a parent does not wait for the retry of a child",
        FLOWS,
        "policy == _FAIL or (policy == _WAIT and outcome is not Outcome.DISCARDED)",
        "policy == _FAIL",
        "started-early",
    ),
    Bug(
        "a retried parent starts at once",
        STATE,
        "if not self.flows.hold_again(at)",
        "if True",
        "started-early",
    ),
    Bug(
        "a parent gets the results in another order",
        FLOWS,
        "parent.reports[place] = report.offset",
        "parent.reports[-1 - place] = report.offset",
        "wrong-children",
    ),
    Bug(
        "a discarded child does not report",
        STATE,
        "self.forwards.report_gone(offset)",
        "pass",
        "stuck",
    ),
    Bug(
        "a checkpoint lacks which jobs are children",
        CHECKPOINT,
        '_pairs("children", flows.children)',
        '_pairs("children", {})',
        DIVERGED,
    ),
    # --- cancel and events -----------------------------------------------------------------------
    Bug(
        "a cancelled job waits again",
        QUEUE,
        "if marked := self.state.cancelled:",
        "if marked := ():",
        "cancel-ignored",
    ),
    Bug(
        "a cursor lies before its event",
        EVENTS,
        "turn.number, first + index + 1)",
        "turn.number, first + index)",
        "event-gap",
    ),
    Bug(
        "events are read before their commit",
        "logd/runtime/queues/event_reader.py",
        "end = self._partition.high_watermark\n",
        "end = self._partition.view.written_end_offset\n",
        "event-gap",
    ),
)


@pytest.mark.timeout(600)
@pytest.mark.parametrize("bug", sampled(BUGS, first=1), ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug, tmp_path):
    plant_in_copy(bug, bug.file, tmp_path)
    rule = rf"\b({bug.found_as}): "
    check_found(tmp_path, "tests.sim.queues.run_flows", ["--seeds", "0:50"], rule, timeout_s=550)
