"""The imports of a short command give what Python's own would, and so do the client's."""

from __future__ import annotations

import ast
import importlib
import subprocess
import sys
from pathlib import Path

import logd_client
import pytest
from logd_client._transport import methods

from logd.cli.process import imports
from tests.architecture.sources import product_files


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """A folder for the module `sample`."""
    monkeypatch.syspath_prepend(tmp_path)
    yield tmp_path
    for name in [name for name in sys.modules if name.partition(".")[0] == "sample"]:
        del sys.modules[name]


def test_a_stand_in_imports_its_module_only_for_what_it_was_not_given(folder):
    (folder / "sample.py").write_text("SIZE = 1\nOTHER = 2\ndef double(x): return 2 * x")
    imports.import_at_first_use("sample", {"SIZE": 1, "double": ...})
    exec("import sample; from sample import SIZE, double", names := {})
    sample = names["sample"]
    assert not hasattr(sample, "__file__")
    assert sys.modules["sample"] is sample
    assert (names["SIZE"], names["double"](x=2), sample.OTHER) == (1, 4, 2)
    assert sys.modules["sample"].__file__ == str(folder / "sample.py")
    assert not hasattr(sample, "absent")


def test_a_stand_in_for_a_package_leads_to_its_modules(folder):
    (folder / "sample").mkdir()
    (folder / "sample" / "__init__.py").write_text("")
    (folder / "sample" / "part.py").write_text("SIZE = 1")
    imports.import_at_first_use("sample", {})
    assert importlib.import_module("sample.part").SIZE == 1


def test_what_stand_ins_are_given_is_what_their_modules_have():
    for name, given in imports.SELDOM_USED.items():
        for attribute, ours in given.items():
            theirs = getattr(importlib.import_module(name), attribute)
            if callable(theirs):
                assert ours is ... or ours() == theirs()
            else:
                assert ours == theirs


def test_names_that_stand_ins_give_for_the_client_are_only_called():
    """In a command they are functions, which can be no base class and have no attributes."""
    for module, given in imports.SELDOM_USED.items():
        if module.startswith("logd_client."):
            for source in product_files():
                if f"from {module} import" in source.text:
                    assert not given.keys() & _used_as_values(source.tree), source.path


def _used_as_values(tree):
    nodes = set(ast.walk(tree))
    for node in list(nodes):
        nodes.discard(getattr(node, "func", None))
        if annotation := getattr(node, "annotation", None) or getattr(node, "returns", None):
            nodes.difference_update(ast.walk(annotation))
    return {node.id for node in nodes if isinstance(node, ast.Name)}


@pytest.mark.parametrize(
    ("used", "unused"),
    [
        ("producer", {"_core.jobs"}),
        ("consumer", {"_consumer.ordered_run", "_stopping"}),
        ("app", {"_jobs.slots", "_health"}),
    ],
)
def test_a_short_command_loads_no_code_that_runs_handlers(used, unused):
    code = (
        "import sys; from logd.cli.process import imports; imports.shorten();"
        f"import logd_client.{used}; print(*sys.modules)"
    )
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert not unused & {name.removeprefix("logd_client.") for name in loaded}


def test_reading_a_backup_folder_loads_no_storage_engine():
    code = "import sys, logd.backups.folder; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert "logd.storage" not in loaded


def test_each_name_of_the_client_is_the_one_that_type_checkers_see():
    tree = ast.parse(Path(logd_client.__file__).read_text())
    [checked] = [node for node in tree.body if isinstance(node, ast.If)]
    for node in checked.body:
        for name in (alias.name for alias in node.names):
            assert getattr(logd_client, name) is getattr(sys.modules[node.module], name)
    assert set(logd_client.__all__) <= set(dir(logd_client))
    assert not hasattr(logd_client, "Absent")


def test_each_call_of_the_client_has_a_response():
    calls = [each for each in vars(methods).values() if str(each).startswith("/logd.v1.")]
    assert len(calls) > 50
    for call in calls:
        assert methods.RESPONSES[call].DESCRIPTOR.name.endswith("Response")
