"""How the cluster and its nodes are printed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from logd.cli.options import Format, Invocation
from logd.cli.terminal.output import add_terminal_column, emit
from logd.reports.nodes import cluster_document, level_document, member_document, role_of, state_of

if TYPE_CHECKING:
    from logd_client import ClusterInfo, MemberInfo


def emit_cluster(invocation: Invocation, found: ClusterInfo) -> None:
    """`logd cluster info`."""
    members = found.members
    document = cluster_document(found)
    summary: list[list[object]] = [
        ["cluster", found.cluster_id],
        ["controller", found.controller_id],
        ["term", found.controller_epoch],
        ["voters", document["voters"]],
        ["observers", document["observers"]],
        ["metadata index", found.metadata_index],
        ["answered by", found.node_id],
        ["version", found.version],
        ["level", found.level],
    ]
    emit(
        invocation,
        document=document,
        tables=[("cluster", ["FIELD", "VALUE"], summary), ("nodes", *_table(invocation, members))],
        names=[member.address for member in members],
    )


def emit_nodes(invocation: Invocation, found: ClusterInfo) -> None:
    """`logd cluster nodes`."""
    emit(
        invocation,
        document=[member_document(member) for member in found.members],
        tables=[("nodes", *_table(invocation, found.members))],
        names=[str(member.id) for member in found.members],
    )


def emit_level(invocation: Invocation, found: ClusterInfo) -> None:
    """`logd cluster level`."""
    document = level_document(found)
    rows = [list(node.values()) for node in document["nodes"]]
    emit(
        invocation,
        document=document,
        tables=[
            ("cluster", ["FIELD", "VALUE"], [["level", found.level]]),
            ("nodes", ["ID", "ROLE", "STATE", "READS"], rows),
        ],
        names=[] if found.level is None else [str(found.level)],
    )


def _table(
    invocation: Invocation, members: tuple[MemberInfo, ...]
) -> tuple[list[str], list[list[Any]]]:
    header = ["ID", "ADDRESS", "PEER", "RACK", "ROLE", "STATE", "LAG"]
    wide = invocation.format is Format.WIDE
    if wide:
        header += ["DIRECTORY", "INCARNATION"]
    rows: list[list[Any]] = [
        [
            member.id,
            member.address or None,
            member.peer_address or None,
            member.rack or None,
            role_of(member),
            state_of(member),
            member.lag,
            member.directory_id or None,
            member.incarnation_id or None,
        ][: len(header)]
        for member in members
    ]
    add_terminal_column(header, rows, "KAFKA", [member.kafka_address for member in members])
    return header, rows
