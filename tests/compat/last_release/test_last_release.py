"""The last release's README, guides, examples and client tests work with today's product."""

import pytest

from tests.compat.last_release import suite
from tests.compat.last_release.differences import DIFFERENCES
from tests.support.needs import need
from tests.support.releases import RELEASES

LAST = RELEASES[max(RELEASES)]
#: Paths in that release.
SELECTION = (
    # The README, the guides and the examples
    "tests/integration/examples",
    "tests/integration/orders",
    "tests/integration/django",
    "tests/integration/cli/test_consumer_sigterm.py",
    "tests/integration/console/test_mounting.py",
    "tests/integration/node/test_served.py",
    "tests/acceptance/services/test_guide.py",
    "tests/acceptance/mirror_guide",
    "tests/acceptance/test_runbook.py",
    "tests/compat/kafka_clients/test_pages.py",
    "tests/sim/kit/test_memory_clients.py",
    # The clients
    "tests/integration/bullmq",
    "tests/integration/jobs",
    "tests/integration/schemas/test_python_client.py",
    "tests/integration/sql",
    "tests/integration/transactions",
    "tests/unit/client",
)


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_the_last_releases_tests_pass(tmp_path, record_figure):
    tree, differences = tmp_path / "release", DIFFERENCES.get(LAST, ())
    suite.assemble(LAST, tree)
    workers = ("-n", "3", "--dist=loadfile", "--no-loadscope-reorder")
    outcomes = suite.run(tree, *workers, "--hypothesis-profile=quick", *SELECTION)
    record_figure("release", LAST)
    for outcome, tests in outcomes._asdict().items():
        record_figure(f"tests_{outcome}", len(tests))
    record_figure("listed_differences", len(differences))
    problems = list(suite.problems(outcomes, SELECTION, differences))
    assert not problems, "\n".join(problems)
    need(not outcomes.skipped, "; ".join(sorted(set(outcomes.skipped.values()))))


REPORT = """<testsuite>
<testcase classname="t.good" name="one[x]"/>
<testcase classname="t.bad" name="listed[x]"><failure>no attribute '_a'</failure></testcase>
<testcase classname="t.bad" name="listed[y]"><failure>lost a record</failure></testcase>
<testcase classname="t.bad" name="listed_not"><error>no attribute '_a'</error></testcase>
<testcase classname="" name="t.module"><error>ImportError</error></testcase>
</testsuite>"""


def test_only_a_listed_failure_with_its_error_is_excused():
    differences = [suite.Difference(test, "'_a'", "") for test in ("t.bad.listed", "t.good.one")]
    selection = ["t", "t/good.py::one", "t/go", "t/bad.py"]
    assert list(suite.problems(suite.read(REPORT), selection, differences)) == [
        "failed: t.bad.listed[y]",
        "failed: t.bad.listed_not",
        "failed: t.module",
        "does not fail as listed: t.good.one",
        "nothing passed: t/go",
        "nothing passed: t/bad.py",
    ]
