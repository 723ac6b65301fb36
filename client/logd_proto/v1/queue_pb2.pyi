from logd_proto.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class WorkRequest(_message.Message):
    __slots__ = ("attach", "sequence", "received", "window", "pull", "settled", "results", "retried", "failed", "progress", "ping", "leave", "removals", "notes", "started_ms")
    ATTACH_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_FIELD_NUMBER: _ClassVar[int]
    WINDOW_FIELD_NUMBER: _ClassVar[int]
    PULL_FIELD_NUMBER: _ClassVar[int]
    SETTLED_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    RETRIED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    PING_FIELD_NUMBER: _ClassVar[int]
    LEAVE_FIELD_NUMBER: _ClassVar[int]
    REMOVALS_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    STARTED_MS_FIELD_NUMBER: _ClassVar[int]
    attach: WorkAttach
    sequence: int
    received: int
    window: int
    pull: int
    settled: _containers.RepeatedScalarFieldContainer[int]
    results: _containers.RepeatedScalarFieldContainer[bytes]
    retried: _containers.RepeatedCompositeFieldContainer[JobRetry]
    failed: _containers.RepeatedCompositeFieldContainer[JobFailure]
    progress: _containers.RepeatedCompositeFieldContainer[JobProgress]
    ping: bool
    leave: bool
    removals: _containers.RepeatedCompositeFieldContainer[JobRemoval]
    notes: _containers.RepeatedCompositeFieldContainer[JobNote]
    started_ms: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, attach: _Optional[_Union[WorkAttach, _Mapping]] = ..., sequence: _Optional[int] = ..., received: _Optional[int] = ..., window: _Optional[int] = ..., pull: _Optional[int] = ..., settled: _Optional[_Iterable[int]] = ..., results: _Optional[_Iterable[bytes]] = ..., retried: _Optional[_Iterable[_Union[JobRetry, _Mapping]]] = ..., failed: _Optional[_Iterable[_Union[JobFailure, _Mapping]]] = ..., progress: _Optional[_Iterable[_Union[JobProgress, _Mapping]]] = ..., ping: bool = ..., leave: bool = ..., removals: _Optional[_Iterable[_Union[JobRemoval, _Mapping]]] = ..., notes: _Optional[_Iterable[_Union[JobNote, _Mapping]]] = ..., started_ms: _Optional[_Iterable[int]] = ...) -> None: ...

class WorkAttach(_message.Message):
    __slots__ = ("topic_id", "partition", "session", "attempt", "timeout_ms", "held", "batch_bytes_max", "worker", "patient", "knows_kin", "schedules")
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    BATCH_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    PATIENT_FIELD_NUMBER: _ClassVar[int]
    KNOWS_KIN_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    topic_id: bytes
    partition: int
    session: int
    attempt: int
    timeout_ms: int
    held: _containers.RepeatedScalarFieldContainer[int]
    batch_bytes_max: int
    worker: str
    patient: bool
    knows_kin: bool
    schedules: bytes
    def __init__(self, topic_id: _Optional[bytes] = ..., partition: _Optional[int] = ..., session: _Optional[int] = ..., attempt: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., held: _Optional[_Iterable[int]] = ..., batch_bytes_max: _Optional[int] = ..., worker: _Optional[str] = ..., patient: bool = ..., knows_kin: bool = ..., schedules: _Optional[bytes] = ...) -> None: ...

class JobRetry(_message.Message):
    __slots__ = ("offset", "delay_ms", "counts", "error", "unstarted", "awaits", "child")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    COUNTS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    UNSTARTED_FIELD_NUMBER: _ClassVar[int]
    AWAITS_FIELD_NUMBER: _ClassVar[int]
    CHILD_FIELD_NUMBER: _ClassVar[int]
    offset: int
    delay_ms: int
    counts: bool
    error: str
    unstarted: bool
    awaits: bool
    child: bytes
    def __init__(self, offset: _Optional[int] = ..., delay_ms: _Optional[int] = ..., counts: bool = ..., error: _Optional[str] = ..., unstarted: bool = ..., awaits: bool = ..., child: _Optional[bytes] = ...) -> None: ...

class JobKin(_message.Message):
    __slots__ = ("offset", "failed_child", "parent_note")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    FAILED_CHILD_FIELD_NUMBER: _ClassVar[int]
    PARENT_NOTE_FIELD_NUMBER: _ClassVar[int]
    offset: int
    failed_child: bytes
    parent_note: bytes
    def __init__(self, offset: _Optional[int] = ..., failed_child: _Optional[bytes] = ..., parent_note: _Optional[bytes] = ...) -> None: ...

class JobRefusal(_message.Message):
    __slots__ = ("offset", "reason")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    offset: int
    reason: str
    def __init__(self, offset: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class JobFailure(_message.Message):
    __slots__ = ("offset", "reason", "error", "traceback")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    TRACEBACK_FIELD_NUMBER: _ClassVar[int]
    offset: int
    reason: str
    error: str
    traceback: str
    def __init__(self, offset: _Optional[int] = ..., reason: _Optional[str] = ..., error: _Optional[str] = ..., traceback: _Optional[str] = ...) -> None: ...

class JobNote(_message.Message):
    __slots__ = ("offset", "text", "placement")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    PLACEMENT_FIELD_NUMBER: _ClassVar[int]
    offset: int
    text: bytes
    placement: str
    def __init__(self, offset: _Optional[int] = ..., text: _Optional[bytes] = ..., placement: _Optional[str] = ...) -> None: ...

class JobRemoval(_message.Message):
    __slots__ = ("offset", "rule")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    RULE_FIELD_NUMBER: _ClassVar[int]
    offset: int
    rule: bytes
    def __init__(self, offset: _Optional[int] = ..., rule: _Optional[bytes] = ...) -> None: ...

class JobProgress(_message.Message):
    __slots__ = ("offset", "value", "is_log")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    IS_LOG_FIELD_NUMBER: _ClassVar[int]
    offset: int
    value: bytes
    is_log: bool
    def __init__(self, offset: _Optional[int] = ..., value: _Optional[bytes] = ..., is_log: bool = ...) -> None: ...

class WorkResponse(_message.Message):
    __slots__ = ("heard", "confirmed", "lost", "lease", "offsets", "records", "failures", "losses", "limited", "ended", "waiting", "linger_ms", "cancelled", "kin", "refused")
    HEARD_FIELD_NUMBER: _ClassVar[int]
    CONFIRMED_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    LEASE_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    LOSSES_FIELD_NUMBER: _ClassVar[int]
    LIMITED_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    LINGER_MS_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    KIN_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    heard: int
    confirmed: int
    lost: _containers.RepeatedScalarFieldContainer[int]
    lease: int
    offsets: _containers.RepeatedScalarFieldContainer[int]
    records: bytes
    failures: _containers.RepeatedScalarFieldContainer[int]
    losses: _containers.RepeatedScalarFieldContainer[int]
    limited: bool
    ended: bool
    waiting: int
    linger_ms: int
    cancelled: _containers.RepeatedScalarFieldContainer[int]
    kin: _containers.RepeatedCompositeFieldContainer[JobKin]
    refused: _containers.RepeatedCompositeFieldContainer[JobRefusal]
    def __init__(self, heard: _Optional[int] = ..., confirmed: _Optional[int] = ..., lost: _Optional[_Iterable[int]] = ..., lease: _Optional[int] = ..., offsets: _Optional[_Iterable[int]] = ..., records: _Optional[bytes] = ..., failures: _Optional[_Iterable[int]] = ..., losses: _Optional[_Iterable[int]] = ..., limited: bool = ..., ended: bool = ..., waiting: _Optional[int] = ..., linger_ms: _Optional[int] = ..., cancelled: _Optional[_Iterable[int]] = ..., kin: _Optional[_Iterable[_Union[JobKin, _Mapping]]] = ..., refused: _Optional[_Iterable[_Union[JobRefusal, _Mapping]]] = ...) -> None: ...

class WorkManyRequest(_message.Message):
    __slots__ = ("frames", "closed")
    FRAMES_FIELD_NUMBER: _ClassVar[int]
    CLOSED_FIELD_NUMBER: _ClassVar[int]
    frames: _containers.RepeatedCompositeFieldContainer[LaneRequest]
    closed: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, frames: _Optional[_Iterable[_Union[LaneRequest, _Mapping]]] = ..., closed: _Optional[_Iterable[int]] = ...) -> None: ...

class LaneRequest(_message.Message):
    __slots__ = ("lane", "frame")
    LANE_FIELD_NUMBER: _ClassVar[int]
    FRAME_FIELD_NUMBER: _ClassVar[int]
    lane: int
    frame: WorkRequest
    def __init__(self, lane: _Optional[int] = ..., frame: _Optional[_Union[WorkRequest, _Mapping]] = ...) -> None: ...

class WorkManyResponse(_message.Message):
    __slots__ = ("responses",)
    RESPONSES_FIELD_NUMBER: _ClassVar[int]
    responses: _containers.RepeatedCompositeFieldContainer[LaneResponse]
    def __init__(self, responses: _Optional[_Iterable[_Union[LaneResponse, _Mapping]]] = ...) -> None: ...

class LaneResponse(_message.Message):
    __slots__ = ("lane", "response", "error")
    LANE_FIELD_NUMBER: _ClassVar[int]
    RESPONSE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    lane: int
    response: WorkResponse
    error: _common_pb2.Error
    def __init__(self, lane: _Optional[int] = ..., response: _Optional[_Union[WorkResponse, _Mapping]] = ..., error: _Optional[_Union[_common_pb2.Error, _Mapping]] = ...) -> None: ...

class RenewRequest(_message.Message):
    __slots__ = ("queue", "partition", "session", "attempt")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    queue: str
    partition: int
    session: int
    attempt: int
    def __init__(self, queue: _Optional[str] = ..., partition: _Optional[int] = ..., session: _Optional[int] = ..., attempt: _Optional[int] = ...) -> None: ...

class RenewResponse(_message.Message):
    __slots__ = ("renewed",)
    RENEWED_FIELD_NUMBER: _ClassVar[int]
    renewed: bool
    def __init__(self, renewed: bool = ...) -> None: ...

class DescribeQueueRequest(_message.Message):
    __slots__ = ("queue", "partition", "workers", "priorities", "minutes", "keys")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    PRIORITIES_FIELD_NUMBER: _ClassVar[int]
    MINUTES_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    queue: str
    partition: int
    workers: bool
    priorities: _containers.RepeatedScalarFieldContainer[int]
    minutes: str
    keys: int
    def __init__(self, queue: _Optional[str] = ..., partition: _Optional[int] = ..., workers: bool = ..., priorities: _Optional[_Iterable[int]] = ..., minutes: _Optional[str] = ..., keys: _Optional[int] = ...) -> None: ...

class DescribeQueueResponse(_message.Message):
    __slots__ = ("waiting", "leased", "delayed", "failed", "done", "sessions", "paused", "totals", "oldest_waiting_ms", "held", "schedules", "throttled_ms", "workers", "waiting_by_priority", "limited_ms", "minutes", "event_readers", "keys")
    WAITING_FIELD_NUMBER: _ClassVar[int]
    LEASED_FIELD_NUMBER: _ClassVar[int]
    DELAYED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    SESSIONS_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    TOTALS_FIELD_NUMBER: _ClassVar[int]
    OLDEST_WAITING_MS_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    THROTTLED_MS_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    WAITING_BY_PRIORITY_FIELD_NUMBER: _ClassVar[int]
    LIMITED_MS_FIELD_NUMBER: _ClassVar[int]
    MINUTES_FIELD_NUMBER: _ClassVar[int]
    EVENT_READERS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    waiting: int
    leased: int
    delayed: int
    failed: int
    done: int
    sessions: int
    paused: bool
    totals: QueueTotals
    oldest_waiting_ms: int
    held: int
    schedules: int
    throttled_ms: int
    workers: _containers.RepeatedCompositeFieldContainer[WorkerDescription]
    waiting_by_priority: _containers.RepeatedScalarFieldContainer[int]
    limited_ms: int
    minutes: QueueMinutes
    event_readers: _containers.RepeatedScalarFieldContainer[str]
    keys: QueueKeys
    def __init__(self, waiting: _Optional[int] = ..., leased: _Optional[int] = ..., delayed: _Optional[int] = ..., failed: _Optional[int] = ..., done: _Optional[int] = ..., sessions: _Optional[int] = ..., paused: bool = ..., totals: _Optional[_Union[QueueTotals, _Mapping]] = ..., oldest_waiting_ms: _Optional[int] = ..., held: _Optional[int] = ..., schedules: _Optional[int] = ..., throttled_ms: _Optional[int] = ..., workers: _Optional[_Iterable[_Union[WorkerDescription, _Mapping]]] = ..., waiting_by_priority: _Optional[_Iterable[int]] = ..., limited_ms: _Optional[int] = ..., minutes: _Optional[_Union[QueueMinutes, _Mapping]] = ..., event_readers: _Optional[_Iterable[str]] = ..., keys: _Optional[_Union[QueueKeys, _Mapping]] = ...) -> None: ...

class QueueKeys(_message.Message):
    __slots__ = ("counted", "busiest")
    COUNTED_FIELD_NUMBER: _ClassVar[int]
    BUSIEST_FIELD_NUMBER: _ClassVar[int]
    counted: bool
    busiest: _containers.RepeatedCompositeFieldContainer[KeyCount]
    def __init__(self, counted: bool = ..., busiest: _Optional[_Iterable[_Union[KeyCount, _Mapping]]] = ...) -> None: ...

class KeyCount(_message.Message):
    __slots__ = ("key", "waiting")
    KEY_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    waiting: int
    def __init__(self, key: _Optional[bytes] = ..., waiting: _Optional[int] = ...) -> None: ...

class QueueMinutes(_message.Message):
    __slots__ = ("total", "opened_ms", "total_before", "counts")
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    OPENED_MS_FIELD_NUMBER: _ClassVar[int]
    TOTAL_BEFORE_FIELD_NUMBER: _ClassVar[int]
    COUNTS_FIELD_NUMBER: _ClassVar[int]
    total: int
    opened_ms: int
    total_before: int
    counts: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, total: _Optional[int] = ..., opened_ms: _Optional[int] = ..., total_before: _Optional[int] = ..., counts: _Optional[_Iterable[int]] = ...) -> None: ...

class WorkerDescription(_message.Message):
    __slots__ = ("session", "worker", "attached", "window", "leased", "offsets", "schedules")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    WORKER_FIELD_NUMBER: _ClassVar[int]
    ATTACHED_FIELD_NUMBER: _ClassVar[int]
    WINDOW_FIELD_NUMBER: _ClassVar[int]
    LEASED_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    session: int
    worker: str
    attached: bool
    window: int
    leased: int
    offsets: _containers.RepeatedScalarFieldContainer[int]
    schedules: bytes
    def __init__(self, session: _Optional[int] = ..., worker: _Optional[str] = ..., attached: bool = ..., window: _Optional[int] = ..., leased: _Optional[int] = ..., offsets: _Optional[_Iterable[int]] = ..., schedules: _Optional[bytes] = ...) -> None: ...

class QueueTotals(_message.Message):
    __slots__ = ("added", "leased", "settled", "retried", "failed", "lost", "deduplicated", "moved")
    ADDED_FIELD_NUMBER: _ClassVar[int]
    LEASED_FIELD_NUMBER: _ClassVar[int]
    SETTLED_FIELD_NUMBER: _ClassVar[int]
    RETRIED_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    LOST_FIELD_NUMBER: _ClassVar[int]
    DEDUPLICATED_FIELD_NUMBER: _ClassVar[int]
    MOVED_FIELD_NUMBER: _ClassVar[int]
    added: int
    leased: int
    settled: int
    retried: int
    failed: int
    lost: int
    deduplicated: int
    moved: int
    def __init__(self, added: _Optional[int] = ..., leased: _Optional[int] = ..., settled: _Optional[int] = ..., retried: _Optional[int] = ..., failed: _Optional[int] = ..., lost: _Optional[int] = ..., deduplicated: _Optional[int] = ..., moved: _Optional[int] = ...) -> None: ...

class JobsRequest(_message.Message):
    __slots__ = ("queue", "partition", "state", "cursor", "limit", "id", "offset", "history", "skip", "until_end", "lines")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    SKIP_FIELD_NUMBER: _ClassVar[int]
    UNTIL_END_FIELD_NUMBER: _ClassVar[int]
    LINES_FIELD_NUMBER: _ClassVar[int]
    queue: str
    partition: int
    state: str
    cursor: _containers.RepeatedScalarFieldContainer[int]
    limit: int
    id: bytes
    offset: int
    history: bool
    skip: int
    until_end: bool
    lines: bool
    def __init__(self, queue: _Optional[str] = ..., partition: _Optional[int] = ..., state: _Optional[str] = ..., cursor: _Optional[_Iterable[int]] = ..., limit: _Optional[int] = ..., id: _Optional[bytes] = ..., offset: _Optional[int] = ..., history: bool = ..., skip: _Optional[int] = ..., until_end: bool = ..., lines: bool = ...) -> None: ...

class JobsResponse(_message.Message):
    __slots__ = ("jobs", "cursor", "children")
    JOBS_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    CHILDREN_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[JobDescription]
    cursor: _containers.RepeatedScalarFieldContainer[int]
    children: _containers.RepeatedCompositeFieldContainer[JobChild]
    def __init__(self, jobs: _Optional[_Iterable[_Union[JobDescription, _Mapping]]] = ..., cursor: _Optional[_Iterable[int]] = ..., children: _Optional[_Iterable[_Union[JobChild, _Mapping]]] = ...) -> None: ...

class JobChild(_message.Message):
    __slots__ = ("queue", "partition", "id", "state", "result", "reason", "error", "on_failure", "name", "label")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ON_FAILURE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    LABEL_FIELD_NUMBER: _ClassVar[int]
    queue: str
    partition: int
    id: bytes
    state: str
    result: bytes
    reason: str
    error: str
    on_failure: str
    name: bytes
    label: bytes
    def __init__(self, queue: _Optional[str] = ..., partition: _Optional[int] = ..., id: _Optional[bytes] = ..., state: _Optional[str] = ..., result: _Optional[bytes] = ..., reason: _Optional[str] = ..., error: _Optional[str] = ..., on_failure: _Optional[str] = ..., name: _Optional[bytes] = ..., label: _Optional[bytes] = ...) -> None: ...

class JobDescription(_message.Message):
    __slots__ = ("offset", "state", "record", "failures", "losses", "first_failure_ms", "due_ms", "ended_ms", "progress", "result", "reason", "error", "traceback", "history", "priority", "ticks", "cancelled", "skipped", "started_ms", "parent_note")
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    LOSSES_FIELD_NUMBER: _ClassVar[int]
    FIRST_FAILURE_MS_FIELD_NUMBER: _ClassVar[int]
    DUE_MS_FIELD_NUMBER: _ClassVar[int]
    ENDED_MS_FIELD_NUMBER: _ClassVar[int]
    PROGRESS_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    TRACEBACK_FIELD_NUMBER: _ClassVar[int]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    TICKS_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    STARTED_MS_FIELD_NUMBER: _ClassVar[int]
    PARENT_NOTE_FIELD_NUMBER: _ClassVar[int]
    offset: int
    state: str
    record: _common_pb2.Record
    failures: int
    losses: int
    first_failure_ms: int
    due_ms: int
    ended_ms: int
    progress: bytes
    result: bytes
    reason: str
    error: str
    traceback: str
    history: _containers.RepeatedCompositeFieldContainer[JobEvent]
    priority: int
    ticks: int
    cancelled: bool
    skipped: int
    started_ms: int
    parent_note: bytes
    def __init__(self, offset: _Optional[int] = ..., state: _Optional[str] = ..., record: _Optional[_Union[_common_pb2.Record, _Mapping]] = ..., failures: _Optional[int] = ..., losses: _Optional[int] = ..., first_failure_ms: _Optional[int] = ..., due_ms: _Optional[int] = ..., ended_ms: _Optional[int] = ..., progress: _Optional[bytes] = ..., result: _Optional[bytes] = ..., reason: _Optional[str] = ..., error: _Optional[str] = ..., traceback: _Optional[str] = ..., history: _Optional[_Iterable[_Union[JobEvent, _Mapping]]] = ..., priority: _Optional[int] = ..., ticks: _Optional[int] = ..., cancelled: bool = ..., skipped: _Optional[int] = ..., started_ms: _Optional[int] = ..., parent_note: _Optional[bytes] = ...) -> None: ...

class JobEvent(_message.Message):
    __slots__ = ("at_ms", "kind", "detail")
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    DETAIL_FIELD_NUMBER: _ClassVar[int]
    at_ms: int
    kind: str
    detail: str
    def __init__(self, at_ms: _Optional[int] = ..., kind: _Optional[str] = ..., detail: _Optional[str] = ...) -> None: ...

class ChangeQueueRequest(_message.Message):
    __slots__ = ("queue", "partition", "action", "offsets", "states", "delay_ms", "priority", "name", "report", "notes", "event", "minutes", "key", "cursor")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    STATES_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REPORT_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    EVENT_FIELD_NUMBER: _ClassVar[int]
    MINUTES_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    queue: str
    partition: int
    action: str
    offsets: _containers.RepeatedScalarFieldContainer[int]
    states: _containers.RepeatedScalarFieldContainer[str]
    delay_ms: int
    priority: int
    name: bytes
    report: JobProgress
    notes: _containers.RepeatedCompositeFieldContainer[JobNote]
    event: bytes
    minutes: int
    key: bytes
    cursor: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, queue: _Optional[str] = ..., partition: _Optional[int] = ..., action: _Optional[str] = ..., offsets: _Optional[_Iterable[int]] = ..., states: _Optional[_Iterable[str]] = ..., delay_ms: _Optional[int] = ..., priority: _Optional[int] = ..., name: _Optional[bytes] = ..., report: _Optional[_Union[JobProgress, _Mapping]] = ..., notes: _Optional[_Iterable[_Union[JobNote, _Mapping]]] = ..., event: _Optional[bytes] = ..., minutes: _Optional[int] = ..., key: _Optional[bytes] = ..., cursor: _Optional[_Iterable[int]] = ...) -> None: ...

class ChangeQueueResponse(_message.Message):
    __slots__ = ("count", "cursor")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    count: int
    cursor: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, count: _Optional[int] = ..., cursor: _Optional[_Iterable[int]] = ...) -> None: ...

class AwaitRequest(_message.Message):
    __slots__ = ("queue", "partition", "offsets", "max_wait_ms", "topic_id", "moved")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    OFFSETS_FIELD_NUMBER: _ClassVar[int]
    MAX_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_ID_FIELD_NUMBER: _ClassVar[int]
    MOVED_FIELD_NUMBER: _ClassVar[int]
    queue: str
    partition: int
    offsets: _containers.RepeatedScalarFieldContainer[int]
    max_wait_ms: int
    topic_id: bytes
    moved: bool
    def __init__(self, queue: _Optional[str] = ..., partition: _Optional[int] = ..., offsets: _Optional[_Iterable[int]] = ..., max_wait_ms: _Optional[int] = ..., topic_id: _Optional[bytes] = ..., moved: bool = ...) -> None: ...

class AwaitResponse(_message.Message):
    __slots__ = ("jobs", "dropped")
    JOBS_FIELD_NUMBER: _ClassVar[int]
    DROPPED_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[JobDescription]
    dropped: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, jobs: _Optional[_Iterable[_Union[JobDescription, _Mapping]]] = ..., dropped: _Optional[_Iterable[int]] = ...) -> None: ...

class EventsRequest(_message.Message):
    __slots__ = ("queue", "partition", "cursor", "since_ms", "limit", "max_wait_ms", "reader")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    SINCE_MS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MAX_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    READER_FIELD_NUMBER: _ClassVar[int]
    queue: str
    partition: int
    cursor: _containers.RepeatedScalarFieldContainer[int]
    since_ms: int
    limit: int
    max_wait_ms: int
    reader: str
    def __init__(self, queue: _Optional[str] = ..., partition: _Optional[int] = ..., cursor: _Optional[_Iterable[int]] = ..., since_ms: _Optional[int] = ..., limit: _Optional[int] = ..., max_wait_ms: _Optional[int] = ..., reader: _Optional[str] = ...) -> None: ...

class EventsResponse(_message.Message):
    __slots__ = ("events", "cursor", "at_end", "now_ms")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    AT_END_FIELD_NUMBER: _ClassVar[int]
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[QueueEvent]
    cursor: _containers.RepeatedScalarFieldContainer[int]
    at_end: bool
    now_ms: int
    def __init__(self, events: _Optional[_Iterable[_Union[QueueEvent, _Mapping]]] = ..., cursor: _Optional[_Iterable[int]] = ..., at_end: bool = ..., now_ms: _Optional[int] = ...) -> None: ...

class QueueEvent(_message.Message):
    __slots__ = ("at_ms", "kind", "offset", "id", "name", "data", "reason", "delay_ms", "cursor", "deduplication_id", "holder", "holder_id", "held")
    AT_MS_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    DEDUPLICATION_ID_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    HOLDER_ID_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    at_ms: int
    kind: str
    offset: int
    id: bytes
    name: bytes
    data: bytes
    reason: str
    delay_ms: int
    cursor: _containers.RepeatedScalarFieldContainer[int]
    deduplication_id: bytes
    holder: int
    holder_id: bytes
    held: bool
    def __init__(self, at_ms: _Optional[int] = ..., kind: _Optional[str] = ..., offset: _Optional[int] = ..., id: _Optional[bytes] = ..., name: _Optional[bytes] = ..., data: _Optional[bytes] = ..., reason: _Optional[str] = ..., delay_ms: _Optional[int] = ..., cursor: _Optional[_Iterable[int]] = ..., deduplication_id: _Optional[bytes] = ..., holder: _Optional[int] = ..., holder_id: _Optional[bytes] = ..., held: bool = ...) -> None: ...
