"""The gRPC service Lease: grants, renews and revokes leases."""

from collections.abc import Iterable
from typing import Final

from kactors.actors.errors import RequestError
from kactors.etcd.errors import RequestTimedOut
from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.kv import unary
from kactors.etcd.grpc.messages import MESSAGES, Message, grpc_error, header_of, parse
from kactors.etcd.messages.lease import (
    LeaseGrant,
    LeaseGrantResponse,
    LeaseKeepAlive,
    LeaseKeepAliveResponse,
    LeaseLeases,
    LeaseLeasesResponse,
    LeaseRevoke,
    LeaseRevokeResponse,
    LeaseTimeToLive,
    LeaseTimeToLiveResponse,
)
from kactors.runtime import move_on_after, sleep
from kactors.transport.grpc import Call, GrpcError, Method, Streaming

_FIRST_ATTEMPT_SECONDS: Final = 0.5
_KeepAliveRequest: Final = MESSAGES["LeaseKeepAliveRequest"]


def _encode_grant(answer: LeaseGrantResponse) -> Message:
    return MESSAGES["LeaseGrantResponse"](
        header=header_of(answer.header), ID=answer.id, TTL=answer.ttl
    )


def _encode_revoke(answer: LeaseRevokeResponse) -> Message:
    return MESSAGES["LeaseRevokeResponse"](header=header_of(answer.header))


def _encode_keep_alive(answer: LeaseKeepAliveResponse) -> Message:
    return MESSAGES["LeaseKeepAliveResponse"](
        header=header_of(answer.header), ID=answer.id, TTL=answer.ttl
    )


def _encode_time_to_live(answer: LeaseTimeToLiveResponse) -> Message:
    return MESSAGES["LeaseTimeToLiveResponse"](
        header=header_of(answer.header),
        ID=answer.id,
        TTL=answer.ttl,
        grantedTTL=answer.granted_ttl,
        keys=answer.keys,
    )


def _encode_leases(answer: LeaseLeasesResponse) -> Message:
    status = MESSAGES["LeaseStatus"]
    return MESSAGES["LeaseLeasesResponse"](
        header=header_of(answer.header), leases=[status(ID=lease) for lease in answer.ids]
    )


async def _renew(backend: Backend, call: Call, lease: int) -> LeaseKeepAliveResponse:
    """Renew a lease; ask again while the leader is silent, before its successor ends the lease."""
    seconds = _FIRST_ATTEMPT_SECONDS
    with move_on_after(backend.seconds):
        while True:
            with move_on_after(seconds):
                try:
                    return await backend.request(call, LeaseKeepAlive(lease), is_write=False)
                except GrpcError as error:
                    if not isinstance(error.__cause__, RequestError):
                        raise
                await sleep(seconds)
            seconds *= 2
    raise grpc_error(RequestTimedOut())


def methods(backend: Backend) -> Iterable[tuple[str, Method]]:
    """Return the methods of the service by their paths."""

    async def keep_alive(call: Call) -> None:
        """Renew leases, one for each request on the stream."""
        while (data := await call.receive()) is not None:
            lease = parse(_KeepAliveRequest, data).ID
            answer = await _renew(backend, call, lease)
            await call.send(_encode_keep_alive(answer).SerializeToString())

    service = "/etcdserverpb.Lease"
    yield (
        f"{service}/LeaseGrant",
        unary(
            backend,
            "LeaseGrant",
            lambda request: LeaseGrant(request.TTL, request.ID),
            _encode_grant,
        ),
    )
    yield (
        f"{service}/LeaseRevoke",
        unary(backend, "LeaseRevoke", lambda request: LeaseRevoke(request.ID), _encode_revoke),
    )
    yield f"{service}/LeaseKeepAlive", Streaming(keep_alive)
    yield (
        f"{service}/LeaseTimeToLive",
        unary(
            backend,
            "LeaseTimeToLive",
            lambda request: LeaseTimeToLive(request.ID, request.keys),
            _encode_time_to_live,
        ),
    )
    yield (
        f"{service}/LeaseLeases",
        unary(backend, "LeaseLeases", lambda _: LeaseLeases(), _encode_leases),
    )
