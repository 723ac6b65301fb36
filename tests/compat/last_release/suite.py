"""Exports a release's tests around this checkout's product, runs them, and judges the report."""

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

from tests.support import bullmq
from tests.support.nodes import ROOT, installed_environment
from tests.support.releases import export_release

#: What comes from this checkout. The release keeps its pages, examples, tests and cluster/.
PRODUCT = (
    *("logd", "proto", "pyproject.toml", "setup.py", "MANIFEST.in", "constraints.txt"),
    *("client/logd_client", "client/logd_wire", "client/logd_proto", "client/native"),
    *("client/pyproject.toml", "client/setup.py"),
    *("bullmq-logd/src", "bullmq-logd/scripts", "bullmq-logd/dist", "bullmq-logd/node_modules"),
    *("bullmq-logd/package.json", "bullmq-logd/package-lock.json", "bullmq-logd/tsconfig.json"),
)
_PRINT_ORIGINS = """
import logd, logd_client, logd_proto, logd_wire
for package in (logd, logd_client, logd_proto, logd_wire):
    print(*package.__path__)
"""


class Difference(NamedTuple):
    """A test of the release that must fail, with `error` in its report."""

    #: The dotted name of a test function or of one case, or of a module that cannot be imported.
    test: str
    error: str
    reason: str

    def explains(self, test, report):
        return self.test in (test, test.partition("[")[0]) and self.error in report


class Outcomes(NamedTuple):
    """The tests of a run by their dotted names, with the report of each failure and skip."""

    passed: list[str]
    failed: dict[str, str]
    skipped: dict[str, str]


def assemble(commit, tree):
    """The release's product is never exported, so no test can import, start or install it."""
    export_release(commit, tree, without=PRODUCT)
    bullmq.build()
    for path in PRODUCT:
        assert not (tree / path).exists()
        if (ROOT / path).is_dir():
            shutil.copytree(ROOT / path, tree / path, symlinks=True)
        else:
            shutil.copy2(ROOT / path, tree / path)
    # A child that drops PYTHONPATH gets the environment's logd, which could be another one.
    for home, variables in ((tree, _environment(tree)), (ROOT, installed_environment())):
        command = [sys.executable, "-P", "-c", _PRINT_ORIGINS]
        origins = subprocess.check_output(command, env=variables, text=True).splitlines()
        assert {Path(origin).parent for origin in origins} == {home, home / "client"}


def _environment(tree):
    # The figures and options of the outer run are not the inner one's.
    outer = ("PROOF_FIGURES", "PYTEST_")
    return {name: value for name, value in os.environ.items() if not name.startswith(outer)} | {
        "PYTHONPATH": os.pathsep.join([str(tree), str(tree / "client")]),
        "PATH": os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]]),
    }


def run(tree, *arguments):
    """Run pytest in `tree`. It must get through all its tests, whether they pass or fail."""
    report = tree / "report.xml"
    command = [ROOT / "tools/in_memory.sh", sys.executable, "-m", "pytest", "-q", "--tb=short"]
    command += ["--continue-on-collection-errors", f"--junit-xml={report}"]
    command += ["--override-ini=junit_family=xunit1", *arguments]
    code = subprocess.call(command, cwd=tree, env=_environment(tree))
    assert code in (0, 1), f"pytest ended with {code}"
    return read(report.read_text())


def read(junit_xml):
    outcomes = Outcomes([], {}, {})
    for case in ElementTree.fromstring(junit_xml).iter("testcase"):
        name = f"{case.get('classname')}.{case.get('name')}".lstrip(".")
        if failures := [*case.iter("failure"), *case.iter("error")]:
            outcomes.failed[name] = "\n".join(each.text or "" for each in failures)
        elif (skip := case.find("skipped")) is not None:
            outcomes.skipped[name] = skip.get("message")
        else:
            outcomes.passed.append(name)
    return outcomes


def problems(outcomes, selection, differences):
    """Name each unexplained failure, unused difference, and selected path without a passed test."""
    for test, report in outcomes.failed.items():
        if not any(each.explains(test, report) for each in differences):
            yield f"failed: {test}"
    for each in differences:
        if not any(each.explains(*failure) for failure in outcomes.failed.items()):
            yield f"does not fail as listed: {each.test}"
    ran = [test.partition("[")[0] + "." for test in (*outcomes.passed, *outcomes.skipped)]
    for path in selection:
        prefix = path.replace(".py", "").replace("/", ".").replace("::", ".") + "."
        if not any(test.startswith(prefix) for test in ran):
            yield f"nothing passed: {path}"
