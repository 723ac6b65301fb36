"""What `logd dev` does: bring a local cluster up, take it down, end and start single nodes."""

from __future__ import annotations

import contextlib
import os
import socket
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from typing import TYPE_CHECKING

from logd_wire.deferred import dataclass
from logd_wire.errors import ConfigError, LogdError

from logd.cli.local import layout, processes
from logd.cli.local.layout import LocalCluster, LocalNode
from logd.platform.ports import check_not_served

if TYPE_CHECKING:
    from logd_client import Admin

#: How long nodes may take until they serve, and until they have stopped.
UP_SECONDS = 60.0
DOWN_SECONDS = 30.0
#: Between two looks at nodes that start.
_LOOK_SECONDS = 0.05
_ASK_MS = 2_000
_UNPRIVILEGED_PORT_MIN = 1024

Say = Callable[[str], None]


@dataclass(frozen=True)
class NodeStatus:
    """A node as it is now. `pid` is None when stopped; `state`: running, starting or stopped."""

    node: LocalNode
    pid: int | None
    state: str


def status(cluster: LocalCluster) -> list[NodeStatus]:
    """Which nodes run, and which of these answer at their ports."""
    return [_status_of(node) for node in cluster.nodes]


def _status_of(node: LocalNode) -> NodeStatus:
    process = processes.find(node.config)
    if process is None:
        return NodeStatus(node, None, "stopped")
    with process:
        return NodeStatus(node, process.pid, "running" if _answers(node) else "starting")


def _answers(node: LocalNode) -> bool:
    with contextlib.suppress(OSError), socket.create_connection((layout.HOST, node.port), 1):
        return True
    return False


def up(cluster: LocalCluster, environ: Mapping[str, str], say: Say) -> None:
    """Start the nodes that do not run and wait until every one serves; raises LogdError when one
    does not come up, ConfigError when a port is taken."""
    idle = [node for node in cluster.nodes if not runs(node)]
    _check_ports(cluster, idle)
    if cluster.secure:
        _prepare_login(cluster, environ, say)
    layout.save(_with_ports(cluster, idle, say))
    with _naming_what_runs_on(cluster, say):
        for node in idle:
            processes.start(node.config, node.log, environ)
        if idle:
            say(f"starting {_names(idle)} in {cluster.folder}")
        else:
            say(f"{_names(cluster.nodes)} run already")
        _wait_in_service(cluster, cluster.nodes, cluster.nodes)


def _prepare_login(cluster: LocalCluster, environ: Mapping[str, str], say: Say) -> None:
    from logd.cli.local import credentials

    credentials.check_profile(cluster, environ)
    if is_new := layout.load(cluster.folder) is None:
        credentials.create(cluster)
    credentials.use_profile(cluster, environ, say, is_new=is_new)


@contextlib.contextmanager
def _naming_what_runs_on(cluster: LocalCluster, say: Say) -> Iterator[None]:
    """Nodes outlive a command that fails or is interrupted; say so."""
    try:
        yield
    except BaseException:
        if running := [node for node in cluster.nodes if runs(node)]:
            go, them = ("goes", "it") if len(running) == 1 else ("go", "them")
            say(f"{_names(running)} {go} on in the background; logd dev down stops {them}")
        raise


def down(cluster: LocalCluster, say: Say) -> None:
    """Stop every node in good order."""
    with ExitStack() as held:
        found = {node.id: processes.find(node.config) for node in cluster.nodes}
        running = {number: held.enter_context(one) for number, one in found.items() if one}
        if not running:
            say("no node runs")
            return
        late = processes.end(list(running.values()), DOWN_SECONDS)
        for number, process in running.items():
            if process in late:
                say(f"node {number} did not stop within {DOWN_SECONDS:g} s and was killed")
        say(f"stopped {_names([node for node in cluster.nodes if node.id in running])}")


def kill(node: LocalNode, say: Say) -> None:
    """End a node as a crash would."""
    process = processes.find(node.config)
    if process is None:
        say(f"node {node.id} does not run")
        return
    with process:
        processes.kill([process])
        say(f"killed node {node.id} (process {process.pid})")


def start(cluster: LocalCluster, node: LocalNode, environ: Mapping[str, str], say: Say) -> None:
    """Start a node again; waits until it is in service, where enough of the others run for that."""
    if runs(node):
        say(f"node {node.id} runs already")
    else:
        _check_ports(cluster, [node])
        if cluster.secure and not any(map(runs, cluster.nodes)):
            _prepare_login(cluster, environ, say)
        layout.save(_with_ports(cluster, [node], say))
        processes.start(node.config, node.log, environ)
        say(f"starting node {node.id}")
    running = [each for each in cluster.nodes if each.id == node.id or runs(each)]
    needed = cluster.count // 2 + 1
    if len(running) < needed:
        say(
            f"{len(running)} of {cluster.count} nodes run; nothing can be decided before "
            f"{needed} do: logd dev up"
        )
        return
    with _naming_what_runs_on(cluster, say):
        _wait_in_service(cluster, [node], running)
    say(f"node {node.id} is in service")


def runs(node: LocalNode) -> bool:
    """Whether its process is there."""
    process = processes.find(node.config)
    if process is not None:
        process.close()
    return process is not None


def _check_ports(cluster: LocalCluster, idle: Sequence[LocalNode]) -> None:
    busy = [port for node in idle for port in node.ports if not _can_be_bound(port)]
    if not busy:
        return
    listed = ", ".join(map(str, sorted(busy)))
    ports, are = ("port", "is") if len(busy) == 1 else ("ports", "are")
    elsewhere = f"logd dev up --base-port {27171 if cluster.base_port == 17171 else 17171}"
    elsewhere += " --secure" if cluster.secure else ""
    if layout.load(cluster.folder) is None:
        advice = f"other ones: {elsewhere}"
    else:
        advice = (
            "a cluster keeps its ports, so stop that program, or delete the cluster with its "
            f"records: logd dev down --delete && {elsewhere}"
        )
    raise ConfigError(
        f"{ports} {listed} of {layout.HOST} {are} in use by another program",
        hint=f"the nodes need {cluster.base_port} to {cluster.last_port}; {advice}",
    )


def _with_ports(cluster: LocalCluster, idle: Sequence[LocalNode], say: Say) -> LocalCluster:
    """Give each idle node its usual ports for Kafka, AMQP and the schema registry, or the next
    free ones that are not another node's."""
    from logd.schemas.checker import missing_libraries

    def chosen(protocol: str, distance: int, ports: list[int]) -> tuple[int, ...]:
        lowest, highest = cluster.base_port + distance, cluster.last_port + distance
        if lowest < _UNPRIVILEGED_PORT_MIN or highest > layout.PORT_MAX:
            distance = -distance
        for node in idle:
            usual = node.port + distance
            port = ports[node.id - 1] = next(
                filter(_can_be_bound, range(usual, layout.PORT_MAX + 1, cluster.count)), 0
            )
            if port != usual:
                instead = port or "off"
                say(f"port {usual} is taken; the {protocol} port of node {node.id} is {instead}")
        if without := [node for node in cluster.nodes if not ports[node.id - 1]]:
            say(
                f"no {protocol} listener on {_names(without)} before a restart: "
                "logd dev down && logd dev up"
            )
        return tuple(ports)

    kafka = chosen("Kafka", layout.KAFKA_PORT_DISTANCE, [node.kafka_port for node in cluster.nodes])
    amqp = chosen("AMQP", layout.AMQP_PORT_DISTANCE, [node.amqp_port for node in cluster.nodes])
    registry: tuple[int, ...] = ()
    if not missing_libraries():
        ports = [node.registry_port for node in cluster.nodes]
        registry = chosen("schema registry", layout.REGISTRY_PORT_DISTANCE, ports)
    return LocalCluster(
        cluster.folder, cluster.base_port, cluster.count, kafka, amqp, cluster.secure, registry
    )


def _can_be_bound(port: int) -> bool:
    with socket.socket() as probe:
        # As a server would bind it: connections that have ended are no obstacle.
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            check_not_served(probe.family, (layout.HOST, port))
            probe.bind((layout.HOST, port))
        except OSError:
            return False
        return True


def _wait_in_service(
    cluster: LocalCluster, asked: Sequence[LocalNode], wanted: Sequence[LocalNode]
) -> None:
    """Wait until each of `asked` says that a controller leads and all of `wanted` are in service:
    from then on writes succeed."""
    deadline, ids = time.monotonic() + UP_SECONDS, {node.id for node in wanted}
    for node in asked:
        last = _in_service(cluster, node, ids)
        while last is not None:
            for each in asked:
                _check_alive(each)
            if time.monotonic() > deadline:
                raise LogdError(
                    f"node {node.id} is not in service after {UP_SECONDS:g} s: {last}",
                    hint=f"see {node.log}",
                )
            time.sleep(_LOOK_SECONDS)
            last = _in_service(cluster, node, ids)


def _in_service(cluster: LocalCluster, node: LocalNode, ids: set[int]) -> str | None:
    """None when the node is, and knows all of these to be; otherwise what is missing."""
    if not _answers(node):
        return f"{node.address} does not answer"
    try:
        with _admin(cluster, node) as admin:
            found = admin.describe_cluster()
    except LogdError as error:
        return str(error)
    missing = ids - {each.id for each in found.nodes if not each.fenced}
    if found.controller_id is None:
        return "no controller is elected"
    if missing:
        return f"not in service yet: {', '.join(map(str, sorted(missing)))}"
    return None


def _admin(cluster: LocalCluster, node: LocalNode) -> Admin:
    from urllib.parse import quote

    from logd_client import Admin

    from logd.cli.input.passwords import read_password
    from logd.cli.local.credentials import ADMIN

    if not cluster.secure:
        return Admin(node.address, request_timeout_ms=_ASK_MS, security_protocol="PLAINTEXT")
    # The socket file works after a change of the password too. A long path rules it out.
    if (local := node.data_dir / "local.sock").is_socket():
        address = "unix:" + quote(os.fsencode(local))
        return Admin(address, request_timeout_ms=_ASK_MS, security_protocol="PLAINTEXT")
    return Admin(
        node.address,
        request_timeout_ms=_ASK_MS,
        security_protocol="SASL_SSL",
        ssl_cafile=str(cluster.ca),
        sasl_plain_username=ADMIN,
        sasl_plain_password=read_password(str(cluster.password_file)),
    )


def _check_alive(node: LocalNode) -> None:
    if not runs(node):
        raise LogdError(
            f"node {node.id} ended at its start: {_last_line(node)}", hint=f"see {node.log}"
        )


def _last_line(node: LocalNode) -> str:
    with contextlib.suppress(OSError):
        lines = node.log.read_text(encoding="utf-8", errors="replace").split("\n")
        said = [line.strip() for line in lines if line.strip()]
        return said[-1] if said else "it said nothing"
    return "what it said is lost"


def _names(nodes: Sequence[LocalNode]) -> str:
    numbers = [str(node.id) for node in nodes]
    if len(numbers) == 1:
        return f"node {numbers[0]}"
    return f"nodes {', '.join(numbers[:-1])} and {numbers[-1]}"
