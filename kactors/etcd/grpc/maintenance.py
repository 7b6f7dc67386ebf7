"""The gRPC service Maintenance: status, alarms, hashes, snapshots and leadership transfer."""

from collections.abc import Iterable
from hashlib import sha256
from typing import Final

from kactors.errors import KactorsError
from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.kv import unary
from kactors.etcd.grpc.messages import MESSAGES, Message, grpc_error, header_of
from kactors.etcd.messages.maintenance import (
    Alarm,
    AlarmAction,
    AlarmResponse,
    AlarmType,
    Defragment,
    DefragmentResponse,
    Hash,
    HashKV,
    HashKVResponse,
    HashResponse,
    MoveLeader,
    MoveLeaderResponse,
    Snapshot,
    Status,
    StatusResponse,
)
from kactors.transport.grpc import Call, GrpcError, Method, StatusCode, Streaming

ETCD_VERSION: Final = "3.5.24"
"""The version of etcd's interface that is served here. Clients conclude from it what works.

A kube-apiserver uses progress notifications from 3.5.13 on, kubeadm accepts an external etcd from
3.5.24 on, and clients of 3.6 accept 3.5, the previous minor release. 3.6 would promise downgrades.
"""

_HASH_MASK: Final = 2**32 - 1


def _encode_status(answer: StatusResponse) -> Message:
    return MESSAGES["StatusResponse"](
        header=header_of(answer.header),
        version=ETCD_VERSION,
        dbSize=answer.db_size,
        dbSizeInUse=answer.db_size_in_use,
        dbSizeQuota=answer.db_size_quota,
        leader=answer.leader,
        raftIndex=answer.raft_committed_index,
        raftTerm=answer.raft_term,
        raftAppliedIndex=answer.raft_applied_index,
        errors=answer.errors,
        isLearner=answer.is_learner,
    )


def _alarm_from(message: Message) -> Alarm:
    try:
        action, alarm = AlarmAction(message.action), AlarmType(message.alarm)
    except ValueError as problem:
        raise GrpcError(StatusCode.INVALID_ARGUMENT, f"etcdserver: {problem}") from problem
    return Alarm(action, message.memberID, alarm)


def _encode_alarm(answer: AlarmResponse) -> Message:
    member = MESSAGES["AlarmMember"]
    return MESSAGES["AlarmResponse"](
        header=header_of(answer.header),
        alarms=[member(memberID=alarm.member_id, alarm=alarm.alarm) for alarm in answer.alarms],
    )


def _encode_hash(answer: HashResponse) -> Message:
    return MESSAGES["HashResponse"](header=header_of(answer.header), hash=answer.hash & _HASH_MASK)


def _encode_hash_kv(answer: HashKVResponse) -> Message:
    return MESSAGES["HashKVResponse"](
        header=header_of(answer.header),
        hash=answer.hash & _HASH_MASK,
        compact_revision=answer.compact_revision,
        hash_revision=answer.hash_revision,
    )


def _encode_defragment(answer: DefragmentResponse) -> Message:
    return MESSAGES["DefragmentResponse"](header=header_of(answer.header))


def _encode_move_leader(answer: MoveLeaderResponse) -> Message:
    return MESSAGES["MoveLeaderResponse"](header=header_of(answer.header))


def methods(backend: Backend) -> Iterable[tuple[str, Method]]:
    """Return the methods of the service by their paths."""

    async def snapshot(call: Call) -> None:
        """Send the member's store as an etcd database file, followed by its checksum."""
        answer = MESSAGES["SnapshotResponse"]
        digest = sha256()
        try:
            async with backend.open_stream(call, Snapshot(for_etcd=True)) as stream:
                async for part in stream:
                    digest.update(part.blob)
                    header = header_of(part.header)
                    piece = answer(
                        header=header, remaining_bytes=part.remaining_bytes, blob=part.blob
                    )
                    await call.send(piece.SerializeToString())
        except KactorsError as error:
            raise grpc_error(error) from error
        await call.send(answer(header=header, blob=digest.digest()).SerializeToString())

    service = "/etcdserverpb.Maintenance"
    yield f"{service}/Snapshot", Streaming(snapshot)
    yield f"{service}/Status", unary(backend, "Status", lambda _: Status(), _encode_status)
    yield f"{service}/Alarm", unary(backend, "Alarm", _alarm_from, _encode_alarm)
    yield f"{service}/Hash", unary(backend, "Hash", lambda _: Hash(), _encode_hash)
    yield (
        f"{service}/HashKV",
        unary(backend, "HashKV", lambda request: HashKV(request.revision), _encode_hash_kv),
    )
    yield (
        f"{service}/Defragment",
        unary(backend, "Defragment", lambda _: Defragment(), _encode_defragment),
    )
    yield (
        f"{service}/MoveLeader",
        unary(
            backend,
            "MoveLeader",
            lambda request: MoveLeader(request.targetID),
            _encode_move_leader,
            forward=False,
        ),
    )
