"""The compiled produce path reads what Python reads, and touches no memory beyond its own."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys

import pytest

from tests.support import codec_build
from tests.support.needs import compiled_only, need_linux, need_program
from tests.support.produce_fuzz import fuzz

pytestmark = compiled_only

CPU_SECONDS = int(os.environ.get("FUZZ_CPU_SECONDS", "1800"))


def test_a_sample_of_seeds():
    counts = fuzz(range(1_000))
    for kind in ("batches_taken", "inputs_left_to_python", "frames_read", "runs_stamped"):
        assert counts[kind] > 50, kind


@pytest.mark.proof
@pytest.mark.timeout(7_000)
def test_the_sanitizers_find_nothing(tmp_path, record_figure):
    need_linux("LD_PRELOAD")
    need_program("gcc")
    copy = codec_build.copy_client(tmp_path / "client")
    ignored = shutil.ignore_patterns("*.so", "*.pyc.*")
    shutil.copytree(codec_build.ROOT / "logd", tmp_path / "logd", ignore=ignored)
    built = [
        codec_build.build_node(tmp_path, flags=codec_build.SANITIZERS),
        codec_build.build(copy, flags=codec_build.SANITIZERS),
    ]
    done = subprocess.run(
        [sys.executable, "-m", "tests.support.produce_fuzz", f"--cpu-seconds={CPU_SECONDS}"],
        cwd=tmp_path,
        env=codec_build.sanitized(copy),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr[-8_000:]
    assert "runtime error" not in done.stderr
    report = json.loads(done.stdout)
    assert report["files"] == [str(each) for each in built]
    print(report["counts"])
    record_figure("cpu_seconds_under_sanitizers", CPU_SECONDS)
    for name, count in report["counts"].items():
        record_figure(name, count)
