"""A node makes room for its descriptors ahead, so that no accept waits for the kernel."""

import re
import subprocess
import sys

from tests.support.needs import need_linux

PROGRAM = """
import resource
from logd.platform.resources import grow_descriptor_table, open_files

resource.setrlimit(resource.RLIMIT_NOFILE, (1_000, 1_000))
before = open_files()
grow_descriptor_table()
assert open_files() == before
print(open("/proc/self/status").read())
"""


def test_the_table_grows_to_a_low_limit_and_no_descriptor_stays_open():
    need_linux("/proc")
    status = subprocess.check_output([sys.executable, "-c", PROGRAM], text=True)
    assert int(re.search(r"FDSize:\s+(\d+)", status)[1]) >= 1_000
