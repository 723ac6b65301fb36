"""The client's unit tests and its build, in CPython for Windows."""

import re
import shutil
from pathlib import Path

import pytest
import setuptools

from tests.compat.windows.unit_tests import LEFT_OUT
from tests.support.nodes import ROOT
from tools.wine import windows_path

pytestmark = pytest.mark.long


def test_the_unit_tests_pass(windows, tmp_path, record_figure):
    windows.folder = ROOT
    options = ("-q", "-p", "no:cacheprovider", "--hypothesis-profile=quick")
    # With TMPDIR set, this pytest would clear old folders of the one on Linux, and fail at them.
    options += ("--basetemp", windows_path(tmp_path / "inner"))
    done = windows.run("-m", "tests.compat.windows.unit_tests", *options, timeout=1_800)
    printed = (done.stdout + done.stderr).decode(errors="replace")
    assert done.returncode == 0, printed
    skips = re.findall(r"^SKIPPED .*", printed, re.MULTILINE)
    expected = re.compile("the compiled codec is not built|only Linux has")
    assert [each for each in skips if not expected.search(each)] == []
    record_figure("unit tests passed", int(re.findall(r"(\d+) passed", printed)[-1]))


def test_what_is_left_out_exists():
    for name in LEFT_OUT:
        path, _, test = name.partition("::")
        assert test.partition("[")[0] in (ROOT / path).read_text()


def test_the_wheel_is_pure_and_needs_no_compiler(windows, tmp_path):
    leftovers = shutil.ignore_patterns("__pycache__", "*.so", "*.egg-info", "build")
    windows.folder = shutil.copytree(ROOT / "client", tmp_path / "client", ignore=leftovers)
    shutil.copytree(Path(setuptools.__file__).parent, tmp_path / "tools/setuptools")
    shutil.copytree(
        Path(setuptools.__file__).parents[1] / "_distutils_hack", tmp_path / "tools/_distutils_hack"
    )
    for metadata in Path(setuptools.__file__).parents[1].glob("setuptools-*.dist-info"):
        shutil.copytree(metadata, tmp_path / "tools" / metadata.name)
    windows.environ["PYTHONPATH"] = windows_path(tmp_path / "tools")
    *_, wheel = windows.program("""
import _winapi
from setuptools import build_meta

# Wine 8 aborts in this call, and shutil does without it.
del _winapi.CopyFile2
print(build_meta.build_wheel("."))
""")
    assert wheel.endswith("-py3-none-any.whl")
