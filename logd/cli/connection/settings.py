"""Where a run's client settings come from: flags, environment, profile, defaults."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from logd_wire.deferred import dataclass
from logd_wire.errors import ConfigError
from logd_wire.security_names import DOTTED, KEYWORDS, VARIABLES, displaced

from logd.cli.options import Invocation
from logd.platform.node_support import RUNS_NODES

if TYPE_CHECKING:
    from logd.cli.input.profile_file import Scalar

DEFAULT_BOOTSTRAP = "localhost:7171"
_BOOTSTRAP_NAMES = ("bootstrap", "bootstrap_servers")


@dataclass(frozen=True)
class ClientSettings:
    """Where to connect and how, each with its source: flag, env, profile or default."""

    bootstrap: str
    bootstrap_source: str
    profile: str | None
    #: Client options by their name with underscores (`linger_ms`): (value, source).
    properties: Mapping[str, tuple[Scalar, str]]
    #: Variables and profile entries that could have chosen another cluster, but are empty.
    empty: tuple[str, ...] = ()


def client_settings(invocation: Invocation) -> ClientSettings:
    """Join flags, environment and profile; the former wins over the latter."""
    _refuse_empty_flags(invocation)
    environ = invocation.environ
    name, settings = _chosen_profile(invocation)
    properties: dict[str, tuple[Scalar, str]] = {}
    source = f"profile {name}"
    for key, value in settings.items():
        properties[option_name(key)] = (value, source)
    for variable in environ:
        if (
            variable.startswith("LOGD_")
            and not variable.startswith("LOGD__")
            and variable not in VARIABLES
        ):
            properties[variable[5:].lower()] = (environ[variable], f"env {variable}")
    inherited = {
        keyword: (environ[variable], f"env {variable}")
        for variable, keyword in VARIABLES.items()
        if environ.get(variable)
    }
    flags = {name: (text, "flag -X") for name, text in _flags(invocation).items()}
    for stronger in (inherited, flags):
        for key in displaced(properties, [key for key in stronger if stronger[key][0]]):
            del properties[key]
        properties.update(stronger)
    bootstrap, bootstrap_source = _bootstrap(invocation, properties)
    empty = []
    if not bootstrap_source.startswith(("flag", "env")):
        variables = ["LOGD_BOOTSTRAP", "LOGD_BOOTSTRAP_SERVERS", "LOGD_PROFILE", "LOGD_CONFIG"]
        empty = [variable for variable in variables if environ.get(variable) == ""]
        empty += [f"{key} of {source}" for key in _empty_addresses(settings)]
    return ClientSettings(bootstrap, bootstrap_source, name, properties, tuple(empty))


def _flags(invocation: Invocation) -> dict[str, str]:
    """Those of -X by option. Raises ConfigError if two spellings of a setting disagree."""
    seen = {"bootstrap": invocation.bootstrap} if invocation.bootstrap else {}
    for key, text in invocation.properties.items():
        if seen.setdefault(setting_name(key), text) != text:
            raise ConfigError(
                f"-X {key} contradicts another flag", hint=f"give {setting_name(key)} once"
            )
    return {option_name(key): text for key, text in invocation.properties.items()}


def _refuse_empty_flags(invocation: Invocation) -> None:
    """`-b "$UNSET"` must not fall back to another cluster."""
    given = {"--bootstrap (-b)": invocation.bootstrap, "--profile": invocation.profile}
    empty = [flag for flag, text in given.items() if text is not None and not text.strip()]
    empty += [f"-X {key}" for key in _empty_addresses(invocation.properties)]
    if empty:
        raise ConfigError(
            f"{empty[0]} is empty",
            hint="is a shell variable not set? give it a value, or leave the option out",
        )


def _empty_addresses(settings: Mapping[str, Scalar]) -> list[str]:
    return [key for key in settings if option_name(key) in _BOOTSTRAP_NAMES and settings[key] == ""]


def _chosen_profile(invocation: Invocation) -> tuple[str | None, dict[str, Scalar]]:
    from logd.cli.input.profile_file import config_path, load_profiles

    profiles = load_profiles(config_path(invocation.environ))
    if invocation.profile:
        name, where = invocation.profile, "--profile"
    elif invocation.environ.get("LOGD_PROFILE"):
        name, where = invocation.environ["LOGD_PROFILE"], "LOGD_PROFILE"
    elif profiles.current:
        name, where = profiles.current, str(config_path(invocation.environ))
    else:
        return None, {}
    return name, profiles.named(name, where=where)


def _bootstrap(
    invocation: Invocation, properties: dict[str, tuple[Scalar, str]]
) -> tuple[str, str]:
    """Take the bootstrap addresses, under each of their names, out of the properties."""
    given = [properties.pop(name, None) for name in _BOOTSTRAP_NAMES]
    if invocation.bootstrap:
        return invocation.bootstrap, "flag --bootstrap"
    for source in ("flag", "env", "profile"):
        for found in given:
            if found is not None and found[0] and found[1].startswith(source):
                return str(found[0]), found[1]
    return ",".join([DEFAULT_BOOTSTRAP, *_other_local_nodes(invocation.environ)]), "default"


def _other_local_nodes(environ: Mapping[str, str]) -> list[str]:
    """Where `logd dev` runs nodes beside the one at the default address, which may be down."""
    if not RUNS_NODES:
        return []
    from logd.cli.local import cluster, layout

    try:
        existing = layout.load(layout.state_folder(environ))
    except (ConfigError, OSError):
        return []
    if existing is None or existing.base_port != layout.BASE_PORT_DEFAULT:
        return []
    return [node.address for node in existing.nodes[1:] if cluster.runs(node)]


def setting_name(key: str) -> str:
    """The one spelling that a setting has in profiles: `linger_ms` is `linger.ms`."""
    name = DOTTED.get(option_name(key)) or option_name(key).replace("_", ".")
    return "bootstrap" if name == "bootstrap.servers" else name


def option_name(key: str) -> str:
    """A setting's name as the client's keyword: `linger.ms` is `linger_ms`."""
    name = key.strip().lower().replace(".", "_").replace("-", "_")
    return KEYWORDS.get(name, name)
