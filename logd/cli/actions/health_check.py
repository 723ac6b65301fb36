"""`logd cluster health`: asks a cluster over gRPC or a node at its admin port, and prints."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from logd_wire.errors import AuthError, BootstrapError, LogdError, NetworkError
from logd_wire.platform.clock import wall_ms
from logd_wire.redaction import without_login

from logd.cli.actions.quorum_check import which_answer
from logd.cli.connection.connect import open_admin, security_options, start_time_limit
from logd.cli.connection.node_socket import BARE, admin_for, socket_path
from logd.cli.exits import ExitCode, UsageProblem
from logd.cli.options import Invocation
from logd.cli.terminal.output import emit, hand_over
from logd.model.addresses import is_loopback
from logd.model.shortages import ADVICE
from logd.reports.health import (
    CLOCK_WAS_SET,
    TRANSACTION_OPEN,
    Health,
    Problem,
    cluster_health,
    health_document,
    membership_health,
    node_problems,
    readiness_problems,
    with_transactions,
)
from logd.reports.nodes import Problems
from logd.reports.sickness import disk_fault_in_words

if TYPE_CHECKING:
    from logd_client import Admin, ClusterInfo, UserInfo

#: How often a cluster is asked again by --watch and --exit-when-healthy.
INTERVAL_S = 1.0
#: How long one question may take, unless -X or --timeout says less.
_ASK_MS = 5_000
_ANSWER_BYTES_MAX = 64 * 1024

ADMIN_DEFAULT = "127.0.0.1:7180"


def ask_cluster(invocation: Invocation) -> Health:
    """Look at the cluster as its clients see it. Raises LogdError when nobody answers."""
    with open_admin(invocation, request_timeout_ms=_ASK_MS) as admin:
        cluster = admin.describe_cluster()
        topics = admin.list_topics(include_internal=True)
        own = _own_problems(admin, cluster.node_id)
        is_troubled = any(name not in (CLOCK_WAS_SET, *ADVICE) for name, _ in own)
        users = () if is_troubled or cluster.controller_id is None else _visible_users(admin)
    answering = which_answer(
        (node for node in cluster.nodes if node.id != cluster.node_id),
        **security_options(invocation),
    )
    health = cluster_health(cluster, topics, own, answering, users)
    if cluster.controller_id is None and disk_fault_in_words(own):
        health = _ask_another(invocation, cluster, {**answering, cluster.node_id: own}) or health
    if any(problem.name == TRANSACTION_OPEN for problem in health.problems):
        # Without the list, the nodes' reports stand.
        with (
            contextlib.suppress(LogdError),
            open_admin(invocation, request_timeout_ms=_ASK_MS) as admin,
        ):
            listed = admin.list_transactions(only_open=True)
            health = with_transactions(health, listed, wall_ms())
    return health


def _ask_another(
    invocation: Invocation, stale: ClusterInfo, reports: dict[int, Problems]
) -> Health | None:
    """A node that cannot store metadata knows no controller, even if the others have one."""
    from logd_client import Admin

    security = security_options(invocation)
    for node in stale.nodes:
        if node.id in reports and not disk_fault_in_words(reports[node.id]):
            with (
                contextlib.suppress(LogdError),
                Admin(node.address, request_timeout_ms=_ASK_MS, **security) as admin,
            ):
                cluster, topics = admin.describe_cluster(), admin.list_topics(include_internal=True)
                return cluster_health(cluster, topics, reports.get(cluster.node_id, ()), reports)
    return None


def _visible_users(admin: Admin) -> Sequence[UserInfo]:
    """They only add advice, so a failure must not end the check."""
    try:
        return admin.list_users()
    except LogdError:
        return ()


def _own_problems(admin: Admin, node_id: int) -> Problems:
    """Those of the node that has described the cluster. Whether it answers is known already."""
    try:
        # Its advertised address may not work from here.
        first = admin.describe_quorum()
        return node_problems(first if first.node_id == node_id else admin.describe_quorum(node_id))
    except LogdError:
        return ()


def ask_membership(invocation: Invocation, local: str | None, *, only_up: bool) -> Health:
    """Ask one node whether it is in service, or only whether it answers."""
    if has_fallback := local == BARE:
        named = (invocation.bootstrap or "localhost").split(",")
        if not all(is_loopback(each) or is_loopback(f"{each}:0") for each in named):
            raise UsageProblem("--local asks the node on this machine, so -b must be on loopback")
        try:
            socket_path(invocation, local)
        except (NetworkError, AuthError):
            # The data directory may be set by a flag or a file, which a health check cannot see.
            local = None
    with admin_for(invocation, local, has_fallback=has_fallback) as admin:
        cluster = admin.describe_cluster()
        own = () if only_up else admin.describe_quorum().problems
    found = membership_health(cluster, own)
    return Health([], found.summary) if only_up else found


def ask_node(invocation: Invocation, address: str) -> Health:
    """Ask the admin port of one node whether it is ready. Raises NetworkError when it is silent."""
    import http.client

    if invocation.bootstrap:
        raise UsageProblem("--local asks this machine's admin port; leave out -b, or --local")
    start_time_limit(invocation)
    host, port = _reachable(address)
    try:
        status, body = _readiness(invocation, host, port)
    except (OSError, http.client.HTTPException) as error:
        # What is no HTTP is not repeated: it may be bytes that a terminal obeys.
        reason = "what answers there does not speak HTTP"
        if isinstance(error, OSError):
            reason = error.strerror or str(error) or type(error).__name__
        raise NetworkError(
            f"no answer from the admin port at {address}: {reason}",
            hint="is the node running, and is this its listeners.admin? --admin names another",
        ) from None
    return Health(readiness_problems(status, body, address), {"admin": address})


def _readiness(invocation: Invocation, host: str, port: int) -> tuple[int, bytes]:
    """Status and body of /readyz. A port that drops plaintext is asked again with TLS."""
    import http.client
    import ssl

    from logd_client._transport.tls_files import TlsFiles
    from logd_wire.pem import trust

    def get(connection: http.client.HTTPConnection) -> tuple[int, bytes]:
        with contextlib.closing(connection):
            connection.request("GET", "/readyz")
            answer = connection.getresponse()
            return answer.status, answer.read(_ANSWER_BYTES_MAX)

    try:
        return get(http.client.HTTPConnection(host, port, timeout=_ASK_MS / 1000))
    except (ConnectionResetError, http.client.HTTPException) as in_plaintext:
        if host in ("127.0.0.1", "::1", "localhost"):
            # Nothing secret is sent, and a node's certificate need not name loopback.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        else:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            if ca := TlsFiles(security_options(invocation).get("ssl_cafile"))().ca:
                trust(context, ca)
            else:
                context.load_default_certs()
        try:
            return get(
                http.client.HTTPSConnection(host, port, timeout=_ASK_MS / 1000, context=context)
            )
        except ssl.SSLCertVerificationError:
            raise
        except OSError:
            raise in_plaintext from None


def _reachable(address: str) -> tuple[str, int]:
    """Host and port to connect to for an address that may be one to listen on."""
    host, _, port = address.rpartition(":")
    host = host.strip("[]")
    is_port = port.isascii() and port.isdigit() and 0 < int(port) < 2**16
    if not host or "@" in host or not is_port:
        raise UsageProblem(f"--admin: {without_login(address)!a} is no host:port to connect to")
    return "127.0.0.1" if host in ("0.0.0.0", "::") else host, int(port)


def report(
    invocation: Invocation, ask: Callable[[], Health], *, watch: bool, exit_when_healthy: bool
) -> ExitCode:
    """Ask once; or again and again, telling what has changed. Returns the exit code.

    Asked once, an error of the network is raised; otherwise it is one more thing that is wrong.
    """
    if not watch and not exit_when_healthy:
        health = ask()
        _show(invocation, health)
        return ExitCode.OK if health.healthy else ExitCode.UNHEALTHY
    shown: Sequence[Problem] | None = None
    while True:
        health = _ask_patiently(ask)
        if health.problems != shown:
            shown = health.problems
            _show(invocation, health)
        if health.healthy and exit_when_healthy:
            return ExitCode.OK
        hand_over()
        time.sleep(INTERVAL_S)


def _ask_patiently(ask: Callable[[], Health]) -> Health:
    try:
        return ask()
    except (BootstrapError, NetworkError) as error:
        return Health([Problem("unreachable", " ".join(error.message.split()))])


def _show(invocation: Invocation, health: Health) -> None:
    summary: list[list[Any]] = [["healthy", health.healthy]]
    summary += [[name.replace("_", " "), value] for name, value in health.summary.items()]
    tables: list[tuple[str, list[str], list[list[Any]]]] = [("health", ["FIELD", "VALUE"], summary)]
    if health.problems:
        rows: list[list[Any]] = [list(problem) for problem in health.problems]
        tables.append(("problems", ["NAME", "PROBLEM"], rows))
    if health.advice:
        tables.append(("advice", ["NAME", "ADVICE"], [list(each) for each in health.advice]))
    emit(
        invocation,
        document=health_document(health),
        tables=tables,
        names=[problem.name for problem in health.problems],
    )
