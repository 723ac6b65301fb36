"""The runner that the benchmarks share: options, turns, failures and the file of results."""

import json
import sys
from importlib.machinery import EXTENSION_SUFFIXES
from types import SimpleNamespace

import pytest

from bench.install import NotToBeHadError
from bench.interpreters import of_checkout
from bench.runner import Runner, appended, at_least, new_document, parser_of, running
from bench.runs import RunError


@pytest.fixture
def file(tmp_path):
    return tmp_path / "results.json"


@pytest.fixture
def runner(file):
    return Runner({"runs": {}, "skipped": {}, "versions": {}}, file, fleet=None, rounds=2)


def test_all_runs_are_prepared_and_then_take_turns(runner, file):
    calls = []

    def measure(run):
        calls.append(run)
        return {"call": len(calls)}

    runner.take_turns({"a": 1, "b": 2}, measure, lambda run, _: calls.append(-run))
    assert calls == [-1, -2, 1, 2, 1, 2]
    assert json.loads(file.read_text())["runs"]["b"] == [{"call": 4}, {"call": 6}]


def test_a_run_that_fails_loses_its_earlier_rounds(runner, file):
    runner.note("1 send", {"p50": 1})
    with runner.attempt("1 send"):
        runner.versions["pika"] = "1"
        raise RunError("refused")
    assert runner.failed
    written = json.loads(file.read_text())
    assert written == {"runs": {}, "skipped": {"1 send": "refused"}, "versions": {"pika": "1"}}


@pytest.mark.parametrize(("error", "code"), [(NotToBeHadError, 0), (RunError, 1)])
def test_other_runs_go_on_and_a_missing_peer_is_no_failure(file, capsys, error, code):
    def prepare(run, _say):
        if run == "peer":
            raise error("no")

    arguments = parser_of("x", "", rounds=1).parse_args(["--out", str(file.parent)])
    tables = SimpleNamespace(FILE=file.name, results=lambda d: str(d["runs"]), goals=lambda _: "")
    with (
        pytest.raises(SystemExit, match=str(code)),
        running(arguments, tables, new_document(), lambda _: "more") as runner,
    ):
        runner.take_turns({"a": "peer", "b": "own"}, lambda _: {"n": 1}, prepare)
    assert capsys.readouterr().out.endswith("\n\n{'b': [{'n': 1}]}\n\nmore\n")


def test_appending_keeps_only_what_is_not_repeated(file):
    file.write_text(json.dumps({"runs": {"a": [], "B": []}, "skipped": {"c": "", "D": ""}}))
    document = appended({"versions": {}}, file, str.isupper)
    assert (document["runs"], document["skipped"]) == ({"a": []}, {"c": ""})


@pytest.mark.parametrize("words", ["--rounds 0", "--baseline .", "-s nan", "-s 0", "-s 11"])
def test_bad_options_are_refused(words):
    parser = parser_of("x", "", rounds=1)
    parser.add_argument("-s", type=at_least(0.1, float, most=10))
    with pytest.raises(SystemExit, match="2"):
        parser.parse_args(words.split())


@pytest.mark.parametrize("has_venv", [False, True])
def test_a_baseline_needs_its_own_python_or_a_codec_for_this_one(tmp_path, capsys, has_venv):
    parser = parser_of("bench", "", rounds=1, baseline="another revision")
    words = ["--baseline", str(tmp_path)]
    (tmp_path / "client/logd_client").mkdir(parents=True)
    with pytest.raises(SystemExit, match="2"):
        parser.parse_args(words)
    assert "build_ext --inplace" in capsys.readouterr().err
    codec = f"client/logd_wire/_speed{EXTENSION_SUFFIXES[0]}"
    added = tmp_path / (".venv/bin/python" if has_venv else codec)
    added.parent.mkdir(parents=True)
    added.touch()
    python = of_checkout(parser.parse_args(words).baseline)
    assert str(python.executable) == (str(added) if has_venv else sys.executable)
    assert python.path == (tmp_path, tmp_path / "client")


def test_a_baseline_with_a_compiled_produce_path_needs_that_too(tmp_path, capsys):
    parser = parser_of("bench", "", rounds=1, baseline="another revision")
    words = ["--baseline", str(tmp_path)]
    for folder in ("client/logd_client", "client/logd_wire", "logd/native"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / f"client/logd_wire/_speed{EXTENSION_SUFFIXES[0]}").touch()
    with pytest.raises(SystemExit, match="2"):
        parser.parse_args(words)
    assert "logd/native/_compiled" in capsys.readouterr().err
    (tmp_path / f"logd/native/_compiled{EXTENSION_SUFFIXES[0]}").touch()
    assert parser.parse_args(words).baseline == tmp_path
