"""The benchmarks stand on the tools, so a tool does not import a benchmark."""

import ast

import pytest

from tests.architecture.sources import ROOT


def imports_bench(text):
    names = []
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            names.append(node.module or "")
    return any(name.partition(".")[0] == "bench" for name in names)


def test_no_tool_imports_a_benchmark():
    tools = sorted((ROOT / "tools").rglob("*.py"))
    assert tools
    assert [path for path in tools if imports_bench(path.read_text())] == []


@pytest.mark.parametrize(
    "planted", ["import bench.grid", "from bench import grid", "def f():\n from bench.a import b"]
)
def test_an_import_of_a_benchmark_is_seen(planted):
    assert imports_bench(planted)
