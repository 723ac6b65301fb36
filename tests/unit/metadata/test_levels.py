"""The cluster's level: what raises it, what refuses that, and what older releases can read."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from logd_proto.v1 import record_pb2 as pb
from logd_wire.errors import ErrorCode, LogdError, StaleEpochError

from logd.metadata import (
    ClusterLevel,
    InconsistentLogError,
    LevelRaised,
    MetadataMachine,
    MetadataRecord,
    RaiseLevel,
    ReportVersion,
    image_records,
)
from logd.model.ids import NodeId
from logd.model.levels import METADATA_VERSION
from logd.runtime.quorum.image_codec import decode_image, encode_image
from logd.runtime.quorum.record_codec import encode_metadata_record
from tests.unit.metadata.samples import (
    NOW_MS,
    create,
    fence,
    id_of,
    machine_with_nodes,
    records,
    refused,
    registration,
    run,
    unfence,
)

N2 = NodeId(2)


def start(machine: MetadataMachine, node: int, version: int, incarnation: str = "1") -> None:
    run(machine, replace(registration(node, incarnation), metadata_version=version))
    unfence(machine, node)


def reading(*versions: int) -> MetadataMachine:
    """Nodes 1, 2, ... in service, registered with these versions."""
    machine = machine_with_nodes()
    for node, version in enumerate(versions, 1):
        start(machine, node, version)
    return machine


def written_version(record: MetadataRecord) -> int:
    return pb.MetadataRecord.FromString(encode_metadata_record(record)).version


@given(records)
def test_records_that_every_release_has_are_written_as_version_6(record: MetadataRecord) -> None:
    assert written_version(record) == 6


def test_a_snapshot_needs_a_newer_release_only_once_the_level_is_raised() -> None:
    machine = reading(7, 7)
    create(machine, "t")
    assert set(map(written_version, image_records(machine.image))) == {6}
    assert run(machine, RaiseLevel(7)) == ClusterLevel(7)
    assert max(map(written_version, image_records(machine.image))) == 7
    assert decode_image(encode_image(machine.image)) == machine.image


def test_a_snapshot_above_this_release_is_refused() -> None:
    later = METADATA_VERSION + 1
    machine = reading(later)
    run(machine, RaiseLevel(later))
    with pytest.raises(LogdError, match=f"has version {later}; this software reads"):
        decode_image(encode_image(machine.image))


def test_a_refusal_names_every_node_that_lacks_the_version() -> None:
    error = refused(reading(0, 8, 7), RaiseLevel(8))
    assert (error.code, error.retriable) == (ErrorCode.UNSUPPORTED_VERSION, False)
    assert error.message == (
        "this needs cluster level 8, and the cluster is at 6: "
        "node 1 reads metadata versions up to 6; node 3 reads metadata versions up to 7"
    )


def test_a_level_that_no_release_has_is_blamed_on_no_node() -> None:
    error = refused(reading(7, METADATA_VERSION), RaiseLevel(999))
    assert (error.code, error.retriable) == (ErrorCode.UNSUPPORTED_VERSION, False)
    assert error.message.endswith(f"has level 999: the highest is {METADATA_VERSION}")
    assert error.hint.startswith("check the number")


def test_a_node_that_goes_back_holds_the_level_down_from_its_stop_on() -> None:
    machine = reading(7, 7)
    fence(machine, 2)
    assert "node 2 is out of service" in refused(machine, RaiseLevel(7)).message
    assert refused(machine, RaiseLevel(7)).hint.startswith("start these nodes")
    start(machine, 2, 0, "older")
    assert isinstance(refused(machine, ReportVersion(N2, id_of("inc-1"), 7)), StaleEpochError)
    assert "node 2 reads metadata versions up to 6" in refused(machine, RaiseLevel(7)).message


@pytest.mark.parametrize("level", [6, 7])
def test_a_level_that_is_reached_needs_nobody_and_is_never_lowered(level: int) -> None:
    machine = reading(7, 7)
    run(machine, RaiseLevel(7))
    fence(machine, 2)
    outcome = machine.handle(RaiseLevel(level), NOW_MS)
    assert (outcome.records, outcome.reply) == ((), ClusterLevel(7))
    with pytest.raises(InconsistentLogError, match=f"from 7 to {level}"):
        machine.replay(LevelRaised(level))


@pytest.mark.parametrize("node", [1, 2], ids=["known", "new"])
def test_a_node_below_the_level_cannot_register(node: int) -> None:
    machine = reading(7)
    run(machine, RaiseLevel(7))
    error = refused(machine, registration(node, "older"))
    assert "versions up to 6, and the cluster is at level 7" in error.message
    assert not error.retriable


def test_a_reported_version_changes_nothing_else() -> None:
    machine = reading(7, 0)
    create(machine, "t", replication_factor=2)
    before = machine.image
    report = ReportVersion(N2, id_of("inc-1"), 7)
    run(machine, report)
    completed = replace(before.nodes[N2], metadata_version=7)
    assert machine.image == replace(before, nodes={**before.nodes, N2: completed})
    assert decode_image(encode_image(machine.image)) == machine.image
    assert machine.handle(report, NOW_MS).records == ()


def test_a_reported_version_does_not_unfence() -> None:
    machine = reading(7, 0)
    fence(machine, 2)
    assert machine.handle(ReportVersion(N2, id_of("inc-1"), 7), NOW_MS).records == ()


def test_a_registration_that_an_older_controller_took_may_be_repeated() -> None:
    again = replace(registration(2), metadata_version=7)
    assert reading(7, 0).handle(again, NOW_MS).records == ()
