from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class Exchange(_message.Message):
    __slots__ = ("name", "kind", "durable", "auto_delete", "internal", "alternate", "other_arguments")
    NAME_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    DURABLE_FIELD_NUMBER: _ClassVar[int]
    AUTO_DELETE_FIELD_NUMBER: _ClassVar[int]
    INTERNAL_FIELD_NUMBER: _ClassVar[int]
    ALTERNATE_FIELD_NUMBER: _ClassVar[int]
    OTHER_ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    name: str
    kind: str
    durable: bool
    auto_delete: bool
    internal: bool
    alternate: str
    other_arguments: bytes
    def __init__(self, name: _Optional[str] = ..., kind: _Optional[str] = ..., durable: bool = ..., auto_delete: bool = ..., internal: bool = ..., alternate: _Optional[str] = ..., other_arguments: _Optional[bytes] = ...) -> None: ...

class Declaration(_message.Message):
    __slots__ = ("arguments", "auto_delete", "by_amqp")
    ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    AUTO_DELETE_FIELD_NUMBER: _ClassVar[int]
    BY_AMQP_FIELD_NUMBER: _ClassVar[int]
    arguments: bytes
    auto_delete: bool
    by_amqp: bool
    def __init__(self, arguments: _Optional[bytes] = ..., auto_delete: bool = ..., by_amqp: bool = ...) -> None: ...

class Policy(_message.Message):
    __slots__ = ("vhost", "name", "pattern", "definition_json", "priority", "apply_to")
    VHOST_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    DEFINITION_JSON_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    APPLY_TO_FIELD_NUMBER: _ClassVar[int]
    vhost: str
    name: str
    pattern: str
    definition_json: str
    priority: int
    apply_to: str
    def __init__(self, vhost: _Optional[str] = ..., name: _Optional[str] = ..., pattern: _Optional[str] = ..., definition_json: _Optional[str] = ..., priority: _Optional[int] = ..., apply_to: _Optional[str] = ...) -> None: ...

class Binding(_message.Message):
    __slots__ = ("source", "destination", "key", "arguments", "to_exchange")
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    DESTINATION_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    ARGUMENTS_FIELD_NUMBER: _ClassVar[int]
    TO_EXCHANGE_FIELD_NUMBER: _ClassVar[int]
    source: str
    destination: str
    key: str
    arguments: bytes
    to_exchange: bool
    def __init__(self, source: _Optional[str] = ..., destination: _Optional[str] = ..., key: _Optional[str] = ..., arguments: _Optional[bytes] = ..., to_exchange: bool = ...) -> None: ...

class Original(_message.Message):
    __slots__ = ("key", "fields_json", "imported_as")
    KEY_FIELD_NUMBER: _ClassVar[int]
    FIELDS_JSON_FIELD_NUMBER: _ClassVar[int]
    IMPORTED_AS_FIELD_NUMBER: _ClassVar[int]
    key: str
    fields_json: str
    imported_as: str
    def __init__(self, key: _Optional[str] = ..., fields_json: _Optional[str] = ..., imported_as: _Optional[str] = ...) -> None: ...
