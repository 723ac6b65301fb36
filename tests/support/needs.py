"""What a test needs of its machine: root, a program, Linux, the compiled codec.

Where that is missing, the test is skipped with the reason. With `CI` set it fails, because nobody
reads the skips of a green run. No test skips in another way: `tests/architecture` checks that.
"""

import importlib.util
import os
import shutil
import sys

import pytest
from logd_wire import CODEC

from logd.platform.system import IS_LINUX


def lacking(reason):
    """End the test, because this machine lacks what `reason` names."""
    __tracebackhide__ = True
    if os.environ.get("CI"):
        pytest.fail(f"{reason} (with CI set, this is no reason to skip)", pytrace=False)
    pytest.skip(reason)


def need(is_there, reason):
    """Go on only if `is_there`."""
    __tracebackhide__ = True
    if not is_there:
        lacking(reason)


def need_linux(what):
    """Go on only on Linux, which alone has `what`. No system can install that, so CI skips too."""
    __tracebackhide__ = True
    if not IS_LINUX:
        pytest.skip(f"only Linux has {what}")


#: Only `tools.like_macos` hides psutil, because its build for Linux reads /proc.
PSUTIL_IS_HIDDEN = "psutil" in sys.modules and sys.modules["psutil"] is None


def need_psutil():
    """Return psutil."""
    __tracebackhide__ = True
    if PSUTIL_IS_HIDDEN:
        pytest.skip("the imitation of macOS has no psutil")
    return importlib.import_module("psutil")


def need_program(name, package=None):
    """Return the path of a program. Debian leaves /usr/sbin out of the PATH of users."""
    __tracebackhide__ = True
    path = shutil.which(name) or shutil.which(name, path="/usr/sbin")
    need(path, f"there is no {name}: install {package or name}")
    return path


_IS_BUILT = importlib.util.find_spec("logd_wire._speed") is not None

#: For tests that compare the codecs. With `CI` set they run, and fail without the compiled one.
needs_both = pytest.mark.skipif(
    not _IS_BUILT and not os.environ.get("CI"),
    reason="the compiled codec is not built: it needs gcc and python3-dev at the install",
)

#: For tests of what only the compiled codec does. `LOGD_CODEC=pure` is a choice and no lack, so
#: it skips them in CI too.
compiled_only = (
    pytest.mark.skipif(CODEC == "pure", reason="LOGD_CODEC chooses the pure codec")
    if _IS_BUILT
    else needs_both
)
