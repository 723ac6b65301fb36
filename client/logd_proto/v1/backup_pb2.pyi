from logd_proto.v1 import exchange_pb2 as _exchange_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReadMetadataRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReadMetadataResponse(_message.Message):
    __slots__ = ("image",)
    IMAGE_FIELD_NUMBER: _ClassVar[int]
    image: bytes
    def __init__(self, image: _Optional[bytes] = ...) -> None: ...

class ReadLogRequest(_message.Message):
    __slots__ = ("topic_id", "partition", "offset", "bytes_max")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    offset: int
    bytes_max: int
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., offset: _Optional[int] = ..., bytes_max: _Optional[int] = ...) -> None: ...

class ReadLogResponse(_message.Message):
    __slots__ = ("batches", "start_offset", "end_offset", "cleaned_end", "forgotten_end", "size_bytes")
    BATCHES_FIELD_NUMBER: _ClassVar[int]
    START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    CLEANED_END_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_END_FIELD_NUMBER: _ClassVar[int]
    SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    batches: bytes
    start_offset: int
    end_offset: int
    cleaned_end: int
    forgotten_end: int
    size_bytes: int
    def __init__(self, batches: _Optional[bytes] = ..., start_offset: _Optional[int] = ..., end_offset: _Optional[int] = ..., cleaned_end: _Optional[int] = ..., forgotten_end: _Optional[int] = ..., size_bytes: _Optional[int] = ...) -> None: ...

class RestoreMetadataRequest(_message.Message):
    __slots__ = ("backup_id", "source_id", "step", "records", "request_id")
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    SOURCE_ID_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    backup_id: bytes
    source_id: bytes
    step: str
    records: _containers.RepeatedScalarFieldContainer[bytes]
    request_id: bytes
    def __init__(self, backup_id: _Optional[bytes] = ..., source_id: _Optional[bytes] = ..., step: _Optional[str] = ..., records: _Optional[_Iterable[bytes]] = ..., request_id: _Optional[bytes] = ...) -> None: ...

class RestoreMetadataResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RestoreTopicRequest(_message.Message):
    __slots__ = ("backup_id", "topic_id", "name", "partitions", "replication_factor", "config", "leader_epoch")
    class ConfigEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    REPLICATION_FACTOR_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    LEADER_EPOCH_FIELD_NUMBER: _ClassVar[int]
    backup_id: bytes
    topic_id: bytes
    name: str
    partitions: int
    replication_factor: int
    config: _containers.ScalarMap[str, str]
    leader_epoch: int
    def __init__(self, backup_id: _Optional[bytes] = ..., topic_id: _Optional[bytes] = ..., name: _Optional[str] = ..., partitions: _Optional[int] = ..., replication_factor: _Optional[int] = ..., config: _Optional[_Mapping[str, str]] = ..., leader_epoch: _Optional[int] = ...) -> None: ...

class RestoreTopicResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RestoreLogRequest(_message.Message):
    __slots__ = ("backup_id", "topic_id", "partition", "batches", "start_offset", "more", "position", "freeze")
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    BATCHES_FIELD_NUMBER: _ClassVar[int]
    START_OFFSET_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    FREEZE_FIELD_NUMBER: _ClassVar[int]
    backup_id: bytes
    topic_id: bytes
    partition: int
    batches: bytes
    start_offset: int
    more: bool
    position: int
    freeze: bool
    def __init__(self, backup_id: _Optional[bytes] = ..., topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., batches: _Optional[bytes] = ..., start_offset: _Optional[int] = ..., more: bool = ..., position: _Optional[int] = ..., freeze: bool = ...) -> None: ...

class RestoreLogResponse(_message.Message):
    __slots__ = ("end_offset",)
    END_OFFSET_FIELD_NUMBER: _ClassVar[int]
    end_offset: int
    def __init__(self, end_offset: _Optional[int] = ...) -> None: ...

class RestoreOffsetsRequest(_message.Message):
    __slots__ = ("backup_id", "topic_id", "group_id", "offsets")
    class Offset(_message.Message):
        __slots__ = ("partition", "offset", "metadata")
        PARTITION_FIELD_NUMBER: _ClassVar[int]
        OFFSET_FIELD_NUMBER: _ClassVar[int]
        METADATA_FIELD_NUMBER: _ClassVar[int]
        partition: int
        offset: int
        metadata: str
        def __init__(self, partition: _Optional[int] = ..., offset: _Optional[int] = ..., metadata: _Optional[str] = ...) -> None: ...
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    backup_id: bytes
    topic_id: bytes
    group_id: str
    offsets: _containers.RepeatedCompositeFieldContainer[RestoreOffsetsRequest.Offset]
    def __init__(self, backup_id: _Optional[bytes] = ..., topic_id: _Optional[bytes] = ..., group_id: _Optional[str] = ..., offsets: _Optional[_Iterable[_Union[RestoreOffsetsRequest.Offset, _Mapping]]] = ...) -> None: ...

class RestoreOffsetsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SetOriginalsRequest(_message.Message):
    __slots__ = ("originals",)
    ORIGINALS_FIELD_NUMBER: _ClassVar[int]
    originals: _containers.RepeatedCompositeFieldContainer[_exchange_pb2.Original]
    def __init__(self, originals: _Optional[_Iterable[_Union[_exchange_pb2.Original, _Mapping]]] = ...) -> None: ...

class SetOriginalsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
