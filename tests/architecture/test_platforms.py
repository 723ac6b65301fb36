"""Only the two packages for the platform name what Linux alone has."""

import ast
import re

import pytest

from tests.architecture.sources import Source, Violation, product_files, report
from tools.like_macos.startup.sitecustomize import MISSING

PLATFORM_PACKAGES = ("logd/platform/", "client/logd_wire/platform/")
#: The C library's own calls are reached through ctypes.
_NAME = re.compile("|".join([*MISSING.values(), "CDLL"]))
#: Files of the kernel, and the first byte of an abstract socket's address.
_PATH = re.compile(r"/(proc|sys)(/.*)?|\0logd.*")
_MENTION = re.compile(rf"\b(?:{_NAME.pattern})\b|/proc|/sys|\\0logd|\\x00logd")


def _named(node):
    match node:
        case ast.Attribute(attr=name) | ast.alias(name=name) if _NAME.fullmatch(name):
            return name
        case ast.Constant(value=str(text)) if _NAME.fullmatch(text) or _PATH.fullmatch(text):
            return repr(text)
    return None


def linux_only(source):
    if not _MENTION.search(source.text):
        return []
    return [
        Violation(source.path, node.lineno, f"{name} is Linux's alone: use the platform package")
        for node in ast.walk(source.tree)
        if (name := _named(node))
    ]


def test_only_the_platform_packages_name_calls_of_linux():
    others = [each for each in product_files() if not each.path.startswith(PLATFORM_PACKAGES)]
    found = [violation for source in others for violation in linux_only(source)]
    assert not found, report(found)


@pytest.mark.parametrize(
    "text",
    [
        "os.fdatasync(fd)",
        "from select import epoll",
        "getattr(time, 'CLOCK_BOOTTIME')",
        "open(f'/proc/{pid}/stat')",
        "Path('/proc')",
        "listener.bind(f'\\0logd-{name}')",
        "ctypes.CDLL(None).prctl(1)",
    ],
)
def test_a_call_of_linux_is_seen(text):
    assert linux_only(Source("logd/x.py", text))


def test_a_comment_and_a_portable_call_pass():
    assert not linux_only(Source("logd/x.py", "os.fsync(fd)  # not fdatasync, nor /proc"))
