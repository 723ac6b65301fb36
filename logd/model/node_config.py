"""Configuration of a node: one TOML file, the environment, and flags on top.

Precedence is flag, environment, file, default. Nothing here reads a file or the environment: the
caller hands both in.
"""

from __future__ import annotations

import json
import tomllib
from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Any, Final, NamedTuple

from logd_wire.deferred import dataclass
from logd_wire.errors import InvalidConfigError, LogdError
from logd_wire.redaction import without_secrets

from logd.model.addresses import PeerAddresses
from logd.model.ids import NodeId
from logd.model.listeners import ListenersSection, check_listeners
from logd.model.node_settings import (
    ALIASES,
    ENVIRONMENT_PREFIX,
    NODE_SETTINGS,
    SETTINGS_BY_NAME,
    TOPIC_DEFAULTS_PREFIX,
    environment_name,
    setting_named,
)
from logd.model.oidc_settings import (
    ISSUERS_PREFIX,
    OidcSection,
    issuer_name_in,
    issuer_settings,
    misplaced_issuer_hint,
    oidc_section,
)
from logd.model.security_settings import SecuritySection, TlsSection, check_exposure, tls_section
from logd.model.settings import Kind, Setting, did_you_mean, format_value
from logd.model.share_settings import SharesSection
from logd.model.tier_settings import TierSection
from logd.model.topic_config import (
    TOPIC_SETTINGS,
    check_topic_setting,
    check_topic_setting_name,
    parse_topic_config,
)
from logd.model.transaction_settings import TransactionsSection

_FILE_CHARACTERS_MAX: Final = 100_000
#: Also bounds how deeply the file's tables may be nested.
_NAME_CHARACTERS_MAX: Final = 200


@dataclass(frozen=True, slots=True)
class NodeSection:
    """Who this node is."""

    id: NodeId
    data_dir: str
    rack: str
    #: Of its session with the controller.
    heartbeat_ms: int
    session_ms: int
    eviction: bool
    slow_ms: int


@dataclass(frozen=True, slots=True)
class ClusterSection:
    """`id`: 16 bytes, or empty when not configured. `peers`: this node is among them, or none."""

    id: bytes
    peers: PeerAddresses


@dataclass(frozen=True, slots=True)
class RaftSection:
    """Timing of the metadata quorum."""

    heartbeat_ms: int
    election_timeout_ms_min: int
    election_timeout_ms_max: int


@dataclass(frozen=True, slots=True)
class ReplicationSection:
    """Copies of partitions on other nodes."""

    lag_ms_max: int
    commit_interval_ms: int
    move_bytes_per_second: int


@dataclass(frozen=True, slots=True)
class LogSection:
    """Storage of this node."""

    retention_check_interval_ms: int
    free_bytes_min: int
    journal_bytes: int
    producer_ids_max: int
    producer_ids_cached: int


@dataclass(frozen=True, slots=True)
class RecoveryPointSection:
    """How much a start after a crash may have to scan."""

    backlog_bytes: int
    interval_ms: int


@dataclass(frozen=True, slots=True)
class ScrubSection:
    """The background check of all stored batches. `bytes_per_second` 0: there is none."""

    bytes_per_second: int
    interval_ms: int


@dataclass(frozen=True, slots=True)
class CleanerSection:
    """Compaction on this node. `io_bytes_per_second` -1: no limit."""

    enable: bool
    backoff_ms: int
    map_bytes: int
    io_bytes_per_second: int


@dataclass(frozen=True, slots=True)
class TopicsSection:
    """New topics. `replication_factor` -1: one replica for each node, at most 3."""

    auto_create: bool
    partitions: int
    replication_factor: int


@dataclass(frozen=True, slots=True)
class GroupsSection:
    """Consumer groups that this node coordinates."""

    session_timeout_ms_default: int
    session_timeout_ms_min: int
    session_timeout_ms_max: int
    offsets_retention_ms: int
    members_max: int


@dataclass(frozen=True, slots=True)
class AmqpSection:
    """How the AMQP port behaves."""

    delivery_count: str


@dataclass(frozen=True, slots=True)
class MetricsSection:
    """How much detail the metrics show."""

    per_partition: bool
    partitions_max: int


@dataclass(frozen=True, slots=True)
class LimitsSection:
    """Budgets in bytes, and counts."""

    produce_bytes: int
    produce_bytes_per_connection: int
    fetch_bytes: int
    memory_queue_bytes: int
    queue_state_bytes: int
    amqp_message_bytes: int
    kafka_frame_bytes: int
    connections: int
    streams_per_connection: int
    partitions_per_topic: int
    tick_ms: int


@dataclass(frozen=True, slots=True)
class NodeConfig:
    """Everything a node is told at its start, checked.

    `topic_defaults` holds only what was configured, as text, for `parse_topic_config`.
    """

    node: NodeSection
    listeners: ListenersSection
    tls: TlsSection
    security: SecuritySection
    oidc: OidcSection
    cluster: ClusterSection
    raft: RaftSection
    replication: ReplicationSection
    log: LogSection
    cleaner: CleanerSection
    recovery_point: RecoveryPointSection
    scrub: ScrubSection
    tier: TierSection
    topics: TopicsSection
    topic_defaults: Mapping[str, str]
    groups: GroupsSection
    shares: SharesSection
    transactions: TransactionsSection
    amqp: AmqpSection
    metrics: MetricsSection
    limits: LimitsSection


class NodeConfigEntry(NamedTuple):
    """One value in force, as text, with its `source`: `flag`, `environment`, `file`, `default`."""

    name: str
    value: str
    source: str


class _Given(NamedTuple):
    text: str
    source: str
    #: The spelling the user chose, for messages.
    spelling: str


def load_node_config(
    *,
    file_text: str | None = None,
    environ: Mapping[str, str] | None = None,
    flags: Mapping[str, str] | None = None,
    defaults: Mapping[str, str] | None = None,
) -> tuple[NodeConfig, list[NodeConfigEntry]]:
    """Return the configuration and every value with its source, sorted by name.

    `file_text` is TOML; `environ` may hold anything, only names with `LOGD__` are read; `flags`
    are setting names with texts, and so are `defaults`, which replace the built-in ones. Raises
    InvalidConfigError that says where and what.
    """
    given = _from_names("default", (defaults or {}).items())
    given.update(_from_file(file_text or ""))
    given.update(_from_environment(environ or {}))
    given.update(_from_names("flag", (flags or {}).items()))
    config = _build(given)
    _check_relations(config)
    return config, _entries(given)


def _from_file(text: str) -> dict[str, _Given]:
    if len(text) > _FILE_CHARACTERS_MAX:
        raise InvalidConfigError(
            f"file: it has {len(text)} characters, more than any configuration"
        )
    try:
        tree = tomllib.loads(text)
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        hint = "write a value that has backslashes in single quotes" if "\\" in text else ""
        raise InvalidConfigError(f"file: it is not TOML: {error}", hint=hint) from None
    return _from_names("file", _flatten(tree, ""))


def _flatten(tree: Mapping[str, Any], prefix: str) -> Iterator[tuple[str, str]]:
    for key, value in tree.items():
        name = prefix + key
        if len(name) > _NAME_CHARACTERS_MAX:
            raise InvalidConfigError(f"file: no setting is named {name[:64]!a}...")
        match value:
            case dict():
                yield from _flatten(value, name + ".")
            case bool():
                yield name, format_value(value)
            case int() | str():
                yield name, str(value)
            case list() if _takes_a_list(name) and all(isinstance(one, str) for one in value):
                is_exact = _kind_of(name) is Kind.TEXTS
                yield name, json.dumps(value, ensure_ascii=False) if is_exact else ",".join(value)
            case _:
                raise InvalidConfigError(
                    f"file: {name} is a {type(value).__name__}",
                    hint=misplaced_issuer_hint(name)
                    or "write a text, a whole number, true or false",
                )


def _takes_a_list(name: str) -> bool:
    return _kind_of(name) in (Kind.PEERS, Kind.NAMES, Kind.TEXTS)


def _kind_of(name: str) -> Kind | None:
    setting = setting_named(ALIASES.get(name, name))
    return setting.kind if setting else None


def _from_environment(environ: Mapping[str, str]) -> dict[str, _Given]:
    known = {environment_name(name): name for name in (*SETTINGS_BY_NAME, *ALIASES)}
    named: list[tuple[str, str]] = []
    for variable in sorted(environ):
        if not variable.startswith(ENVIRONMENT_PREFIX):
            continue
        name = known.get(variable)
        if variable.startswith(environment_name(ISSUERS_PREFIX)):
            name = variable.removeprefix(ENVIRONMENT_PREFIX).replace("__", ".").lower()
        if name is None:
            raise InvalidConfigError(
                f"environment: no setting is named {variable[:100]}",
                hint=did_you_mean(variable, known),
            )
        named.append((name, environ[variable]))
    return _from_names("environment", named)


def _from_names(source: str, named: Iterable[tuple[str, str]]) -> dict[str, _Given]:
    given: dict[str, _Given] = {}
    for spelling, text in named:
        name = ALIASES.get(spelling, spelling)
        _check_known(source, name)
        if name in given:
            raise InvalidConfigError(
                f"{source}: {given[name].spelling} and {spelling} are the same setting",
                hint="keep one of them",
            )
        given[name] = _Given(text, source, spelling)
    return given


def _check_known(source: str, name: str) -> None:
    with _Located(_Given("", source, name)):
        if setting_named(name):
            return
    if name.startswith(TOPIC_DEFAULTS_PREFIX):
        try:
            check_topic_setting_name(name.removeprefix(TOPIC_DEFAULTS_PREFIX))
        except InvalidConfigError as error:
            raise InvalidConfigError(f"{source}: {error.message}", hint=error.hint) from None
        raise InvalidConfigError(
            f"{source}: {name}: queue settings have no node default, nor have tier or ignored ones",
            hint="set it on each topic or queue",
        )
    known = [*SETTINGS_BY_NAME, *ALIASES]
    if issuer := issuer_name_in(name):
        known = [each.name for each in issuer_settings(issuer).values()]
    hint = misplaced_issuer_hint(name) or did_you_mean(name, known)
    raise InvalidConfigError(f"{source}: unknown setting {name[:100]!a}", hint=hint)


def _value(setting: Setting, given: Mapping[str, _Given]) -> Any:
    at = given.get(setting.name, _Given(setting.default, "default", setting.name))
    with _Located(at):
        return setting.parse(at.text)


def _further_issuers(given: Mapping[str, _Given]) -> dict[str, dict[str, Setting]]:
    names = sorted(set(filter(None, map(issuer_name_in, given))))
    return {name: issuer_settings(name) for name in names}


def _build(given: Mapping[str, _Given]) -> NodeConfig:
    sections: dict[str, dict[str, Any]] = {}
    for path, setting in NODE_SETTINGS:
        section, attribute = path.split(".")
        sections.setdefault(section, {})[attribute] = _value(setting, given)
    issuers = {
        name: {key: _value(setting, given) for key, setting in settings.items()}
        for name, settings in _further_issuers(given).items()
    }
    listeners, cluster = sections["listeners"], ClusterSection(**sections["cluster"])
    listeners["advertised"] = listeners["advertised"] or listeners["grpc"]
    own = dict(cluster.peers).get(sections["node"]["id"], listeners["peer"])
    listeners["peer_advertised"] = listeners["peer_advertised"] or own
    listeners["kafka_advertised"] = listeners["kafka_advertised"] or listeners["kafka"]
    chosen = {name for name, at in given.items() if at.source != "default"}
    listeners["admin_is_default"] = "listeners.admin" not in chosen
    listeners["amqp_is_default"] = "listeners.amqp" not in chosen
    listeners["schema_registry_is_default"] = "listeners.schema_registry" not in chosen
    listeners["kafka_is_default"] = not chosen & {"listeners.kafka", "listeners.kafka_advertised"}
    if listeners["local"].startswith("DATA_DIR/"):
        listeners["local"] = listeners["local"].replace("DATA_DIR", sections["node"]["data_dir"], 1)
    sections["tier"]["location"] = sections["tier"]["location"].rstrip("/")
    listening = ListenersSection(**listeners)
    return NodeConfig(
        node=NodeSection(**sections["node"]),
        listeners=listening,
        tls=tls_section(sections["tls"], listening, cluster.peers),
        security=SecuritySection(**sections["security"]),
        oidc=oidc_section(sections["oidc"], issuers),
        cluster=cluster,
        raft=RaftSection(**sections["raft"]),
        replication=ReplicationSection(**sections["replication"]),
        log=LogSection(**sections["log"]),
        cleaner=CleanerSection(**sections["cleaner"]),
        recovery_point=RecoveryPointSection(**sections["recovery_point"]),
        scrub=ScrubSection(**sections["scrub"]),
        tier=TierSection(**sections["tier"]),
        topics=TopicsSection(**sections["topics"]),
        topic_defaults=MappingProxyType(_topic_defaults(given)),
        groups=GroupsSection(**sections["groups"]),
        shares=SharesSection(**sections["shares"]),
        transactions=TransactionsSection(**sections["transactions"]),
        amqp=AmqpSection(**sections["amqp"]),
        metrics=MetricsSection(**sections["metrics"]),
        limits=LimitsSection(**sections["limits"]),
    )


def _topic_defaults(given: Mapping[str, _Given]) -> dict[str, str]:
    defaults = {}
    for setting in TOPIC_SETTINGS:
        at = given.get(TOPIC_DEFAULTS_PREFIX + setting.name)
        if at is not None:
            with _Located(at):
                check_topic_setting(setting.name, at.text)
            defaults[setting.name] = at.text
    return defaults


class _Located:
    """Says in the error of a value where the value was written."""

    def __init__(self, given: _Given) -> None:
        self._given = given

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if isinstance(error, LogdError):
            raise InvalidConfigError(
                f"{self._given.source}: {error.message}", hint=error.hint
            ) from None


def _entries(given: Mapping[str, _Given]) -> list[NodeConfigEntry]:
    entries = []
    further = {it.name: it for each in _further_issuers(given).values() for it in each.values()}
    for name, setting in (SETTINGS_BY_NAME | further).items():
        at = given.get(name, _Given(setting.default, "default", name))
        entries.append(NodeConfigEntry(name, without_secrets(at.text), at.source))
    return sorted(entries)


def _check_relations(config: NodeConfig) -> None:
    limits = config.limits
    if not config.node.data_dir:
        raise InvalidConfigError("node.data_dir is empty", hint="name a folder")
    if config.node.data_dir.startswith("~"):
        raise InvalidConfigError(
            f"node.data_dir is {config.node.data_dir}, and only shells know what ~ stands for",
            hint="write the path out",
        )
    if config.topics.replication_factor == 0:
        raise InvalidConfigError(
            "default.replication.factor is 0", hint="-1 means one for each node, at most 3"
        )
    if limits.produce_bytes_per_connection > limits.produce_bytes:
        raise InvalidConfigError(
            "limits.produce_bytes_per_connection is larger than limits.produce_bytes",
            hint="one connection cannot be given more than all connections together",
        )
    try:
        # What a topic gets that says nothing itself.
        parse_topic_config({}, defaults=config.topic_defaults)
    except InvalidConfigError as error:
        raise InvalidConfigError(f"topic_defaults: {error.message}", hint=error.hint) from None
    check_listeners(config.listeners, config.node.id, config.cluster.peers)
    check_exposure(config.listeners, config.tls, config.security)
    _check_timing(config)
    _check_groups(config)


def _check_timing(config: NodeConfig) -> None:
    raft, node = config.raft, config.node
    if raft.election_timeout_ms_min <= 2 * raft.heartbeat_ms:
        raise InvalidConfigError(
            f"raft.election_timeout_ms_min is {raft.election_timeout_ms_min} ms, no more than two "
            f"heartbeats of raft.heartbeat_ms, {raft.heartbeat_ms} ms",
            hint="one lost heartbeat must not cause an election",
        )
    if raft.election_timeout_ms_max <= raft.election_timeout_ms_min:
        raise InvalidConfigError(
            f"raft.election_timeout_ms_max is {raft.election_timeout_ms_max} ms, no more than "
            f"raft.election_timeout_ms_min, {raft.election_timeout_ms_min} ms",
            hint="voters whose timeouts are equal stand in each other's way",
        )
    if node.session_ms < 2 * node.heartbeat_ms:
        raise InvalidConfigError(
            f"node.session_ms is {node.session_ms} ms, less than two heartbeats of "
            f"node.heartbeat_ms, {node.heartbeat_ms} ms",
            hint="one lost heartbeat must not fence a node",
        )


def _check_groups(config: NodeConfig) -> None:
    groups = config.groups
    if not (
        groups.session_timeout_ms_min
        <= groups.session_timeout_ms_default
        <= groups.session_timeout_ms_max
    ):
        raise InvalidConfigError(
            f"groups.session_timeout_ms_default is {groups.session_timeout_ms_default} ms, not "
            f"from groups.session_timeout_ms_min, {groups.session_timeout_ms_min} ms, to "
            f"groups.session_timeout_ms_max, {groups.session_timeout_ms_max} ms",
            hint="members that do not say get the default",
        )
