"""The soak's checks see bugs that lose or double acknowledged work."""

import re
import subprocess
import sys

import pytest

from tests.support.nodes import installed_environment
from tests.support.planting import plant_in_copy
from tests.support.sim_planting import Bug

pytestmark = [pytest.mark.acceptance, pytest.mark.proof]

SHORT_SOAK = "tests/acceptance/test_soak.py::test_all_kinds_of_work_outlast_a_kill"

#: `found_as` matches the check that must fail.
BUGS = (
    Bug(
        "retention-takes-new-records",
        "logd/storage/retention.py",
        "    return max(stamp_ms, moment.trusted_since_ms)\n",
        "    return 0\n",
        found_as=r"assert found\.keys\(\) >= |a copy is missing",
    ),
    Bug(
        "a-transaction-copies-twice",
        "client/logd_client/_consumer/units.py",
        "        return handler\n",
        "        return lambda each: (handler(each), handler(each))\n",
        found_as="an order has two copies",
    ),
    Bug(
        "a-tombstone-is-an-empty-value",
        "client/logd_client/producer.py",
        "        add = queues.add\n",
        '        add, value = queues.add, value or b""\n',
        found_as=r"assert dict\.fromkeys\(self\.latest\)",
    ),
    Bug(
        "a-retry-counts-as-done",
        "logd/queues/queue.py",
        "steps.Retried(wall_ms, tuple(map(JobRetry.bounded, retries)), session.id)",
        "steps.Settled(wall_ms, tuple(job.offset for job in retries), session.id, (), False)",
        found_as=r'assert sorted\(runs\["mail"\]\)',
    ),
    Bug(
        "a-done-job-runs-again",
        "logd/queues/queue.py",
        "steps.Settled(wall_ms, done, session.id, results, kept, started_ms)",
        "steps.Settled(wall_ms, done, session.id, results, kept, started_ms) "
        "if len(done) == 1 or self.state.tries.keys() & done "
        "else steps.Retried(wall_ms, tuple(map(JobRetry, done)), session.id)",
        found_as=r'assert sorted\(runs\["(mail|child)"\]\)',
    ),
    Bug(
        "a-parent-lacks-a-child",
        "client/logd_client/_engine/jobs/queue_admin.py",
        "for each in page.children)",
        "for each in page.children[1:])",
        found_as=r'assert sorted\(runs\["parent"\]\)',
    ),
    Bug(
        "a-schedule-skips-ticks",
        "logd/runtime/queues/schedules.py",
        "0 if is_last else timing.after(passed_ms))",
        "0 if is_last else timing.after(passed_ms + 1_000))",
        found_as=r"assert \(lost, doubled\)",
    ),
    Bug(
        "a-message-is-confirmed-and-not-stored",
        "logd/amqp/publishing.py",
        "            if not self._messages.try_send(routed):\n",
        "            if routed.number == 7:\n"
        "                self._done([routed])\n"
        "            elif not self._messages.try_send(routed):\n",
        found_as="every confirmed message is delivered",
    ),
)


@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_its_check_sees_a_bug(bug, tmp_path):
    plant_in_copy(bug, bug.file, tmp_path)
    # A short traceback quotes only the lines that raised, so a check that passed cannot match.
    options = ("-q", "--tb=short", "--show-capture=no", f"--basetemp={tmp_path / 'run'}")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, SHORT_SOAK],
        cwd=tmp_path,
        env=installed_environment(PROOF_FIGURES="") | {"PYTHONPATH": str(tmp_path / "client")},
        capture_output=True,
        text=True,
        check=False,
    )
    assert re.search(bug.found_as, done.stdout), done.stdout[-5_000:] + done.stderr
