"""The checker with real children: its limits, and what it does when a child ends."""

import asyncio
import json
import subprocess
import sys
from functools import partial

import pytest
from logd_wire.errors import OverloadedError, ShuttingDownError
from logd_wire.limits import MIB

from logd.model.schemas import (
    Compatibility,
    GivenSchema,
    Reference,
    Resolved,
    SchemaError,
    SchemaType,
)
from logd.schemas.checker import Checker, Limits, missing_libraries
from logd.testing.loop import VirtualLoop
from tests.support import loops
from tests.support.needs import PSUTIL_IS_HIDDEN, need_psutil
from tools import like_macos

AVRO, JSON = SchemaType.AVRO, SchemaType.JSON
until = partial(loops.until, limit_s=60)


@pytest.fixture
async def make():
    made = []

    def make(**limits):
        made.append(Checker(Limits(**limits)))
        return made[-1]

    yield make
    for each in made:
        await each.close()
    assert PSUTIL_IS_HIDDEN or children() == []


def children(of=None):
    found = need_psutil().Process(of).children()
    return [each for each in found if "logd.schemas.child" in command(each)]


def command(process):
    try:
        return process.cmdline()
    except need_psutil().NoSuchProcess:
        return []


async def parse(checker, text, kind=AVRO):
    text = text if isinstance(text, str) else json.dumps(text)
    return await checker.parse(GivenSchema(kind, text), (), normalize=False)


async def endless_comparison(checker):
    """Return a call that matches a pattern which backtracks without end."""
    new = Resolved(await parse(checker, {"pattern": "^(a+)+$"}, JSON), ())
    old = Resolved(await parse(checker, {"const": "a" * 80 + "b"}, JSON), ())
    return checker.problems(new, [(1, old)], Compatibility.BACKWARD)


async def test_layout_bom_and_crlf_make_no_difference(make):
    checker, document = make(), {"type": "array", "items": "int"}
    untidy = "\ufeff" + json.dumps(document, indent=2).replace("\n", "\r\n")
    assert await parse(checker, untidy) == await parse(checker, document)


async def test_references_count_in_the_fingerprint(make):
    checker, a, b = make(), Reference("a", "s", 1), Reference("a", "s", 2)
    text = '{"items":"int","type":"array"}'
    given = [GivenSchema(AVRO, text, references) for references in ((), (a,), (b,))]
    parsed = [await checker.parse(each, (), normalize=False) for each in given]
    assert len({each.fingerprint for each in parsed}) == 3


async def test_each_level_compares_in_its_directions(make):
    checker = make()
    narrow, wide = [Resolved(await parse(checker, each), ()) for each in ('"int"', '"long"')]
    for level in Compatibility:
        widened = await checker.problems(wide, [(3, narrow)], level)
        narrowed = await checker.problems(narrow, [(2, narrow), (3, wide)], level)
        assert len(widened) == level.startswith(("FORWARD", "FULL"))
        assert len(narrowed) == level.startswith(("BACKWARD", "FULL"))
        assert all("version 3" in each for each in widened + narrowed)
    other = Resolved(await parse(checker, {}, JSON), ())
    assert "is AVRO" in (await checker.problems(other, [(1, wide)], Compatibility.FULL))[0]


async def test_bad_schemas_are_refused_and_the_next_one_works(make):
    checker = make()
    itself = {"type": "record", "name": "R", "fields": [{"name": "r", "type": "R"}]}
    for kind, text, reason in [
        (AVRO, " " * MIB + '"int"', "too large: its text"),
        (AVRO, {"type": "int", "doc": "x" * 300_000}, "too large: its stored form"),
        (AVRO, "[" * 500_000, "too deep"),
        (JSON, '{"not":' * 101 + "{}" + "}" * 101, "too deep"),
        (JSON, {"$ref": "#"}, "without end"),
        (AVRO, '"int"'.encode("utf-16-le").decode(), "UTF-16"),
        (JSON, '{"const": NaN}', "not JSON"),
        (JSON, '{"title": "\\ud800"}', "not JSON"),
        (AVRO, {"type": "record", "name": "R", "fields": 1}, "malformed"),
    ]:
        with pytest.raises(SchemaError, match=reason) as refused:
            await parse(checker, text, kind)
        assert refused.value.registry_code == 42201
    (flaw,) = await checker.flaws(Resolved(await parse(checker, itself), ()), None)
    assert flaw.is_refused and "without end" in flaw.text
    assert await parse(checker, '{"not":' * 99 + "{}" + "}" * 99, JSON)
    assert len(children()) == 1


async def test_a_slow_schema_holds_up_no_other_and_ends_at_close(make):
    checker = make(cpu_s=100, wall_s=100)
    slow = asyncio.create_task(await endless_comparison(checker))
    await asyncio.sleep(0)
    assert (await parse(checker, '"int"')).text == '"int"'
    assert not slow.done()
    await checker.close()
    with pytest.raises(OverloadedError):
        await slow
    with pytest.raises(ShuttingDownError):
        await parse(checker, '"long"')


async def test_a_slow_schema_is_refused_at_the_time_limit(make):
    checker = make(cpu_s=0.3)
    with pytest.raises(SchemaError, match=r"more than 0\.3 s"):
        await (await endless_comparison(checker))
    assert await parse(checker, '"int"')


async def test_a_hungry_schema_is_refused_at_the_cap_on_memory(make):
    checker = make(memory_bytes=256 * MIB, cpu_s=60)
    # Each field's type gets a full name of its own, with the long namespace.
    fields = [{"name": f"f{n}", "type": "R"} for n in range(5000)]
    hungry = {"type": "record", "name": "R", "namespace": "n" * 100_000, "fields": fields}
    with pytest.raises(SchemaError, match="more than 256 MiB"):
        await parse(checker, hungry)
    assert await parse(checker, '"int"')


async def test_a_killed_child_is_replaced_and_an_idle_one_ends(make):
    psutil = need_psutil()
    checker = make()
    await parse(checker, '"int"')
    (child,) = children()
    assert child.nice() > psutil.Process().nice() or child.nice() == 19
    child.kill()
    await until(lambda: child.status() == psutil.STATUS_ZOMBIE)
    assert await parse(checker, '"long"')
    await checker.close()
    await parse(make(idle_s=0.01), '"int"')
    await until(lambda: not children())


async def test_equal_questions_share_a_parse_and_the_queue_is_bounded(make):
    checker = make(open_questions=1)
    calls = [parse(checker, '"int"') for _ in range(1000)] + [parse(checker, '"long"')]
    *same, other = await asyncio.gather(*calls, return_exceptions=True)
    assert isinstance(other, OverloadedError)
    later = await parse(checker, '"int"')
    assert all(each is later for each in same)


@pytest.mark.parametrize("environ", [None, like_macos.environment()], ids=["own", "macos"])
async def test_a_child_does_not_outlive_its_node(environ):
    need_psutil()
    program = """
import asyncio, sys
from logd.model.schemas import *
from logd.schemas.checker import Checker, Limits
async def main():
    given = GivenSchema(SchemaType.AVRO, '"int"')
    print((await (checker := Checker()).parse(given, (), normalize=False)).text, flush=True)
    sys.stdin.read()
asyncio.run(main())
"""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", program], env=environ, **pipes) as node:
        assert node.stdout.readline() == b'"int"\n'
        (child,) = children(node.pid)
        node.kill()
    await until(lambda: not command(child))


async def test_a_missing_library_names_the_extra(make, monkeypatch, tmp_path):
    assert missing_libraries() == []
    monkeypatch.setitem(sys.modules, "fastavro", None)
    assert missing_libraries() == ["fastavro"]
    (tmp_path / "avro.py").write_text("raise ImportError(name='avro')")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    with pytest.raises(SchemaError, match=r"lacks avro.*install .*avro fastavro"):
        await parse(make(), '"int"')


def test_a_blocking_checker_works_on_a_virtual_loop():
    loop, checker = VirtualLoop(), Checker(blocking=True)
    try:
        assert loop.run(parse(checker, '"int"')).text == '"int"'
    finally:
        loop.run(checker.close())
        loop.finish()


async def test_a_child_that_dies_in_protoc_leaves_no_folder(make, monkeypatch, tmp_path):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr("tempfile.tempdir", None)
    head = """syntax = "proto3"; import "google/protobuf/descriptor.proto";
        message N { N n = 1; } extend google.protobuf.FileOptions { N deep = 5000; }"""
    text = head + "option (deep) = {" + "n{" * 80_000 + "}" * 80_000 + "};"
    with pytest.raises(SchemaError, match="too deep for the parser"):
        await parse(make(), text, SchemaType.PROTOBUF)
    assert list(tmp_path.iterdir()) == []
