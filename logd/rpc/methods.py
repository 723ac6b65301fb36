"""The table of everything a node answers."""

from __future__ import annotations

from typing import Final

from logd_proto.v1 import (
    access_pb2,
    admin_pb2,
    backup_pb2,
    group_pb2,
    log_pb2,
    queue_pb2,
    transaction_pb2,
)

from logd.rpc.access import AccessHandlers
from logd.rpc.admin import AdminHandlers
from logd.rpc.api import Methods, StreamMethod, UnaryMethod
from logd.rpc.backup import BackupHandlers
from logd.rpc.edge import Edge
from logd.rpc.erasures import ErasureHandlers
from logd.rpc.exchanges import ExchangeHandlers
from logd.rpc.fetch import FetchHandlers
from logd.rpc.group import GroupHandlers
from logd.rpc.handshake import HandshakeHandlers
from logd.rpc.offsets import OffsetHandlers
from logd.rpc.plain import PlainHandlers
from logd.rpc.policies import PolicyHandlers
from logd.rpc.previews import PreviewHandlers
from logd.rpc.produce import ProduceHandlers
from logd.rpc.queue import QueueHandlers
from logd.rpc.quorum import QuorumHandlers
from logd.rpc.quotas import QuotaHandlers
from logd.rpc.registry import RegistryHandlers
from logd.rpc.stalling import unless_stalled
from logd.rpc.tier import TierHandlers
from logd.rpc.transaction import TransactionHandlers

LOG_SERVICE: Final = log_pb2.DESCRIPTOR.services_by_name["Log"].full_name
ADMIN_SERVICE: Final = admin_pb2.DESCRIPTOR.services_by_name["Admin"].full_name
GROUP_SERVICE: Final = group_pb2.DESCRIPTOR.services_by_name["Group"].full_name
ACCESS_SERVICE: Final = access_pb2.DESCRIPTOR.services_by_name["Access"].full_name
QUEUE_SERVICE: Final = queue_pb2.DESCRIPTOR.services_by_name["Queue"].full_name
BACKUP_SERVICE: Final = backup_pb2.DESCRIPTOR.services_by_name["Backup"].full_name
TRANSACTION_SERVICE: Final = transaction_pb2.DESCRIPTOR.services_by_name["Transaction"].full_name
#: Full names of the services that `build_methods` answers.
SERVICES: Final = (
    LOG_SERVICE,
    ADMIN_SERVICE,
    GROUP_SERVICE,
    ACCESS_SERVICE,
    QUEUE_SERVICE,
    BACKUP_SERVICE,
    TRANSACTION_SERVICE,
)


def build_methods(edge: Edge) -> Methods:
    """Return the handlers of all services over one node."""
    handshake, plain, offsets = HandshakeHandlers(edge), PlainHandlers(edge), OffsetHandlers(edge)
    log = {
        "Hello": UnaryMethod(log_pb2.HelloRequest, handshake.hello),
        "GetMetadata": UnaryMethod(log_pb2.GetMetadataRequest, handshake.get_metadata),
        "Append": UnaryMethod(log_pb2.AppendRequest, plain.append),
        "Read": UnaryMethod(log_pb2.ReadRequest, plain.read, waits=True),
        "ListOffsets": UnaryMethod(log_pb2.ListOffsetsRequest, offsets.list_offsets),
        "InitProducerId": UnaryMethod(log_pb2.InitProducerIdRequest, offsets.init_producer_id),
    }
    streams = {
        "Produce": StreamMethod(
            log_pb2.ProduceRequest, log_pb2.ProduceResponse, ProduceHandlers(edge).produce
        ),
        "Fetch": StreamMethod(
            log_pb2.FetchRequest, log_pb2.FetchResponse, FetchHandlers(edge).fetch
        ),
    }
    queue = QueueHandlers(edge)
    work = StreamMethod(queue_pb2.WorkRequest, queue_pb2.WorkResponse, queue.work)
    many = StreamMethod(queue_pb2.WorkManyRequest, queue_pb2.WorkManyResponse, queue.work_many)
    methods = Methods(
        unary={
            **{f"/{LOG_SERVICE}/{name}": method for name, method in log.items()},
            **{f"/{ADMIN_SERVICE}/{name}": method for name, method in _admin(edge).items()},
            **{f"/{GROUP_SERVICE}/{name}": method for name, method in _group(edge).items()},
            **{f"/{ACCESS_SERVICE}/{name}": method for name, method in _access(edge).items()},
            **{f"/{QUEUE_SERVICE}/{name}": method for name, method in _queue(queue).items()},
            **{f"/{BACKUP_SERVICE}/{name}": method for name, method in _backup(edge).items()},
            **{f"/{TRANSACTION_SERVICE}/{name}": each for name, each in _transaction(edge).items()},
        },
        streams={
            **{f"/{LOG_SERVICE}/{name}": method for name, method in streams.items()},
            f"/{QUEUE_SERVICE}/Work": work,
            f"/{QUEUE_SERVICE}/WorkMany": many,
        },
    )
    return unless_stalled(methods, edge.services.cluster)


def _queue(queue: QueueHandlers) -> dict[str, UnaryMethod]:
    return {
        "Renew": UnaryMethod(queue_pb2.RenewRequest, queue.renew),
        "Describe": UnaryMethod(queue_pb2.DescribeQueueRequest, queue.describe),
        "Jobs": UnaryMethod(queue_pb2.JobsRequest, queue.jobs),
        "Change": UnaryMethod(queue_pb2.ChangeQueueRequest, queue.change),
        "Await": UnaryMethod(queue_pb2.AwaitRequest, queue.ended, waits=True),
        "Events": UnaryMethod(queue_pb2.EventsRequest, queue.events, waits=True),
    }


def _admin(edge: Edge) -> dict[str, UnaryMethod]:
    admin, quorum, exchanges = AdminHandlers(edge), QuorumHandlers(edge), ExchangeHandlers(edge)
    policies, quotas, tier = PolicyHandlers(edge), QuotaHandlers(edge), TierHandlers(edge)
    previews, erasures = PreviewHandlers(edge), ErasureHandlers(edge)
    return {
        "CreateTopic": UnaryMethod(admin_pb2.CreateTopicRequest, admin.create_topic),
        "DeleteTopic": UnaryMethod(admin_pb2.DeleteTopicRequest, admin.delete_topic),
        "AlterTopic": UnaryMethod(admin_pb2.AlterTopicRequest, admin.alter_topic),
        "DescribeTopics": UnaryMethod(admin_pb2.DescribeTopicsRequest, admin.describe_topics),
        "CompactTopic": UnaryMethod(admin_pb2.CompactTopicRequest, admin.compact_topic),
        "PreviewTopicChange": UnaryMethod(
            admin_pb2.PreviewTopicChangeRequest, previews.topic_change
        ),
        "PreviewPolicyChange": UnaryMethod(
            admin_pb2.PreviewPolicyChangeRequest, previews.policy_change
        ),
        "TransferLeader": UnaryMethod(admin_pb2.TransferLeaderRequest, admin.transfer_leader),
        "ReassignPartitions": UnaryMethod(
            admin_pb2.ReassignPartitionsRequest, admin.reassign_partitions
        ),
        "RepairPartition": UnaryMethod(admin_pb2.RepairPartitionRequest, admin.repair_partition),
        "VerifyTier": UnaryMethod(admin_pb2.VerifyTierRequest, tier.verify_tier, waits=True),
        "ClaimTier": UnaryMethod(admin_pb2.ClaimTierRequest, tier.claim_tier, waits=True),
        "ListTier": UnaryMethod(admin_pb2.ListTierRequest, tier.list_tier, waits=True),
        "AttachTier": UnaryMethod(admin_pb2.AttachTierRequest, tier.attach_tier, waits=True),
        "TrimTopic": UnaryMethod(admin_pb2.TrimTopicRequest, admin.trim_topic),
        "EraseKeys": UnaryMethod(admin_pb2.EraseKeysRequest, erasures.erase_keys, waits=True),
        "ListErasures": UnaryMethod(admin_pb2.ListErasuresRequest, erasures.list_erasures),
        "DescribeCluster": UnaryMethod(admin_pb2.DescribeClusterRequest, quorum.describe_cluster),
        "DescribeQuorum": UnaryMethod(admin_pb2.DescribeQuorumRequest, quorum.describe_quorum),
        "ListClients": UnaryMethod(admin_pb2.ListClientsRequest, quorum.list_clients),
        "ReadRaftLog": UnaryMethod(admin_pb2.ReadRaftLogRequest, quorum.read_raft_log),
        "AddNode": UnaryMethod(admin_pb2.AddNodeRequest, quorum.add_node),
        "RemoveNode": UnaryMethod(admin_pb2.RemoveNodeRequest, quorum.remove_node),
        "ReplaceNode": UnaryMethod(admin_pb2.ReplaceNodeRequest, quorum.replace_node),
        "RaiseLevel": UnaryMethod(admin_pb2.RaiseLevelRequest, quorum.raise_level),
        "DescribeConfig": UnaryMethod(admin_pb2.DescribeConfigRequest, admin.describe_config),
        "SetPolicy": UnaryMethod(admin_pb2.SetPolicyRequest, policies.set_policy, waits=True),
        "DeletePolicy": UnaryMethod(
            admin_pb2.DeletePolicyRequest, policies.delete_policy, waits=True
        ),
        "ListPolicies": UnaryMethod(admin_pb2.ListPoliciesRequest, policies.list_policies),
        "AlterQuotas": UnaryMethod(admin_pb2.AlterQuotasRequest, quotas.alter),
        "ListQuotas": UnaryMethod(admin_pb2.ListQuotasRequest, quotas.listing),
        "ListExchanges": UnaryMethod(admin_pb2.ListExchangesRequest, exchanges.list_exchanges),
        "ClearMemoryQueue": UnaryMethod(
            admin_pb2.ClearMemoryQueueRequest, exchanges.clear_memory_queue
        ),
        "DeleteExchange": UnaryMethod(admin_pb2.DeleteExchangeRequest, exchanges.delete_exchange),
        "ListMemoryQueues": UnaryMethod(
            admin_pb2.ListMemoryQueuesRequest, exchanges.list_memory_queues
        ),
        "DescribeExchange": UnaryMethod(
            admin_pb2.DescribeExchangeRequest, exchanges.describe_exchange
        ),
        "Declare": UnaryMethod(admin_pb2.DeclareRequest, exchanges.declare),
        "RouteMessage": UnaryMethod(admin_pb2.MessageRequest, exchanges.route_message),
        "PublishMessage": UnaryMethod(
            admin_pb2.MessageRequest, exchanges.publish_message, waits=True
        ),
        "AskRegistry": UnaryMethod(admin_pb2.AskRegistryRequest, RegistryHandlers(edge).ask),
    }


def _group(edge: Edge) -> dict[str, UnaryMethod]:
    group = GroupHandlers(edge)
    return {
        "FindCoordinator": UnaryMethod(group_pb2.FindCoordinatorRequest, group.find_coordinator),
        "Heartbeat": UnaryMethod(group_pb2.GroupHeartbeatRequest, group.heartbeat, waits=True),
        "CommitOffsets": UnaryMethod(group_pb2.CommitOffsetsRequest, group.commit_offsets),
        "FetchOffsets": UnaryMethod(group_pb2.FetchOffsetsRequest, group.fetch_offsets),
        "ListGroups": UnaryMethod(group_pb2.ListGroupsRequest, group.list_groups),
        "DescribeGroup": UnaryMethod(group_pb2.DescribeGroupRequest, group.describe_group),
        "GroupLag": UnaryMethod(group_pb2.GroupLagRequest, group.group_lag),
        "DeleteOffsets": UnaryMethod(group_pb2.DeleteOffsetsRequest, group.delete_offsets),
        "DeleteGroup": UnaryMethod(group_pb2.DeleteGroupRequest, group.delete_group),
        "DescribeGroupConfig": UnaryMethod(
            group_pb2.DescribeGroupConfigRequest, group.describe_config
        ),
        "AlterGroupConfig": UnaryMethod(group_pb2.AlterGroupConfigRequest, group.alter_config),
    }


def _transaction(edge: Edge) -> dict[str, UnaryMethod]:
    pb, handlers = transaction_pb2, TransactionHandlers(edge)
    return {
        "FindTransactionCoordinator": UnaryMethod(
            pb.FindTransactionCoordinatorRequest, handlers.find_coordinator
        ),
        "InitTransactions": UnaryMethod(pb.InitTransactionsRequest, handlers.initialize),
        "EndTransaction": UnaryMethod(pb.EndTransactionRequest, handlers.end),
        "ListTransactions": UnaryMethod(pb.ListTransactionsRequest, handlers.listing),
        "DescribeTransaction": UnaryMethod(pb.DescribeTransactionRequest, handlers.describe),
        "ForgetTransactionalIds": UnaryMethod(pb.ForgetTransactionalIdsRequest, handlers.forget),
        "AbortTransaction": UnaryMethod(pb.AbortTransactionRequest, handlers.abort),
    }


def _access(edge: Edge) -> dict[str, UnaryMethod]:
    access = AccessHandlers(edge)
    return {
        "WhoAmI": UnaryMethod(access_pb2.WhoAmIRequest, access.who_am_i),
        "ListUsers": UnaryMethod(access_pb2.ListUsersRequest, access.list_users),
        "SetUser": UnaryMethod(access_pb2.SetUserRequest, access.set_user),
        "RemoveUser": UnaryMethod(access_pb2.RemoveUserRequest, access.remove_user),
        "DefineUser": UnaryMethod(access_pb2.DefineUserRequest, access.define_user),
        "ListVhosts": UnaryMethod(access_pb2.ListVhostsRequest, access.list_vhosts),
        "SetVhost": UnaryMethod(access_pb2.SetVhostRequest, access.set_vhost),
        "ListAcls": UnaryMethod(access_pb2.ListAclsRequest, access.list_acls),
        "ChangeAcls": UnaryMethod(access_pb2.ChangeAclsRequest, access.change_acls),
        "CheckAccess": UnaryMethod(access_pb2.CheckAccessRequest, access.check_access),
        "SetMode": UnaryMethod(access_pb2.SetModeRequest, access.set_mode),
        "DescribeSecurity": UnaryMethod(
            access_pb2.DescribeSecurityRequest, access.describe_security
        ),
        "ListDenials": UnaryMethod(access_pb2.ListDenialsRequest, access.list_denials),
    }


def _backup(edge: Edge) -> dict[str, UnaryMethod]:
    backup = BackupHandlers(edge)
    return {
        "ReadMetadata": UnaryMethod(backup_pb2.ReadMetadataRequest, backup.read_metadata),
        "SetOriginals": UnaryMethod(
            backup_pb2.SetOriginalsRequest, backup.set_originals, waits=True
        ),
        "ReadLog": UnaryMethod(backup_pb2.ReadLogRequest, backup.read_log),
        "RestoreMetadata": UnaryMethod(backup_pb2.RestoreMetadataRequest, backup.restore_metadata),
        "RestoreTopic": UnaryMethod(backup_pb2.RestoreTopicRequest, backup.restore_topic),
        "RestoreOffsets": UnaryMethod(backup_pb2.RestoreOffsetsRequest, backup.restore_offsets),
        "RestoreLog": UnaryMethod(backup_pb2.RestoreLogRequest, backup.restore_log, waits=True),
        "CreateMirror": UnaryMethod(backup_pb2.CreateMirrorRequest, backup.create_mirror),
        "AlterMirror": UnaryMethod(backup_pb2.AlterMirrorRequest, backup.alter_mirror),
        "LeaseMirrors": UnaryMethod(backup_pb2.LeaseMirrorsRequest, backup.lease_mirrors),
    }
