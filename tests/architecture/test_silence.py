"""Backups and definitions leave all output to their caller."""

import ast

import pytest

from tests.architecture.sources import Source, Violation, product_files, report

OUTPUT = {"print", "stdout", "stderr", "basicConfig"}


def printing(source):
    for node in ast.walk(source.tree):
        match node:
            case ast.Name(id=name) | ast.Attribute(attr=name) | ast.alias(name=name):
                if name in OUTPUT:
                    yield Violation(source.path, node.lineno, f"{name}: leave output to the caller")


@pytest.mark.parametrize(
    "package", ["logd/backups/", "logd/definitions/", "logd/exports/", "logd/mirror/"]
)
def test_the_package_prints_nothing(package):
    sources = [each for each in product_files() if each.path.startswith(package)]
    assert sources
    found = [violation for source in sources for violation in printing(source)]
    assert not found, report(found)


@pytest.mark.parametrize("text", ["print(x)", "sys.stderr.write(x)", "from sys import stdout"])
def test_output_is_seen(text):
    assert list(printing(Source("logd/backups/x.py", text)))
