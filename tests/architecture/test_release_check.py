"""`make release-check`, on a small repository with one proof and one set of figures."""

import json
import subprocess

import pytest

from tools.commits import PRODUCT, ROOT, current_commit
from tools.proof import load_results
from tools.proof_rows import HOUR_S, Proof
from tools.proof_table import PROOFS, RELEASE
from tools.release_check import check

ROWS = [Proof("kills", "loses no record", ())]


class Repository:
    def __init__(self, root):
        self.root = root
        self.git("init")
        self.commit("logd/node.py", "1")

    def git(self, *words):
        options = ["-c", "user.name=test", "-c", "user.email=", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *options, *words], cwd=self.root, check=True, capture_output=True)

    def write(self, path, text):
        (self.root / path).parent.mkdir(exist_ok=True)
        (self.root / path).write_text(text)

    def commit(self, path, text):
        self.write(path, text)
        self.git("add", ".")
        self.git("commit", "-m", path)

    def record(self, **changes):
        result = {"outcome": "passed", "commit": current_commit(self.root)} | changes
        self.write("docs/proof.json", json.dumps({"kills": result}))
        commit = current_commit(self.root)
        self.write("README.md", f"<!-- bench: speed -->\nCommit `{commit}`\n<!-- /bench -->\n")
        return commit


@pytest.fixture
def repository(tmp_path):
    return Repository(tmp_path)


def test_results_outlast_changes_to_tests_and_pages(repository, capsys):
    repository.record()
    repository.commit("tests/test_node.py", "")
    repository.commit("client/README.md", "")
    assert check(repository.root, ROWS, ["kills"])
    assert capsys.readouterr().out.count("1 of 1 ") == 2


@pytest.mark.parametrize("change", [Repository.commit, Repository.write])
@pytest.mark.parametrize("path", ["logd/node.py", "client/new.py", "constraints.txt"])
def test_a_change_to_the_product_outdates_them(repository, capsys, change, path):
    commit = repository.record()
    change(repository, path, "2")
    assert not check(repository.root, ROWS, ["kills"])
    lines = capsys.readouterr().out.splitlines()
    assert f"  kills: {commit} predates changes to 1 file" in lines
    assert f"  README.md, speed: {commit} predates changes to 1 file" in lines


def test_results_of_uncommitted_code_never_count(repository, capsys):
    repository.write("logd/node.py", "2")
    repository.record()
    repository.write("logd/node.py", "1")
    assert not check(repository.root, ROWS, ["kills"])
    assert capsys.readouterr().out.count("comes from uncommitted code") == 2


@pytest.mark.parametrize(
    ("result", "reason"),
    [({"outcome": "FAILED: exit 1"}, "FAILED: exit 1"), ({"commit": "abc123"}, "does not have")],
)
def test_a_failure_and_an_unknown_commit_are_listed(repository, capsys, result, reason):
    repository.record(**result)
    assert not check(repository.root, ROWS, ["kills"])
    assert reason in capsys.readouterr().out


def test_a_row_without_a_run_and_figures_without_a_commit_are_listed(repository, capsys):
    repository.write("docs/sizes.md", "<!-- bench: size -->\n5 ms\n<!-- /bench -->\n")
    assert not check(repository.root, ROWS, ["kills"])
    lines = set(capsys.readouterr().out.splitlines())
    assert {"  kills: not run yet", "  docs/sizes.md, size: names no commit"} < lines


def test_outside_the_release_set_only_a_failure_counts(repository):
    assert check(repository.root, ROWS, release=[])
    repository.record(commit="abc123")
    assert check(repository.root, ROWS, release=[])
    repository.record(outcome="FAILED: exit 1")
    assert not check(repository.root, ROWS, release=[])


def test_the_recorded_times_of_the_release_set_are_under_two_hours():
    assert set(RELEASE) <= {proof.name for proof in PROOFS}
    results = load_results()
    assert sum(results[name]["seconds"] for name in RELEASE) < 2 * HOUR_S


def test_the_paths_of_the_product_exist():
    assert [
        path for path in PRODUCT if not path.startswith(":") and not (ROOT / path).exists()
    ] == []
