"""Consumers and nodes count sessions on a clock that includes a suspend of the machine."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from logd_wire import CODEC

from tests.support import codec_build
from tests.support.needs import need, need_linux

#: The clocks of a machine that has slept for an hour once SLEPT is set.
CLOCKS = """
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now)
{
    int status = syscall(SYS_clock_gettime, clock, now);
    if (clock == CLOCK_BOOTTIME && getenv("SLEPT"))
        now->tv_sec += 3600;
    return status;
}
"""
PROGRAM = """
import os
from logd_client import Consumer, aio
from logd.runtime.adapters import SystemClock

clocks = [each._environment.clock for each in (Consumer, aio.Consumer)] + [SystemClock()]
before = [clock.monotonic_ms() for clock in clocks]
os.environ["SLEPT"] = "1"
print(*(int(clock.monotonic_ms() - ms) // 3_600_000 for clock, ms in zip(clocks, before)))
"""


@pytest.mark.parametrize("codec", sorted({"pure", CODEC}))
def test_an_hour_of_sleep_counts(tmp_path: Path, codec: str) -> None:
    need_linux("LD_PRELOAD")
    need(codec_build.compiler(), "a preloaded library simulates the suspend: install gcc")
    library = str(tmp_path / "clocks.so")
    build = [str(codec_build.compiler()), "-shared", "-fPIC", "-o", library, "-xc", "-"]
    subprocess.run(build, input=CLOCKS, text=True, check=True)
    environment = {**os.environ, "LD_PRELOAD": library, "LOGD_CODEC": codec}
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], env=environment) == b"1 1 1\n"
