"""Build both extensions of this tree with the sanitizers, and print the variables that load them.

tools/sanitized.sh runs this in a copy of the checkout. The argument is the folder for reports.
"""

from __future__ import annotations

import os
import subprocess
import sys

from tests.support import codec_build

_FILES = "import logd_wire._speed as a, logd.native as b; print(a.__file__, b.compiled.__file__)"


def main(reports):
    built = [
        codec_build.build(codec_build.CLIENT, flags=codec_build.SANITIZERS),
        codec_build.build_node(codec_build.ROOT, flags=codec_build.SANITIZERS),
    ]
    variables = codec_build.sanitized(codec_build.CLIENT)
    variables["ASAN_OPTIONS"] += f":log_path={reports}/address"
    variables["UBSAN_OPTIONS"] = f"print_stacktrace=1:log_path={reports}/undefined"
    # Without the extensions their tests are skipped, and an editable install would lend its own.
    loaded = subprocess.check_output([sys.executable, "-c", _FILES], env=variables, text=True)
    assert loaded.split() == list(map(str, built)), loaded
    print(*(f"{name}={value}" for name, value in variables.items() - os.environ.items()), sep="\n")


if __name__ == "__main__":
    main(sys.argv[1])
