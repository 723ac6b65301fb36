"""A flood of corrupt batches under the sanitizers. CI runs the rest: tools/sanitized.sh."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support import codec_build
from tests.support.needs import need_linux, need_program

ROOT = Path(__file__).resolve().parents[3]
FLOOD = "from tests.unit.wire.test_compiled_memory import flood; print(flood({inputs}, {seed}))"


pytestmark = pytest.mark.long


@pytest.fixture(scope="module", autouse=True)
def _gcc_has_the_sanitizers():
    need_linux("LD_PRELOAD")
    need_program("gcc")


def test_the_sanitizers_find_nothing(
    tmp_path: Path, record_figure: Callable[[str, int | float | str], None]
) -> None:
    copy = codec_build.copy_client(tmp_path / "client")
    codec_build.build(copy, flags=codec_build.SANITIZERS)
    inputs = 50_000
    used = "import logd_wire._speed as s; print(s.__file__)"
    for command in (
        ("-c", used),
        ("-c", FLOOD.format(inputs=inputs, seed=7)),
    ):
        done = subprocess.run(
            [sys.executable, *command],
            cwd=ROOT,
            env=codec_build.sanitized(copy),
            capture_output=True,
            text=True,
            timeout=3_000,
            check=False,
        )
        assert done.returncode == 0, (done.stdout + done.stderr)[-8_000:]
        assert "runtime error" not in done.stderr
        if command[-1] == used:
            assert done.stdout.startswith(str(copy))
    record_figure("damaged_batches_under_sanitizers", inputs)
