"""The soak's checks see bugs that lose or double acknowledged work, and leaks."""

import json
import re
import subprocess
import sys

import pytest

from tests.acceptance.soak.resources import GROWTH_MAX
from tests.support.needs import need_psutil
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

#: What node 1 keeps of each scrape of /metrics, far more than a warm-up adds meanwhile.
LEAKED = {
    "memory, MiB": 16,
    "descriptors": 30,
    "threads": 10,
    "disk use, MiB": 10,
    "files": 80,
    "lines of /metrics": 500,
}
LEAKS = f"""
import os, sys, threading, uuid
from pathlib import Path

LEAKED, kept = {LEAKED}, []

def leak(requests):
    if os.environ["LOGD__NODE__ID"] != "1":
        return
    kept.append(b"x" * LEAKED["memory, MiB"] * 2**20)
    kept.extend(open(os.devnull) for _ in range(LEAKED["descriptors"]))
    for _ in range(LEAKED["threads"]):
        threading.Thread(target=threading.Event().wait, daemon=True).start()
    folder = Path(sys.argv[sys.argv.index("--data-dir") + 1])
    size = LEAKED["disk use, MiB"] * 2**20 // LEAKED["files"]
    for _ in range(LEAKED["files"]):
        (folder / uuid.uuid4().hex).write_bytes(b"x" * size)
    requests.update({{(uuid.uuid4().hex, 200): 1 for _ in range(LEAKED["lines of /metrics"])}})
"""
A_SCRAPE_LEAKS = Bug(
    "a-scrape-leaks",
    "logd/http/endpoints.py",
    "            counted = dict(self._requests)\n",
    '            __import__("leaks").leak(self._requests)\n'
    "            counted = dict(self._requests)\n",
)
PRINTS_GROWTH = """
import json, pathlib
from tests.acceptance.test_soak import growing, soak

found = growing(soak(pathlib.Path("run").resolve(), kills=1, every_s=30)[1])
print(json.dumps({name: b - a for (who, name), (a, b) in found.items() if who == "node 1"}))
"""


def run_with(bug, folder, *arguments):
    plant_in_copy(bug, bug.file, folder)
    return subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env=installed_environment(PROOF_FIGURES="") | {"PYTHONPATH": str(folder / "client")},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize("bug", BUGS, ids=lambda bug: bug.name)
def test_its_check_sees_a_bug(bug, tmp_path):
    # A short traceback quotes only the lines that raised, so a check that passed cannot match.
    options = ("-q", "--tb=short", "--show-capture=no", f"--basetemp={tmp_path / 'run'}")
    done = run_with(bug, tmp_path, "-m", "pytest", *options, SHORT_SOAK)
    assert re.search(bug.found_as, done.stdout), done.stdout[-5_000:] + done.stderr


def test_a_leak_of_each_resource_is_seen(tmp_path):
    need_psutil()
    (tmp_path / "leaks.py").write_text(LEAKS)
    done = run_with(A_SCRAPE_LEAKS, tmp_path, "-c", PRINTS_GROWTH)
    assert done.returncode == 0, done.stderr
    growth = json.loads(done.stdout)
    assert growth.keys() == GROWTH_MAX.keys()
    # The medians of the last two quarters are four scrapes apart.
    assert all(growth[name] > 3 * LEAKED[name] for name in growth), growth
