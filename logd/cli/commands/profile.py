"""`logd profile …`."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated

import typer
from logd_wire.errors import ConfigError
from logd_wire.redaction import without_login, without_secrets
from logd_wire.security_names import FILES, OAUTH_FILES, SECRETS

from logd.cli.connection.connect import check_client_setting, shown
from logd.cli.connection.settings import client_settings, option_name, setting_name
from logd.cli.input.profile_file import (
    Profiles,
    Scalar,
    check_profile_name,
    config_path,
    load_profiles,
    profile_names,
    save_profiles,
)
from logd.cli.options import Command, Invocation, client_pairs, group, invocation_of
from logd.cli.terminal.output import emit
from logd.platform.editors import EDITOR, command_words

app = group(
    "Manage saved connection settings. They are in ~/.config/logd/config.toml.",
    name="profile",
)

ProfileName = Annotated[str, typer.Argument(metavar="NAME", autocompletion=profile_names)]
OptionalName = Annotated[str | None, typer.Argument(metavar="NAME", autocompletion=profile_names)]


def _load(invocation: Invocation) -> tuple[Path, Profiles]:
    path = config_path(invocation.environ)
    return path, load_profiles(path)


LIST_HELP = """List the profiles; * marks the one in use.

\b
Examples:
  logd profile list
  logd profile list -F json
"""


@app.command("list", cls=Command, help=LIST_HELP)
def list_profiles(ctx: typer.Context) -> None:
    invocation = invocation_of(ctx)
    _path, profiles = _load(invocation)
    document = [
        {
            "name": name,
            "current": name == profiles.current,
            "settings": {
                without_secrets(key): shown(key, value) for key, value in settings.items()
            },
        }
        for name, settings in sorted(profiles.profiles.items())
    ]
    rows = [
        ["*" if name == profiles.current else "", name, _bootstrap(settings)]
        for name, settings in sorted(profiles.profiles.items())
    ]
    emit(
        invocation,
        document=document,
        tables=[("profiles", ["USED", "NAME", "BOOTSTRAP"], rows)],
        names=sorted(profiles.profiles),
    )


def _bootstrap(settings: Mapping[str, Scalar]) -> str | None:
    named = (str(value) for key, value in settings.items() if setting_name(key) == "bootstrap")
    return next(map(without_login, named), None)


USE_HELP = """Use this profile from now on. Without NAME, use no profile.

\b
Examples:
  logd profile use prod
  logd profile use               back to LOGD_BOOTSTRAP, or localhost:7171
"""


@app.command("use", cls=Command, help=USE_HELP)
def use(ctx: typer.Context, name: OptionalName = None) -> None:
    invocation = invocation_of(ctx)
    path, profiles = _load(invocation)
    if name is not None:
        profiles.named(name, where="the command")
    profiles.current = name
    save_profiles(path, profiles)
    invocation.say("no profile is in use" if name is None else f"profile {name} is in use")


DELETE_HELP = """Delete a profile. If it was active, no profile is active afterwards.

\b
Examples:
  logd profile delete staging
"""


@app.command("delete", cls=Command, help=DELETE_HELP)
def delete(ctx: typer.Context, name: ProfileName) -> None:
    invocation = invocation_of(ctx)
    path, profiles = _load(invocation)
    profiles.named(name, where="the command")
    del profiles.profiles[name]
    if profiles.current == name:
        profiles.current = None
    save_profiles(path, profiles)
    invocation.say(f"profile {name} deleted")


SHOW_HELP = """Show the settings in effect, each with where it comes from.

With NAME, show the settings saved in that profile.

\b
Examples:
  logd profile show
  logd profile show prod
  logd --profile prod profile show       what would be in effect with it
"""


@app.command("show", cls=Command, help=SHOW_HELP)
def show(ctx: typer.Context, name: OptionalName = None) -> None:
    invocation = invocation_of(ctx)
    path, profiles = _load(invocation)
    if name is not None:
        held = sorted(profiles.named(name, where="the command").items())
        entries: list[tuple[str, Scalar, str]] = [(key, value, str(path)) for key, value in held]
    else:
        settings = client_settings(invocation)
        entries = [("bootstrap", settings.bootstrap, settings.bootstrap_source)]
        entries += [
            (setting_name(key), value, source)
            for key, (value, source) in sorted(settings.properties.items())
            if not source.startswith("env") or key not in ("profile", "config")
        ]
    entries = [(without_secrets(key), shown(key, value), source) for key, value, source in entries]
    emit(
        invocation,
        document={key: {"value": value, "source": source} for key, value, source in entries},
        tables=[("settings", ["KEY", "VALUE", "SOURCE"], entries)],
        names=[key for key, _value, _source in entries],
    )


SET_HELP = """Create or update a profile. KEY= removes a key.

The file is rewritten, so comments in it are lost. Only its owner can read it. sasl.password=- asks
for the password, or reads it from a pipe. So does oauth.client.secret=-.

\b
Examples:
  logd profile set prod bootstrap=node1:7171,node2:7171
  logd profile set prod linger.ms=20 compression.type=zstd
  logd profile set prod ssl.ca.location=certs/ca.crt sasl.username=ann sasl.password=-
  logd profile set pod oauth.token.file=/var/run/secrets/logd/token
"""


@app.command("set", cls=Command, help=SET_HELP)
def set_values(
    ctx: typer.Context,
    name: ProfileName,
    pairs: Annotated[list[str], typer.Argument(metavar="KEY=VALUE")],
) -> None:
    invocation = invocation_of(ctx)
    path, profiles = _load(invocation)
    settings = profiles.profiles.setdefault(check_profile_name(name), {})
    given: dict[str, str] = {}
    for key, value in client_pairs(pairs):
        if value:
            check_client_setting(key, value)
        wanted = setting_name(key)
        if given.setdefault(wanted, value) != value:
            raise ConfigError(f"{wanted} is given twice, with different values")
        for spelling in [each for each in settings if setting_name(each) == wanted]:
            del settings[spelling]
        if value:
            settings[wanted] = _to_store(option_name(key), value)
    save_profiles(path, profiles)
    invocation.say(f"profile {name} saved in {path}")


def _to_store(option: str, value: str) -> str:
    from logd.cli.input.passwords import ask_password

    if option in (*FILES, *OAUTH_FILES):
        return os.path.abspath(os.path.expanduser(value))
    if option in SECRETS and value == "-":
        return ask_password("Password" if option == "sasl_plain_password" else setting_name(option))
    return value


EDIT_HELP = """Open the file in $VISUAL or $EDITOR.

\b
Examples:
  EDITOR=nano logd profile edit
"""


@app.command("edit", cls=Command, help=EDIT_HELP)
def edit(ctx: typer.Context) -> None:
    invocation = invocation_of(ctx)
    path = config_path(invocation.environ)
    editor = invocation.environ.get("VISUAL") or invocation.environ.get("EDITOR") or EDITOR
    if not path.exists():
        save_profiles(path, Profiles())
    try:
        code = subprocess.run([*command_words(editor), os.fspath(path)], check=False).returncode
    except (OSError, ValueError) as error:
        raise ConfigError(
            f"cannot start the editor {editor!r}: {error}", hint="set EDITOR, or edit " + str(path)
        ) from None
    if code:
        raise ConfigError(f"the editor {editor!r} ended with code {code}")
    load_profiles(path)
