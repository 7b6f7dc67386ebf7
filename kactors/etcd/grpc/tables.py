"""The field names, types and numbers of etcd's protobuf messages.

Enumerations are plain integers here; on the wire there is no difference.

Source: ``rpc.proto``, ``kv.proto`` and ``auth.proto`` in ``api`` of etcd, ``v3lock.proto`` and
``v3election.proto`` of its server.
"""

from collections.abc import Mapping
from typing import Final

_HEADER: Final = "ResponseHeader header=1"
_MEMBERS: Final = f"{_HEADER}, repeated Member members=2"

KV: Final[Mapping[str, str]] = {
    "ResponseHeader": (
        "uint64 cluster_id=1, uint64 member_id=2, int64 revision=3, uint64 raft_term=4"
    ),
    "KeyValue": (
        "bytes key=1, int64 create_revision=2, int64 mod_revision=3, int64 version=4, "
        "bytes value=5, int64 lease=6"
    ),
    "RangeRequest": (
        "bytes key=1, bytes range_end=2, int64 limit=3, int64 revision=4, int32 sort_order=5, "
        "int32 sort_target=6, bool serializable=7, bool keys_only=8, bool count_only=9, "
        "int64 min_mod_revision=10, int64 max_mod_revision=11, int64 min_create_revision=12, "
        "int64 max_create_revision=13"
    ),
    "RangeResponse": f"{_HEADER}, repeated KeyValue kvs=2, bool more=3, int64 count=4",
    "PutRequest": (
        "bytes key=1, bytes value=2, int64 lease=3, bool prev_kv=4, bool ignore_value=5, "
        "bool ignore_lease=6"
    ),
    "PutResponse": f"{_HEADER}, KeyValue prev_kv=2",
    "DeleteRangeRequest": "bytes key=1, bytes range_end=2, bool prev_kv=3",
    "DeleteRangeResponse": f"{_HEADER}, int64 deleted=2, repeated KeyValue prev_kvs=3",
    "RequestOp": (
        "request: RangeRequest request_range=1, request: PutRequest request_put=2, "
        "request: DeleteRangeRequest request_delete_range=3, request: TxnRequest request_txn=4"
    ),
    "ResponseOp": (
        "response: RangeResponse response_range=1, response: PutResponse response_put=2, "
        "response: DeleteRangeResponse response_delete_range=3, "
        "response: TxnResponse response_txn=4"
    ),
    "Compare": (
        "int32 result=1, int32 target=2, bytes key=3, target_union: int64 version=4, "
        "target_union: int64 create_revision=5, target_union: int64 mod_revision=6, "
        "target_union: bytes value=7, target_union: int64 lease=8, bytes range_end=64"
    ),
    "TxnRequest": (
        "repeated Compare compare=1, repeated RequestOp success=2, repeated RequestOp failure=3"
    ),
    "TxnResponse": f"{_HEADER}, bool succeeded=2, repeated ResponseOp responses=3",
    "CompactionRequest": "int64 revision=1, bool physical=2",
    "CompactionResponse": _HEADER,
}

WATCH: Final[Mapping[str, str]] = {
    "Event": "int32 type=1, KeyValue kv=2, KeyValue prev_kv=3",
    "WatchRequest": (
        "request_union: WatchCreateRequest create_request=1, "
        "request_union: WatchCancelRequest cancel_request=2, "
        "request_union: WatchProgressRequest progress_request=3"
    ),
    "WatchCreateRequest": (
        "bytes key=1, bytes range_end=2, int64 start_revision=3, bool progress_notify=4, "
        "repeated int32 filters=5, bool prev_kv=6, int64 watch_id=7, bool fragment=8"
    ),
    "WatchCancelRequest": "int64 watch_id=1",
    "WatchProgressRequest": "",
    "WatchResponse": (
        f"{_HEADER}, int64 watch_id=2, bool created=3, bool canceled=4, int64 compact_revision=5, "
        "string cancel_reason=6, bool fragment=7, repeated Event events=11"
    ),
}

LEASE: Final[Mapping[str, str]] = {
    "LeaseGrantRequest": "int64 TTL=1, int64 ID=2",
    "LeaseGrantResponse": f"{_HEADER}, int64 ID=2, int64 TTL=3, string error=4",
    "LeaseRevokeRequest": "int64 ID=1",
    "LeaseRevokeResponse": _HEADER,
    "LeaseKeepAliveRequest": "int64 ID=1",
    "LeaseKeepAliveResponse": f"{_HEADER}, int64 ID=2, int64 TTL=3",
    "LeaseTimeToLiveRequest": "int64 ID=1, bool keys=2",
    "LeaseTimeToLiveResponse": (
        f"{_HEADER}, int64 ID=2, int64 TTL=3, int64 grantedTTL=4, repeated bytes keys=5"
    ),
    "LeaseLeasesRequest": "",
    "LeaseStatus": "int64 ID=1",
    "LeaseLeasesResponse": f"{_HEADER}, repeated LeaseStatus leases=2",
}

CLUSTER: Final[Mapping[str, str]] = {
    "Member": (
        "uint64 ID=1, string name=2, repeated string peerURLs=3, repeated string clientURLs=4, "
        "bool isLearner=5"
    ),
    "MemberAddRequest": "repeated string peerURLs=1, bool isLearner=2",
    "MemberAddResponse": f"{_HEADER}, Member member=2, repeated Member members=3",
    "MemberRemoveRequest": "uint64 ID=1",
    "MemberRemoveResponse": _MEMBERS,
    "MemberUpdateRequest": "uint64 ID=1, repeated string peerURLs=2",
    "MemberUpdateResponse": _MEMBERS,
    "MemberListRequest": "bool linearizable=1",
    "MemberListResponse": _MEMBERS,
    "MemberPromoteRequest": "uint64 ID=1",
    "MemberPromoteResponse": _MEMBERS,
}

MAINTENANCE: Final[Mapping[str, str]] = {
    "AlarmRequest": "int32 action=1, uint64 memberID=2, int32 alarm=3",
    "AlarmMember": "uint64 memberID=1, int32 alarm=2",
    "AlarmResponse": f"{_HEADER}, repeated AlarmMember alarms=2",
    "StatusRequest": "",
    "StatusResponse": (
        f"{_HEADER}, string version=2, int64 dbSize=3, uint64 leader=4, uint64 raftIndex=5, "
        "uint64 raftTerm=6, uint64 raftAppliedIndex=7, repeated string errors=8, "
        "int64 dbSizeInUse=9, bool isLearner=10, string storageVersion=11, int64 dbSizeQuota=12"
    ),
    "DefragmentRequest": "",
    "DefragmentResponse": _HEADER,
    "HashRequest": "",
    "HashResponse": f"{_HEADER}, uint32 hash=2",
    "HashKVRequest": "int64 revision=1",
    "HashKVResponse": f"{_HEADER}, uint32 hash=2, int64 compact_revision=3, int64 hash_revision=4",
    "SnapshotRequest": "",
    "SnapshotResponse": f"{_HEADER}, uint64 remaining_bytes=2, bytes blob=3, string version=4",
    "MoveLeaderRequest": "uint64 targetID=1",
    "MoveLeaderResponse": _HEADER,
    "DowngradeRequest": "int32 action=1, string version=2",
    "DowngradeResponse": f"{_HEADER}, string version=2",
}

AUTH: Final[Mapping[str, str]] = {
    "UserAddOptions": "bool no_password=1",
    "Permission": "int32 permType=1, bytes key=2, bytes range_end=3",
    "AuthEnableRequest": "",
    "AuthEnableResponse": _HEADER,
    "AuthDisableRequest": "",
    "AuthDisableResponse": _HEADER,
    "AuthStatusRequest": "",
    "AuthStatusResponse": f"{_HEADER}, bool enabled=2, uint64 authRevision=3",
    "AuthenticateRequest": "string name=1, string password=2",
    "AuthenticateResponse": f"{_HEADER}, string token=2",
    "AuthUserAddRequest": (
        "string name=1, string password=2, UserAddOptions options=3, string hashedPassword=4"
    ),
    "AuthUserAddResponse": _HEADER,
    "AuthUserGetRequest": "string name=1",
    "AuthUserGetResponse": f"{_HEADER}, repeated string roles=2",
    "AuthUserListRequest": "",
    "AuthUserListResponse": f"{_HEADER}, repeated string users=2",
    "AuthUserDeleteRequest": "string name=1",
    "AuthUserDeleteResponse": _HEADER,
    "AuthUserChangePasswordRequest": "string name=1, string password=2, string hashedPassword=3",
    "AuthUserChangePasswordResponse": _HEADER,
    "AuthUserGrantRoleRequest": "string user=1, string role=2",
    "AuthUserGrantRoleResponse": _HEADER,
    "AuthUserRevokeRoleRequest": "string name=1, string role=2",
    "AuthUserRevokeRoleResponse": _HEADER,
    "AuthRoleAddRequest": "string name=1",
    "AuthRoleAddResponse": _HEADER,
    "AuthRoleGetRequest": "string role=1",
    "AuthRoleGetResponse": f"{_HEADER}, repeated Permission perm=2",
    "AuthRoleListRequest": "",
    "AuthRoleListResponse": f"{_HEADER}, repeated string roles=2",
    "AuthRoleDeleteRequest": "string role=1",
    "AuthRoleDeleteResponse": _HEADER,
    "AuthRoleGrantPermissionRequest": "string name=1, Permission perm=2",
    "AuthRoleGrantPermissionResponse": _HEADER,
    "AuthRoleRevokePermissionRequest": "string role=1, bytes key=2, bytes range_end=3",
    "AuthRoleRevokePermissionResponse": _HEADER,
}

#: The messages of the packages ``v3lockpb`` and ``v3electionpb``.
CONCURRENCY: Final[Mapping[str, str]] = {
    "LockRequest": "bytes name=1, int64 lease=2",
    "LockResponse": f"{_HEADER}, bytes key=2",
    "UnlockRequest": "bytes key=1",
    "UnlockResponse": _HEADER,
    "LeaderKey": "bytes name=1, bytes key=2, int64 rev=3, int64 lease=4",
    "CampaignRequest": "bytes name=1, int64 lease=2, bytes value=3",
    "CampaignResponse": f"{_HEADER}, LeaderKey leader=2",
    "LeaderRequest": "bytes name=1",
    "LeaderResponse": f"{_HEADER}, KeyValue kv=2",
    "ProclaimRequest": "LeaderKey leader=1, bytes value=2",
    "ProclaimResponse": _HEADER,
    "ResignRequest": "LeaderKey leader=1",
    "ResignResponse": _HEADER,
}
