"""A check is spared only while its inputs stay the same."""

import subprocess

from tests.architecture.cache import results
from tests.architecture.sources import ROOT, Source


def test_a_rule_reads_a_file_again_after_a_change(tmp_path):
    read = []

    def rule(source, times):
        read.append(source.path)
        yield source.text * times

    def run(times, **texts):
        read.clear()
        return results(rule, map(Source, texts, texts.values()), times, folder=tmp_path), read

    assert run(1, a="x", b="y") == ([["x"], ["y"]], ["a", "b"])
    assert run(1, a="x", b="z") == ([["x"], ["z"]], ["b"])
    assert run(1, a="x") == ([["x"]], [])
    assert run(2, a="x") == ([["xx"]], ["a"])
    (tmp_path / "rule").write_bytes(b"")
    assert run(2, a="x") == ([["xx"]], ["a"])


def test_a_command_runs_again_after_a_change_or_a_failure(tmp_path):
    def run():
        command = [ROOT / "tools/unless_passed.sh", "passed/check", "src", "--"]
        command += ["sh", "-c", "echo ran; grep -q good src/a"]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, check=False)
        return done.stdout == b"ran\n", done.returncode

    (tmp_path / "src").mkdir()
    for name in "ab":
        (tmp_path / "src" / name).write_text("good")
    assert [run(), run()] == [(True, 0), (False, 0)]
    (tmp_path / "src/b").unlink()
    assert run() == (True, 0)
    (tmp_path / "src/a").write_text("evil")
    assert [run(), run()] == [(True, 1), (True, 1)]
