"""Names of the calls that the client makes, and the messages that they answer with."""

from __future__ import annotations

from importlib import import_module
from typing import Final

from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

HELLO: Final = "/logd.v1.Log/Hello"
GET_METADATA: Final = "/logd.v1.Log/GetMetadata"
PRODUCE: Final = "/logd.v1.Log/Produce"
FETCH: Final = "/logd.v1.Log/Fetch"
LIST_OFFSETS: Final = "/logd.v1.Log/ListOffsets"
INIT_PRODUCER_ID: Final = "/logd.v1.Log/InitProducerId"
CREATE_TOPIC: Final = "/logd.v1.Admin/CreateTopic"
DELETE_TOPIC: Final = "/logd.v1.Admin/DeleteTopic"
ALTER_TOPIC: Final = "/logd.v1.Admin/AlterTopic"
DESCRIBE_TOPICS: Final = "/logd.v1.Admin/DescribeTopics"
TRANSFER_LEADER: Final = "/logd.v1.Admin/TransferLeader"
REASSIGN_PARTITIONS: Final = "/logd.v1.Admin/ReassignPartitions"
PREVIEW_TOPIC_CHANGE: Final = "/logd.v1.Admin/PreviewTopicChange"
PREVIEW_POLICY_CHANGE: Final = "/logd.v1.Admin/PreviewPolicyChange"
COMPACT_TOPIC: Final = "/logd.v1.Admin/CompactTopic"
VERIFY_TIER: Final = "/logd.v1.Admin/VerifyTier"
CLAIM_TIER: Final = "/logd.v1.Admin/ClaimTier"
LIST_TIER: Final = "/logd.v1.Admin/ListTier"
ATTACH_TIER: Final = "/logd.v1.Admin/AttachTier"
REPAIR_PARTITION: Final = "/logd.v1.Admin/RepairPartition"
TRIM_TOPIC: Final = "/logd.v1.Admin/TrimTopic"
ERASE_KEYS: Final = "/logd.v1.Admin/EraseKeys"
LIST_ERASURES: Final = "/logd.v1.Admin/ListErasures"
DESCRIBE_CLUSTER: Final = "/logd.v1.Admin/DescribeCluster"
DESCRIBE_CONFIG: Final = "/logd.v1.Admin/DescribeConfig"
DESCRIBE_QUORUM: Final = "/logd.v1.Admin/DescribeQuorum"
READ_RAFT_LOG: Final = "/logd.v1.Admin/ReadRaftLog"
ADD_NODE: Final = "/logd.v1.Admin/AddNode"
REMOVE_NODE: Final = "/logd.v1.Admin/RemoveNode"
REPLACE_NODE: Final = "/logd.v1.Admin/ReplaceNode"
LIST_CLIENTS: Final = "/logd.v1.Admin/ListClients"
RAISE_LEVEL: Final = "/logd.v1.Admin/RaiseLevel"
ALTER_QUOTAS: Final = "/logd.v1.Admin/AlterQuotas"
LIST_QUOTAS: Final = "/logd.v1.Admin/ListQuotas"
SET_POLICY: Final = "/logd.v1.Admin/SetPolicy"
DELETE_POLICY: Final = "/logd.v1.Admin/DeletePolicy"
LIST_POLICIES: Final = "/logd.v1.Admin/ListPolicies"
LIST_EXCHANGES: Final = "/logd.v1.Admin/ListExchanges"
CLEAR_MEMORY_QUEUE: Final = "/logd.v1.Admin/ClearMemoryQueue"
DELETE_EXCHANGE: Final = "/logd.v1.Admin/DeleteExchange"
LIST_MEMORY_QUEUES: Final = "/logd.v1.Admin/ListMemoryQueues"
DESCRIBE_EXCHANGE: Final = "/logd.v1.Admin/DescribeExchange"
DECLARE: Final = "/logd.v1.Admin/Declare"
ROUTE_MESSAGE: Final = "/logd.v1.Admin/RouteMessage"
ASK_REGISTRY: Final = "/logd.v1.Admin/AskRegistry"
PUBLISH_MESSAGE: Final = "/logd.v1.Admin/PublishMessage"
FIND_COORDINATOR: Final = "/logd.v1.Group/FindCoordinator"
GROUP_HEARTBEAT: Final = "/logd.v1.Group/Heartbeat"
COMMIT_OFFSETS: Final = "/logd.v1.Group/CommitOffsets"
FETCH_OFFSETS: Final = "/logd.v1.Group/FetchOffsets"
LIST_GROUPS: Final = "/logd.v1.Group/ListGroups"
DESCRIBE_GROUP: Final = "/logd.v1.Group/DescribeGroup"
GROUP_LAG: Final = "/logd.v1.Group/GroupLag"
DELETE_OFFSETS: Final = "/logd.v1.Group/DeleteOffsets"
DELETE_GROUP: Final = "/logd.v1.Group/DeleteGroup"
DESCRIBE_GROUP_CONFIG: Final = "/logd.v1.Group/DescribeGroupConfig"
ALTER_GROUP_CONFIG: Final = "/logd.v1.Group/AlterGroupConfig"
WHO_AM_I: Final = "/logd.v1.Access/WhoAmI"
LIST_USERS: Final = "/logd.v1.Access/ListUsers"
SET_USER: Final = "/logd.v1.Access/SetUser"
REMOVE_USER: Final = "/logd.v1.Access/RemoveUser"
DEFINE_USER: Final = "/logd.v1.Access/DefineUser"
LIST_VHOSTS: Final = "/logd.v1.Access/ListVhosts"
SET_VHOST: Final = "/logd.v1.Access/SetVhost"
LIST_ACLS: Final = "/logd.v1.Access/ListAcls"
CHANGE_ACLS: Final = "/logd.v1.Access/ChangeAcls"
CHECK_ACCESS: Final = "/logd.v1.Access/CheckAccess"
SET_MODE: Final = "/logd.v1.Access/SetMode"
DESCRIBE_SECURITY: Final = "/logd.v1.Access/DescribeSecurity"
LIST_DENIALS: Final = "/logd.v1.Access/ListDenials"
QUEUE_WORK: Final = "/logd.v1.Queue/Work"
QUEUE_WORK_MANY: Final = "/logd.v1.Queue/WorkMany"
QUEUE_RENEW: Final = "/logd.v1.Queue/Renew"
QUEUE_DESCRIBE: Final = "/logd.v1.Queue/Describe"
QUEUE_JOBS: Final = "/logd.v1.Queue/Jobs"
QUEUE_CHANGE: Final = "/logd.v1.Queue/Change"
QUEUE_AWAIT: Final = "/logd.v1.Queue/Await"
QUEUE_EVENTS: Final = "/logd.v1.Queue/Events"
FIND_TRANSACTION_COORDINATOR: Final = "/logd.v1.Transaction/FindTransactionCoordinator"
INIT_TRANSACTIONS: Final = "/logd.v1.Transaction/InitTransactions"
END_TRANSACTION: Final = "/logd.v1.Transaction/EndTransaction"
LIST_TRANSACTIONS: Final = "/logd.v1.Transaction/ListTransactions"
DESCRIBE_TRANSACTION: Final = "/logd.v1.Transaction/DescribeTransaction"
FORGET_TRANSACTIONAL_IDS: Final = "/logd.v1.Transaction/ForgetTransactionalIds"
ABORT_TRANSACTION: Final = "/logd.v1.Transaction/AbortTransaction"
READ_METADATA: Final = "/logd.v1.Backup/ReadMetadata"
SET_ORIGINALS: Final = "/logd.v1.Backup/SetOriginals"
READ_LOG: Final = "/logd.v1.Backup/ReadLog"
RESTORE_METADATA: Final = "/logd.v1.Backup/RestoreMetadata"
RESTORE_TOPIC: Final = "/logd.v1.Backup/RestoreTopic"
RESTORE_OFFSETS: Final = "/logd.v1.Backup/RestoreOffsets"
RESTORE_LOG: Final = "/logd.v1.Backup/RestoreLog"
CREATE_MIRROR: Final = "/logd.v1.Backup/CreateMirror"
ALTER_MIRROR: Final = "/logd.v1.Backup/AlterMirror"
LEASE_MIRRORS: Final = "/logd.v1.Backup/LeaseMirrors"


def _responses_of(service: str) -> dict[str, type[Message]]:
    """Those of all methods of a service, such as `Log`."""
    messages = import_module(f"logd_proto.v1.{service.lower()}_pb2")
    return {
        f"/logd.v1.{service}/{method.name}": GetMessageClass(method.output_type)
        for method in messages.DESCRIPTOR.services_by_name[service].methods
    }


class _Responses(dict[str, type[Message]]):
    """Adds a service at its first response, when the request has imported its messages."""

    def __missing__(self, method: str) -> type[Message]:
        found = _responses_of(method.split("/")[1].rpartition(".")[2])
        self.update(found)
        return found[method]


RESPONSES: Final = _Responses(_responses_of("Log"))
