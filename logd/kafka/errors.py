"""Kafka's error codes, and which of them stands for each of ours."""

from __future__ import annotations

from enum import IntEnum
from typing import Final

from logd_wire.errors import ErrorCode, LogdError

from logd.groups.share import refusals
from logd.model.mirror_source import MirroredError
from logd.model.protection import ProtectedError
from logd.node.caller import ForbiddenError

_MESSAGE_CHARACTERS_MAX: Final = 1_000


class Code(IntEnum):
    """The codes that this node sends."""

    UNKNOWN_SERVER_ERROR = -1
    NONE = 0
    OFFSET_OUT_OF_RANGE = 1
    CORRUPT_MESSAGE = 2
    UNKNOWN_TOPIC_OR_PARTITION = 3
    LEADER_NOT_AVAILABLE = 5
    NOT_LEADER_OR_FOLLOWER = 6
    REQUEST_TIMED_OUT = 7
    MESSAGE_TOO_LARGE = 10
    OFFSET_METADATA_TOO_LARGE = 12
    COORDINATOR_LOAD_IN_PROGRESS = 14
    COORDINATOR_NOT_AVAILABLE = 15
    NOT_COORDINATOR = 16
    INVALID_TOPIC_EXCEPTION = 17
    NOT_ENOUGH_REPLICAS = 19
    NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20
    INVALID_REQUIRED_ACKS = 21
    ILLEGAL_GENERATION = 22
    INCONSISTENT_GROUP_PROTOCOL = 23
    INVALID_GROUP_ID = 24
    UNKNOWN_MEMBER_ID = 25
    INVALID_SESSION_TIMEOUT = 26
    REBALANCE_IN_PROGRESS = 27
    TOPIC_AUTHORIZATION_FAILED = 29
    GROUP_AUTHORIZATION_FAILED = 30
    CLUSTER_AUTHORIZATION_FAILED = 31
    INVALID_TIMESTAMP = 32
    UNSUPPORTED_SASL_MECHANISM = 33
    ILLEGAL_SASL_STATE = 34
    UNSUPPORTED_VERSION = 35
    TOPIC_ALREADY_EXISTS = 36
    INVALID_PARTITIONS = 37
    INVALID_REPLICATION_FACTOR = 38
    INVALID_REPLICA_ASSIGNMENT = 39
    INVALID_CONFIG = 40
    NOT_CONTROLLER = 41
    INVALID_REQUEST = 42
    POLICY_VIOLATION = 44
    OUT_OF_ORDER_SEQUENCE_NUMBER = 45
    INVALID_PRODUCER_EPOCH = 47
    INVALID_TXN_STATE = 48
    INVALID_PRODUCER_ID_MAPPING = 49
    INVALID_TRANSACTION_TIMEOUT = 50
    CONCURRENT_TRANSACTIONS = 51
    TRANSACTIONAL_ID_AUTHORIZATION_FAILED = 53
    SECURITY_DISABLED = 54
    OPERATION_NOT_ATTEMPTED = 55
    KAFKA_STORAGE_ERROR = 56
    SASL_AUTHENTICATION_FAILED = 58
    NON_EMPTY_GROUP = 68
    GROUP_ID_NOT_FOUND = 69
    FETCH_SESSION_ID_NOT_FOUND = 70
    INVALID_FETCH_SESSION_EPOCH = 71
    FENCED_LEADER_EPOCH = 74
    UNKNOWN_LEADER_EPOCH = 75
    UNSUPPORTED_COMPRESSION_TYPE = 76
    OFFSET_NOT_AVAILABLE = 78
    MEMBER_ID_REQUIRED = 79
    PREFERRED_LEADER_NOT_AVAILABLE = 80
    GROUP_MAX_SIZE_REACHED = 81
    FENCED_INSTANCE_ID = 82
    ELECTION_NOT_NEEDED = 84
    NO_REASSIGNMENT_IN_PROGRESS = 85
    GROUP_SUBSCRIBED_TO_TOPIC = 86
    INVALID_RECORD = 87
    UNSTABLE_OFFSET_COMMIT = 88
    PRODUCER_FENCED = 90
    RESOURCE_NOT_FOUND = 91
    DUPLICATE_RESOURCE = 92
    UNACCEPTABLE_CREDENTIAL = 93
    UNKNOWN_TOPIC_ID = 100
    TRANSACTIONAL_ID_NOT_FOUND = 105
    FETCH_SESSION_TOPIC_ID_ERROR = 106
    FENCED_MEMBER_EPOCH = 110
    UNRELEASED_INSTANCE_ID = 111
    UNSUPPORTED_ASSIGNOR = 112
    STALE_MEMBER_EPOCH = 113
    MISMATCHED_ENDPOINT_TYPE = 114
    TRANSACTION_ABORTABLE = 120
    INVALID_RECORD_STATE = 121
    SHARE_SESSION_NOT_FOUND = 122
    INVALID_SHARE_SESSION_EPOCH = 123
    INVALID_REGULAR_EXPRESSION = 128
    SHARE_SESSION_LIMIT_REACHED = 133


_CODES: Final = {
    **{ours: Code[ours.name] for ours in ErrorCode if ours.name in Code.__members__},
    ErrorCode.AUTHORIZATION_FAILED: Code.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.BATCH_TOO_LARGE: Code.MESSAGE_TOO_LARGE,
    ErrorCode.COORDINATOR_LOADING: Code.COORDINATOR_LOAD_IN_PROGRESS,
    ErrorCode.CORRUPT_BATCH: Code.CORRUPT_MESSAGE,
    # With OFFSET_OUT_OF_RANGE, auto.offset.reset would skip the rest of the log in silence.
    ErrorCode.DATA_LOSS: Code.CORRUPT_MESSAGE,
    ErrorCode.DECOMPRESSED_TOO_LARGE: Code.MESSAGE_TOO_LARGE,
    ErrorCode.GROUP_FULL: Code.GROUP_MAX_SIZE_REACHED,
    ErrorCode.GROUP_NOT_EMPTY: Code.NON_EMPTY_GROUP,
    ErrorCode.GROUP_NOT_FOUND: Code.GROUP_ID_NOT_FOUND,
    ErrorCode.INVALID_PATTERN: Code.INVALID_REGULAR_EXPRESSION,
    ErrorCode.INVALID_TOPIC_NAME: Code.INVALID_TOPIC_EXCEPTION,
    ErrorCode.INVALID_TRANSACTION_STATE: Code.INVALID_TXN_STATE,
    ErrorCode.NOT_LEADER: Code.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.OUTCOME_UNKNOWN: Code.REQUEST_TIMED_OUT,
    ErrorCode.OUT_OF_ORDER_SEQUENCE: Code.OUT_OF_ORDER_SEQUENCE_NUMBER,
    ErrorCode.OVERLOADED: Code.REQUEST_TIMED_OUT,
    ErrorCode.PRODUCER_ID_LIMIT: Code.POLICY_VIOLATION,
    ErrorCode.QUOTA_EXCEEDED: Code.POLICY_VIOLATION,
    ErrorCode.RECORD_TOO_LARGE: Code.MESSAGE_TOO_LARGE,
    ErrorCode.SHUTTING_DOWN: Code.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.STORAGE_FAILED: Code.KAFKA_STORAGE_ERROR,
    ErrorCode.STORAGE_FULL: Code.KAFKA_STORAGE_ERROR,
    ErrorCode.UNAUTHENTICATED: Code.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.UNKNOWN_MEMBER: Code.UNKNOWN_MEMBER_ID,
    ErrorCode.UNKNOWN_PARTITION: Code.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.UNKNOWN_TOPIC: Code.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.UNKNOWN_TRANSACTIONAL_ID: Code.INVALID_PRODUCER_ID_MAPPING,
    ErrorCode.UNSUPPORTED_COMPRESSION: Code.UNSUPPORTED_COMPRESSION_TYPE,
}
_OF_SHARE_GROUPS: Final[dict[type, Code]] = {
    refusals.GroupTypeError: Code.GROUP_ID_NOT_FOUND,
    refusals.RecordStateError: Code.INVALID_RECORD_STATE,
    refusals.SessionEpochError: Code.INVALID_SHARE_SESSION_EPOCH,
    refusals.SessionLimitError: Code.SHARE_SESSION_LIMIT_REACHED,
    refusals.SessionNotFoundError: Code.SHARE_SESSION_NOT_FOUND,
}
#: Clients repeat a request after these codes, so a final refusal gets the code beside each.
_IF_FINAL: Final = {
    Code.REQUEST_TIMED_OUT: Code.POLICY_VIOLATION,
    **dict.fromkeys(
        (
            Code.CONCURRENT_TRANSACTIONS,
            Code.COORDINATOR_LOAD_IN_PROGRESS,
            Code.KAFKA_STORAGE_ERROR,
            Code.NOT_CONTROLLER,
            Code.NOT_COORDINATOR,
            Code.NOT_ENOUGH_REPLICAS,
            Code.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
            Code.NOT_LEADER_OR_FOLLOWER,
            Code.OFFSET_NOT_AVAILABLE,
            Code.UNSTABLE_OFFSET_COMMIT,
        ),
        Code.UNKNOWN_SERVER_ERROR,
    ),
}


def code_of(error: LogdError, *, asked_epoch: int = -1) -> Code:
    """The code for a request about a topic. `asked_epoch` is the leader epoch that it names."""
    if isinstance(error, ForbiddenError):
        return Code[f"{error.resource}_AUTHORIZATION_FAILED"]
    if isinstance(error, ProtectedError | MirroredError):
        return Code.POLICY_VIOLATION
    code = _OF_SHARE_GROUPS.get(type(error)) or _CODES.get(error.code, Code.UNKNOWN_SERVER_ERROR)
    if code is Code.FENCED_LEADER_EPOCH and asked_epoch > getattr(error, "leader_epoch", -1):
        # The client is ahead of this node, so new metadata would not help it.
        return Code.UNKNOWN_LEADER_EPOCH
    return code if error.retriable else _IF_FINAL.get(code, code)


def is_transient(error: LogdError) -> bool:
    """Whether a command failed because of a failover, a shutdown or overload."""
    return code_of(error) in {
        Code.NOT_CONTROLLER,
        Code.NOT_LEADER_OR_FOLLOWER,
        Code.REQUEST_TIMED_OUT,
    }


def message_of(error: LogdError) -> str:
    """The text for an `error_message` field, with the hint."""
    return str(error)[:_MESSAGE_CHARACTERS_MAX]
