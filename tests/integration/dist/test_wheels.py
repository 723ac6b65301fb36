"""The wheels in an empty environment: what they hold, and one produce and consume."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Iterator
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

import pytest

from tests.integration.dist.environments import Environment
from tests.support import codec_build
from tests.support.needs import need
from tools import demo, dist

pytestmark = [pytest.mark.dist, pytest.mark.timeout(400)]

ROOT = Path(__file__).resolve().parents[3]
CLIENT = {"logd_client", "logd_proto", "logd_wire"}


@pytest.fixture(scope="module")
def wheels(tmp_path_factory: pytest.TempPathFactory) -> dist.Wheels:
    return dist.build(tmp_path_factory.mktemp("wheels"))


@pytest.fixture(scope="module")
def installed(wheels: dist.Wheels, tmp_path_factory: pytest.TempPathFactory) -> Environment:
    """An environment with the node's wheel and what it requires, and nothing else."""
    environment = Environment.create(tmp_path_factory.mktemp("dist"))
    # First the client alone: an application installs no node.
    environment.install("-c", dist.CONSTRAINTS, wheels.client)
    environment.run("python", "-W", "error", "-c", "from logd_client import Producer, aio")
    absent = "import importlib.util as u; assert not any(map(u.find_spec, ('logd', 'typer')))"
    environment.run("python", "-c", absent)
    environment.run("pip", "uninstall", "-y", "logd-client")
    environment.install("-c", dist.CONSTRAINTS, wheels.node)
    environment.run("pip", "check")
    return environment


@pytest.fixture(scope="module")
def address(installed: Environment) -> Iterator[str]:
    with installed.node() as found:
        yield found


def names_in(wheel: Path) -> list[str]:
    with zipfile.ZipFile(wheel) as archive:
        return archive.namelist()


def blocks(page: str, language: str) -> list[str]:
    """A page's examples in one language."""
    text = (ROOT / page).read_text()
    return re.findall(rf"^```{language}\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)


def test_each_wheel_holds_its_packages_and_nothing_else(wheels: dist.Wheels) -> None:
    tops = []
    for wheel in wheels:
        names = names_in(wheel)
        tops.append({name.partition("/")[0] for name in names if ".dist-info/" not in name})
        assert any(name.endswith(".dist-info/licenses/LICENSE") for name in names)
        for top in tops[-1]:
            assert f"{top}/py.typed" in names
    assert tops == [CLIENT, {"logd", *CLIENT}]


def test_every_module_of_the_sources_is_in_the_wheels(wheels: dist.Wheels) -> None:
    def modules(folder: Path, packages: set[str]) -> set[str]:
        paths = (path for package in packages for path in (folder / package).rglob("*.py*"))
        return {str(path.relative_to(folder)) for path in paths if path.suffix in {".py", ".pyi"}}

    client = modules(ROOT / "client", CLIENT)
    assert client <= set(names_in(wheels.client))
    assert client | modules(ROOT, {"logd"}) <= set(names_in(wheels.node))


def extensions_in(wheel: Path) -> list[str]:
    return sorted(name for name in names_in(wheel) if name.endswith(".so"))


WHICH = "import logd_wire as w; print(w.CODEC)"
ROUND_TRIP = """
import logd_wire as w
builder = w.BatchBuilder()
builder.append(5, b"key", b"value")
print(w.CODEC, w.decode_batch(builder.build()))
"""


def test_the_wheels_hold_the_compiled_codec(wheels: dist.Wheels, installed: Environment) -> None:
    need(codec_build.compiler(), "without a C compiler the wheels are pure: install gcc")
    held = [[name.partition(".")[0] for name in extensions_in(wheel)] for wheel in wheels]
    assert held == [["logd_wire/_speed"], ["logd/native/_compiled", "logd_wire/_speed"]]
    for wheel in wheels:
        assert not wheel.name.endswith("-none-any.whl")
        assert not [name for name in names_in(wheel) if name.endswith((".c", ".h"))]
    assert installed.run("python", "-W", "error", "-c", WHICH) == "compiled\n"
    assert installed.run("python", "-c", WHICH, LOGD_CODEC="pure") == "pure\n"
    said = installed.run("logd", "version", "-v")
    assert {"codec", "logd-client"} <= set(said.split())
    assert re.search(r"produce-path\s+compiled", said)


@pytest.mark.long
def test_without_a_compiler_the_wheel_is_a_working_pure_one(
    wheels: dist.Wheels, installed: Environment, tmp_path: Path
) -> None:
    pure = dist.build(tmp_path / "wheels", pure=True)
    for wheel, compiled in zip(pure, wheels, strict=True):
        assert wheel.name.endswith("-py3-none-any.whl")
        assert set(names_in(wheel)) == set(names_in(compiled)) - set(extensions_in(compiled))
    target = tmp_path / "target"
    installed.install("--no-deps", "--target", target, pure.node)
    said = installed.run("python", "-W", "error", "-c", ROUND_TRIP, PYTHONPATH=str(target))
    assert said.startswith("pure [WireRecord(offset=0, timestamp=5, key=b'key', value=b'value'")


@pytest.mark.long
def test_a_read_only_checkout_is_built(wheels: dist.Wheels, tmp_path: Path) -> None:
    sources = dist.copy_sources(tmp_path / "sources")
    sources.chmod(0o555)
    # With this capability root writes wherever it likes.
    bound = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
    command = [*bound, sys.executable, "-m", "build", "--no-isolation", "--wheel", "--outdir"]
    subprocess.run([*command, tmp_path, sources], env={**os.environ, "CC": "false"}, check=True)
    assert {path.name for path in sources.iterdir()} == set(dist.PARTS)
    (wheel,) = tmp_path.glob("*.whl")
    assert set(names_in(wheel)) == set(names_in(wheels.node)) - set(extensions_in(wheels.node))


def test_a_build_without_a_compiler_says_one_line(tmp_path: Path) -> None:
    copy = dist.copy_sources(tmp_path / "sources")
    names = ("client/logd_wire/_speed", "logd/native/_compiled")
    stale = [copy / (name + EXTENSION_SUFFIXES[0]) for name in names]
    for path in stale:
        path.touch()
    done = subprocess.run(
        [sys.executable, "setup.py", "--quiet", "build_ext", "--inplace"],
        cwd=copy,
        env={**os.environ, "CC": "false"},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0
    said = (done.stdout + done.stderr).splitlines()
    subjects = [line.partition(" is not compiled, and Python stands in")[0] for line in said]
    assert subjects == ["logd_wire._speed", "logd.native._compiled"]
    assert not any(path.exists() for path in stale)


@pytest.mark.parametrize(("project", "client"), [("client", ""), (".", "client/")])
def test_the_sdist_carries_the_codec(project: str, client: str, tmp_path: Path) -> None:
    copy = dist.copy_sources(tmp_path / "sources") / project
    command = [sys.executable, "-m", "build", "--no-isolation", "--sdist", "--outdir"]
    done = subprocess.run(
        [*command, str(tmp_path / "out"), str(copy)],
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    (sdist,) = (tmp_path / "out").glob("*.tar.gz")
    with tarfile.open(sdist) as archive:
        held = {name.partition("/")[2] for name in archive.getnames()}
    native = {f"native/{path.name}" for path in (ROOT / "client" / "native").iterdir()}
    assert {"native/speed.h", "native/decode.c"} <= native
    needed = {*native, "setup.py", "logd_wire/_codec.py", "logd_wire/_speed.pyi"}
    assert held >= {"setup.py", *(client + name for name in needed)}
    of_node = {str(path.relative_to(ROOT)) for path in ROOT.glob("logd/native/*.[ch]")}
    assert held & of_node == (of_node if client else set())


def test_the_readme_has_the_ten_lines_of_the_demo() -> None:
    assert blocks("README.md", "python")[0] == demo.TEN_LINES


def test_the_readmes_ten_lines_produce_and_consume(installed: Environment, address: str) -> None:
    lines = blocks("README.md", "python")[0]
    assert "localhost:7171" in lines
    # `-W error`: what is left open, or never awaited, fails.
    code = lines.replace("localhost:7171", address)
    said = installed.run("python", "-W", "error", "-c", code)
    assert "offset 0" in said
    assert "b'hello'" in said


def test_the_manuals_group_and_commands_work_in_order(installed: Environment, address: str) -> None:
    topics = blocks("docs/streams/consuming.md", "sh")[0]
    tour = blocks("docs/streams/command-line.md", "sh")[0]
    installed.shell(topics, LOGD_BOOTSTRAP=address)
    group = blocks("docs/streams/consuming.md", "python")[0].replace("localhost:7171", address)
    assert "b'ann' b'ann@example.com'" in installed.run("python", "-W", "error", "-c", group)
    said = installed.shell(tour, LOGD_BOOTSTRAP=address)
    for line in ("tea", "coffee", "cake", "ann=cake"):
        assert line in said


def test_the_wheel_holds_the_console(
    wheels: dist.Wheels, installed: Environment, address: str
) -> None:
    paths = (ROOT / "logd" / "console").rglob("*.*")
    files = {str(path.relative_to(ROOT)) for path in paths if path.suffix != ".pyc"}
    assert files <= set(names_in(wheels.node))
    assert "<h1>Overview</h1>" in installed.console_page(address)


def test_the_version_is_that_of_the_wheel(wheels: dist.Wheels, installed: Environment) -> None:
    version = installed.run("logd", "--version").split()[-1]
    assert all(f"-{version}-" in wheel.name for wheel in wheels)
