"""Records of the system's own logs ⇄ bytes.

The bytes are part of the on-disk format: fields are only ever added, and with a new meaning goes
a new version. A record that this version cannot read in full stops the node: to skip it would be
to run on another history than the one that was agreed on.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import Final, get_args

from google.protobuf.message import DecodeError
from logd_proto.v1 import record_pb2 as pb
from logd_wire.errors import ErrorCode, InvalidRequestError, LogdError

from logd.metadata.records import (
    EarlyJobs,
    GroupConfigured,
    LevelRaised,
    MemoryQueueDeclared,
    MetadataRecord,
    PartitionImage,
    ThrottleRatesSet,
    TopicConfigured,
    TopicCreated,
)
from logd.metadata.replay import InconsistentLogError
from logd.metadata.schema_records import SchemaIdRetired
from logd.model import schemas
from logd.model.access import Secret
from logd.model.erasure import Digests
from logd.model.ids import ID_BYTES, NO_NODE, NodeId, TopicId
from logd.model.levels import METADATA_VERSION
from logd.model.topology import Arguments
from logd.runtime.by_type import Converter, OneOf, Schema, scalar, snake_case_names, unchecked

#: A topic's sorted configuration ⇄ the map `config`.
OVERRIDES: Final = Converter(
    lambda message, overrides: message.config.update(overrides),
    lambda message: tuple(sorted(message.config.items())),
)
#: The bytes of a schema are no ids.
SCHEMA_BYTES: Final[Mapping[tuple[type, str], Converter]] = MappingProxyType(
    {(schemas.Schema, name): scalar(name) for name in ("serialized", "fingerprint")}
)


def last_known_leader(node_id: Callable[[int], NodeId]) -> Converter:
    """Return the converter of a partition's last known leader; NO_NODE is an absent field."""

    def write(message: pb.PartitionState, leader: NodeId) -> None:
        if leader != NO_NODE:
            message.last_known_leader_id = leader

    def read(message: pb.PartitionState) -> NodeId:
        known = message.HasField("last_known_leader_id")
        return node_id(message.last_known_leader_id) if known else NO_NODE

    return Converter(write, read)


def _id(_name: str, value: bytes) -> bytes:
    if len(value) != ID_BYTES:
        raise InconsistentLogError(f"an id has {len(value)} bytes instead of {ID_BYTES}")
    return value


_SCHEMA: Final = Schema(
    checks={bytes: _id, Secret: unchecked, Digests: unchecked, Arguments: unchecked},
    by_hand={
        (TopicCreated, "overrides"): OVERRIDES,
        (GroupConfigured, "overrides"): OVERRIDES,
        (ThrottleRatesSet, "overrides"): OVERRIDES,
        (TopicConfigured, "overrides"): OVERRIDES,
        (MemoryQueueDeclared, "overrides"): OVERRIDES,
        (PartitionImage, "last_known_leader"): last_known_leader(NodeId),
        (SchemaIdRetired, "fingerprint"): scalar("fingerprint"),
        **SCHEMA_BYTES,
    },
    numbered=(PartitionImage,),
)
#: The message of `LevelRaised` has no level: that is the record's version.
_RECORDS: Final = OneOf[MetadataRecord](
    _SCHEMA, snake_case_names(kind for kind in get_args(MetadataRecord) if kind is not LevelRaised)
)


def encode_metadata_record(record: MetadataRecord) -> bytes:
    """Return the bytes of a record; equal records have equal bytes."""
    message = pb.MetadataRecord(version=record.version)
    if isinstance(record, LevelRaised):
        message.level_raised.SetInParent()
        if early := record.early_jobs:
            message.level_raised.early_level = early.level
            for topic_id, epochs in early.epochs:
                message.level_raised.early_queues.add(topic_id=topic_id, leader_epochs=epochs)
    else:
        _RECORDS.write(message, record)
    return message.SerializeToString(deterministic=True)


def decode_metadata_record(data: bytes) -> MetadataRecord:
    """Return the record.

    Raises LogdError (UNSUPPORTED_VERSION) for a version or a kind that this software does not
    know, InconsistentLogError for bytes that are no record.
    """
    message = pb.MetadataRecord()
    try:
        message.ParseFromString(data)
    except DecodeError as error:
        raise InconsistentLogError(f"{len(data)} bytes are not a record: {error}") from None
    if not 1 <= message.version <= METADATA_VERSION:
        raise _unsupported(f"has version {message.version}")
    if message.HasField("level_raised"):
        raised = message.level_raised
        epochs = tuple(
            (TopicId(_id("topic_id", each.topic_id)), tuple(each.leader_epochs))
            for each in raised.early_queues
        )
        early = EarlyJobs(raised.early_level, epochs) if epochs else None
        return LevelRaised(message.version, early)
    try:
        record = _RECORDS.read(message)
    except InvalidRequestError as error:
        raise InconsistentLogError(error.message) from None
    if record is None:
        raise _unsupported("is of a kind that did not exist yet")
    return record


def _unsupported(what: str) -> LogdError:
    return LogdError(
        f"a record of the metadata log {what}; this software reads versions up to "
        f"{METADATA_VERSION}",
        hint="it was written by a newer version: run that version or a later one",
        code=ErrorCode.UNSUPPORTED_VERSION,
        retriable=False,
    )
