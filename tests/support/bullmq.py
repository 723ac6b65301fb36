"""Programs of Node.js that use the npm package bullmq-logd."""

import os
import subprocess
from contextlib import contextmanager

from tests.support.nodes import ROOT
from tools import npm

PACKAGE = ROOT / "bullmq-logd"
PROGRAMS = PACKAGE / "test/programs"
PATIENCE_S = 100


def build():
    """`make test` has built it; pytest alone may meet a changed source."""
    sources = [*(PACKAGE / "src").rglob("*.ts"), *(ROOT / "proto").rglob("*.proto")]
    product = PACKAGE / "dist/proto/logd/v1/queue.proto"
    if not product.exists() or product.stat().st_mtime < max(s.stat().st_mtime for s in sources):
        assert npm.run("run", "prepare") == 0


@contextmanager
def running(*words, cwd=PACKAGE, **variables):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    command, environment = [npm.NODE, *words], os.environ | variables
    with subprocess.Popen(command, cwd=cwd, env=environment, text=True, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def output_of(process):
    """End its input, and wait for it to end without a warning."""
    out, errors = process.communicate(timeout=PATIENCE_S)
    assert (process.returncode, errors) == (0, ""), out
    return out


def run(*words, **options):
    with running(*words, **options) as process:
        return output_of(process)
