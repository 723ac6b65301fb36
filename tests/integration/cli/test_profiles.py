"""Profiles, and where a setting comes from."""

from __future__ import annotations

import string
import subprocess
import sys
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from logd_wire.errors import ConfigError

from logd.cli.connection.settings import client_settings
from logd.cli.input.profile_file import (
    Profiles,
    Scalar,
    config_path,
    load_profiles,
    render_profiles,
    save_profiles,
)
from logd.cli.local import layout
from logd.cli.options import Invocation
from tests.integration.cli.conftest import Shell
from tests.support.needs import need_linux


@pytest.fixture
def environ(tmp_path: Path) -> dict[str, str]:
    return {"XDG_CONFIG_HOME": str(tmp_path), "HOME": "/nowhere"}


def saved(environ: dict[str, str], **profiles: dict[str, Scalar]) -> None:
    save_profiles(config_path(environ), Profiles("home", dict(profiles)))


def test_where_the_file_is() -> None:
    assert config_path({"HOME": "/h"}) == Path("/h/.config/logd/config.toml")
    assert config_path({"HOME": "/h", "XDG_CONFIG_HOME": "/x"}) == Path("/x/logd/config.toml")
    assert config_path({"LOGD_CONFIG": "/c.toml"}) == Path("/c.toml")


def test_without_anything_the_default(environ: dict[str, str]) -> None:
    settings = client_settings(Invocation(environ=environ))
    assert (settings.bootstrap, settings.bootstrap_source) == ("localhost:7171", "default")
    assert settings.profile is None
    assert not settings.properties


def test_the_default_knows_the_other_nodes_of_logd_dev(environ: dict[str, str]) -> None:
    """`logd dev kill 1` takes the default address away, and the cluster goes on."""
    need_linux("/proc, which shows command lines")
    environ["XDG_STATE_HOME"] = environ["XDG_CONFIG_HOME"]
    made = layout.LocalCluster(layout.state_folder(environ), layout.BASE_PORT_DEFAULT, 3)
    layout.save(made)
    assert client_settings(Invocation(environ=environ)).bootstrap == "localhost:7171"
    node = [sys.executable, "-c", "print(flush=True); input()", "-m", "logd", "serve", "--config"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([*node, str(made.node(3).config)], **pipes) as third:
        third.stdout.readline()  # Popen returns before /proc shows the command line.
        settings = client_settings(Invocation(environ=environ))
        third.communicate(b"\n")
    assert settings.bootstrap == "localhost:7171,127.0.0.1:7173"
    assert settings.bootstrap_source == "default", "so logd bench starts a node of its own"
    assert client_settings(Invocation(environ=environ)).bootstrap == "localhost:7171"


def test_flag_before_environment_before_profile(environ: dict[str, str]) -> None:
    saved(environ, home={"bootstrap": "p:1", "linger.ms": 1, "acks": "1", "batch_size": 7})
    settings = client_settings(Invocation(environ=environ))
    assert (settings.bootstrap, settings.bootstrap_source) == ("p:1", "profile home")
    environ |= {"LOGD_BOOTSTRAP": "e:1", "LOGD_LINGER_MS": "2", "LOGD__NODE__ID": "9"}
    settings = client_settings(Invocation(environ=environ))
    assert (settings.bootstrap, settings.bootstrap_source) == ("e:1", "env LOGD_BOOTSTRAP")
    assert settings.properties["linger_ms"] == ("2", "env LOGD_LINGER_MS")
    assert settings.properties["acks"] == ("1", "profile home")
    assert settings.properties["batch_size"] == (7, "profile home")
    assert not any("node" in name for name in settings.properties)
    given = Invocation(bootstrap="f:1", properties={"linger.ms": "3"}, environ=environ)
    settings = client_settings(given)
    assert (settings.bootstrap, settings.bootstrap_source) == ("f:1", "flag --bootstrap")
    assert settings.properties["linger_ms"] == ("3", "flag -X")


def test_bootstrap_has_other_names(environ: dict[str, str]) -> None:
    by_flag = Invocation(properties={"bootstrap.servers": "x:1"}, environ=environ)
    assert client_settings(by_flag).bootstrap == "x:1"
    saved(environ, home={"bootstrap.servers": "p:1"})
    assert client_settings(Invocation(environ=environ)).bootstrap == "p:1"


def test_the_chosen_profile(environ: dict[str, str]) -> None:
    saved(environ, home={"bootstrap": "h:1"}, prod={"bootstrap": "p:1"})
    assert client_settings(Invocation(environ=environ)).bootstrap == "h:1"
    environ["LOGD_PROFILE"] = "prod"
    assert client_settings(Invocation(environ=environ)).bootstrap == "p:1"
    assert client_settings(Invocation(profile="home", environ=environ)).bootstrap == "h:1"
    with pytest.raises(ConfigError, match=r"'prd', chosen by --profile.*did you mean 'prod'"):
        client_settings(Invocation(profile="prd", environ=environ))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("x = [", "not valid TOML"),
        ("profile = 1", "unknown key 'profile'"),
        ("current = 1", "`current` is a name"),
        ("[profiles]\na = 1", "'a' is not a table"),
        ("[profiles.a.b]\nc = 1", "not text, a number"),
    ],
)
def test_a_broken_file_is_named(tmp_path: Path, text: str, message: str) -> None:
    path = tmp_path / "config.toml"
    path.write_text(text)
    with pytest.raises(ConfigError, match=message) as caught:
        load_profiles(path)
    assert str(path) in str(caught.value)


_NAMES = st.text(string.ascii_letters + string.digits + "_-", min_size=1, max_size=9)
#: What `str.isprintable` accepts.
_SCALARS = st.text(st.characters(exclude_categories=("C", "Z"), include_characters=" "))


@settings(max_examples=50)
@given(
    st.dictionaries(
        _NAMES,
        st.dictionaries(
            st.text(string.ascii_lowercase + ".", min_size=1, max_size=9),
            _SCALARS | st.integers(-(2**60), 2**60) | st.booleans() | st.floats(-1e9, 1e9),
        ),
    )
)
def test_what_is_written_is_read(
    tmp_path_factory: pytest.TempPathFactory, profiles: dict[str, dict[str, Scalar]]
) -> None:
    path = tmp_path_factory.getbasetemp() / "round.toml"
    path.write_text(render_profiles(Profiles("a", profiles)), encoding="utf-8")
    assert load_profiles(path) == Profiles("a", profiles)


def test_a_setting_is_in_a_profile_once_however_it_is_spelled(shell: Shell) -> None:
    for pair in ("linger_ms=30", "linger.ms=40", "bootstrap=p:1", "bootstrap.servers=p:2"):
        assert shell.run("profile", "set", "prod", pair).returncode == 0
    assert shell.out("profile", "show", "prod", "-F", "name") == b"bootstrap\nlinger.ms\n"
    assert shell.out("profile", "list") == b"USED\tNAME\tBOOTSTRAP\n\tprod\tp:2\n"
    in_force = shell.out("--profile", "prod", "profile", "show").decode()
    assert "linger.ms\t40\tprofile prod" in in_force
    assert shell.run("profile", "set", "prod", "linger_ms=").returncode == 0
    assert shell.out("profile", "show", "prod", "-F", "name") == b"bootstrap\n"


def test_a_profile_is_made_used_and_deleted(shell: Shell) -> None:
    def said(*arguments: str, code: int = 0) -> str:
        done = shell.run("profile", *arguments)
        assert done.returncode == code, done.stderr
        return (done.stdout + done.stderr).decode()

    for wrong, problem in (
        ("lingr.ms=3", "lingr.ms (in a profile) is not a setting of the client (did you mean"),
        ("linger.ms=x", "linger.ms (in a profile): 'x' is not understood"),
    ):
        assert problem in said("set", "prod", "bootstrap=p:1", wrong, code=2)
    assert "does not exist" in said("use", "prod", code=2)
    said("set", "prod", "bootstrap=p:1", "linger.ms=3", "auto.offset.reset=latest")
    said("use", "prod")
    assert "p:1\tprofile prod" in said("show")
    assert "no profile is in use" in said("use")
    assert "localhost:7171\tdefault" in said("show")
    said("use", "prod")
    said("delete", "prod")
    assert "localhost:7171\tdefault" in said("show")
    assert said("list", "-F", "name") == ""
