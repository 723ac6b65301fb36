"""The plan of `logd cluster balance`, made from what the cluster says.

Its aims, each as far as those before it allow: the replication factor, different racks, equal
numbers of replicas, similar bytes, equal numbers of leaders. Partitions that are on their way
already are planned from where they go, and the plan of a balanced cluster is empty.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from logd_wire.errors import ErrorCode, InvalidRequestError
from logd_wire.limits import MIB
from logd_wire.words import counted

from logd.reports.drain import Plan, goes_to, move_documents
from logd.reports.nodes import IN_SERVICE, NOT_REGISTERED, state_of, states_of
from logd.reports.spread import LeaderSpread, Placement, ReplicaSpread

if TYPE_CHECKING:
    from logd_client.values import MemberInfo, PartitionInfo, TopicInfo

#: Two nodes may differ by this part of the mean of their bytes, and always by so many bytes.
BYTES_TOLERANCE: Final = 0.2
BYTES_TOLERANCE_MIN: Final = 16 * MIB


class Balance(NamedTuple):
    """What has to change, by topic and partition."""

    #: Also of partitions that keep their nodes and get another preferred leader.
    moves: Plan
    leaders: dict[tuple[str, int], int]
    new_voters: list[int]


def parts_of(topics: Sequence[TopicInfo]) -> dict[tuple[str, int], PartitionInfo]:
    return {(topic.name, part.partition): part for topic in topics for part in topic.partitions}


def copies_for(part: PartitionInfo, target: Sequence[int]) -> int:
    """How many replicas a move adds to those that the partition has or is getting."""
    return len(set(target).difference(goes_to(part)))


def plan_balance(
    topics: Sequence[TopicInfo], members: Sequence[MemberInfo], replicas: int = 1
) -> Balance:
    """Return what spreads the partitions over the nodes in service, each with at least `replicas`.

    Raises InvalidRequestError if those nodes are too few, or if another one has replicas.
    """
    racks = {each.id: each.rack for each in members if state_of(each) == IN_SERVICE}
    parts = parts_of(topics)
    placements = []
    for key, part in sorted(parts.items()):
        nodes = goes_to(part)
        factor = max(len(nodes), replicas)
        placements.append(Placement(*key, part.size_bytes, factor, nodes, list(nodes)))
    _check_nodes(placements, members, racks, replicas)
    _place_replicas(placements, racks)
    _place_leaders(placements, racks)
    plan = Balance({}, {}, _new_voters(members, racks, replicas))
    for each in placements:
        key = each.topic, each.partition
        if each.nodes[0] != each.before[0] or set(each.nodes) != set(each.before):
            plan.moves[key] = tuple(each.nodes)
        if each.nodes[0] != parts[key].leader:
            plan.leaders[key] = each.nodes[0]
    return plan


def _check_nodes(
    placements: list[Placement], members: Sequence[MemberInfo], racks: dict[int, str], replicas: int
) -> None:
    if away := {node for each in placements for node in each.nodes}.difference(racks):
        node = min(away)
        raise InvalidRequestError(
            f"node {node} has replicas and is {states_of(members).get(node, NOT_REGISTERED)}",
            hint=f"bring it back first, or move them away: `logd cluster drain {node}`",
        )
    if replicas > len(racks):
        raise InvalidRequestError(
            f"{counted(replicas, 'replica')} with {counted(len(racks), 'node')} in service",
            hint="start more nodes, and wait until `logd cluster nodes` shows them in service",
            code=ErrorCode.INVALID_REPLICATION_FACTOR,
        )


def _place_replicas(placements: list[Placement], racks: Mapping[int, str]) -> None:
    spread = ReplicaSpread(placements, racks)
    for each in sorted(placements, key=lambda each: -each.size):
        spread.complete(each)
    spread.even_counts()
    mean = sum(each.size * each.factor for each in placements) / len(racks)
    tolerance = max(BYTES_TOLERANCE * mean, BYTES_TOLERANCE_MIN)
    if spread.even_bytes(tolerance):
        spread.even_counts()
        # Trades go well below the tolerance, or a little growth would call for the next ones.
        while spread.even_bytes(tolerance / 2):
            spread.even_counts()


def _place_leaders(placements: list[Placement], racks: Mapping[int, str]) -> None:
    # Each round starts afresh, so the last one is what the next plan will find: no improvement.
    while (spread := LeaderSpread(placements, racks)).improve():
        for each, leader in spread.leaders.items():
            each.nodes.remove(leader)
            each.nodes.insert(0, leader)


def _new_voters(members: Sequence[MemberInfo], racks: dict[int, str], replicas: int) -> list[int]:
    """Replicas outlive a node only if the quorum does. Two voters would be worse than one."""
    wanted = 5 if replicas >= 5 else 3 if replicas > 1 and len(racks) >= 3 else 0
    voters = {each.id: each.rack for each in members if each.voter}
    added = []
    while len(voters) < wanted:
        used = Counter(voters.values())
        _, node = min((used[rack], node) for node, rack in racks.items() if node not in voters)
        voters[node] = racks[node]
        added.append(node)
    return added


def balance_notes(
    topics: Sequence[TopicInfo], members: Sequence[MemberInfo], plan: Balance
) -> list[str]:
    """What the plan leaves for the operator to decide. `topics` have only their own settings."""
    states = states_of(members)
    notes = [
        f"node {node} is {state}, and gets nothing"
        for node, state in states.items()
        if state != IN_SERVICE
    ]
    serving, alone = len(states) - len(notes), 0
    for topic in topics:
        targets = [plan.moves.get((topic.name, p.partition), goes_to(p)) for p in topic.partitions]
        alone += sum(len(target) == 1 for target in targets)
        factor, own = min(map(len, targets)), int(topic.config.get("min.insync.replicas", 0))
        if factor > min(part.factor for part in topic.partitions):
            said = f"{topic.shown_name} keeps its min.insync.replicas of {own}"
            if own >= factor:
                notes.append(f"{said}: the loss of a node stops its writes with acks=all")
            elif own == 1:
                notes.append(f"{said}: one replica alone may acknowledge a record")
    voters = sum(each.voter for each in members) + len(plan.new_voters)
    if serving > 1 and voters < 3:
        notes.append(
            "with fewer than three voters, the loss of one stops the cluster; "
            "--replicas 3 makes three nodes vote"
        )
    if serving > 1 and alone:
        notes.append(f"{counted(alone, 'partition')} with a single replica; --replicas adds more")
    return notes


def balance_document(
    topics: Sequence[TopicInfo], members: Sequence[MemberInfo], plan: Balance, *, dry_run: bool
) -> dict[str, Any]:
    """The plan, what it copies, and what each node has before and after it."""
    figures = ["replicas_before", "replicas", "leaders_before", "leaders", "bytes_before", "bytes"]
    held = {figure: Counter[int | None]() for figure in figures}
    copies = copied_bytes = 0
    for key, part in parts_of(topics).items():
        target = plan.moves.get(key, goes_to(part))
        copies += copies_for(part, target)
        copied_bytes += copies_for(part, target) * part.size_bytes
        had = set(part.replicas).difference(part.adding)
        for when, nodes, leader in (("_before", had, part.leader), ("", target, target[0])):
            held[f"leaders{when}"][leader] += 1
            for node in nodes:
                held[f"replicas{when}"][node] += 1
                held[f"bytes{when}"][node] += part.size_bytes
    return {
        "dry_run": dry_run,
        "moves": move_documents(plan.moves),
        "leaders": [
            {"topic": name, "partition": partition, "leader": leader}
            for (name, partition), leader in plan.leaders.items()
        ],
        "new_voters": plan.new_voters,
        "copies": copies,
        "copied_bytes": copied_bytes,
        "nodes": [
            {"id": each.id, "rack": each.rack, **{name: held[name][each.id] for name in figures}}
            for each in members
        ],
        "notes": balance_notes(topics, members, plan),
    }
