"""Connections that no honest client makes, from a seed."""

from collections.abc import Iterator

from kactors.etcd.grpc.messages import MESSAGES
from kactors.runtime.random import Random
from kactors.transport.grpc.call import framed
from kactors.transport.http2.frames import (
    DATA,
    END_STREAM,
    PREFACE,
    frame,
    header_frames,
    settings_frame,
)
from kactors.transport.http2.headers import encode_headers

METHODS = {
    "KV/Range": "RangeRequest",
    "KV/Put": "PutRequest",
    "KV/Txn": "TxnRequest",
    "KV/Compact": "CompactionRequest",
    "Watch/Watch": "WatchRequest",
    "Lease/LeaseGrant": "LeaseGrantRequest",
    "Lease/LeaseKeepAlive": "LeaseKeepAliveRequest",
    "Cluster/MemberAdd": "MemberAddRequest",
    "Maintenance/Alarm": "AlarmRequest",
    "Auth/RoleGrantPermission": "AuthRoleGrantPermissionRequest",
}


def call(stream: int, method: str, body: bytes, *more: tuple[str, str]) -> bytes:
    """Return the frames of one call."""
    headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", f"/etcdserverpb.{method}"),
        ("content-type", "application/grpc"),
        *more,
    ]
    head = header_frames(stream, encode_headers(headers), end_stream=False)
    return head + frame(DATA, END_STREAM, stream, framed(body))


def honest(chance: Random) -> bytes:
    """Return what an honest client sends: some calls of some methods."""
    said = [PREFACE, settings_frame({})]
    for number in range(1, 2 * chance.randint(1, 5), 2):
        key = chance.randbytes(3)
        put = MESSAGES["PutRequest"](key=key, value=chance.randbytes(chance.below(200)))
        requests = {
            "KV/Put": put,
            "KV/Range": MESSAGES["RangeRequest"](key=key, range_end=b"\0"),
            "KV/Txn": MESSAGES["TxnRequest"](success=[MESSAGES["RequestOp"](request_put=put)]),
            "Watch/Watch": MESSAGES["WatchRequest"](
                create_request=MESSAGES["WatchCreateRequest"](key=key, start_revision=1)
            ),
        }
        method = chance.choice(sorted(requests))
        timeout = ("grpc-timeout", f"{chance.below(10**6)}u")
        said.append(call(number, method, requests[method].SerializeToString(), timeout))
    return b"".join(said)


def damaged(chance: Random) -> bytes:
    """Return an honest connection with some bytes changed, lost, doubled or out of place."""
    data = bytearray(honest(chance))
    for _ in range(chance.randint(1, 6)):
        at = chance.below(len(data))
        end = min(len(data), at + chance.randint(1, 40))
        match chance.below(4):
            case 0:
                data[at] = chance.below(256)
            case 1 if len(data) > 60:
                del data[at:end]
            case 2:
                data[at:at] = data[at:end]
            case _:
                data[at:end] = chance.randbytes(end - at)
    return bytes(data)


def frames(chance: Random) -> bytes:
    """Return frames of any kind, flags, stream and length, after a right beginning."""
    said = [PREFACE, settings_frame({})]
    for _ in range(chance.randint(1, 40)):
        size = chance.choice([0, 1, 4, 5, 6, 8, 9, chance.below(300)])
        payload = chance.choice([chance.randbytes(size), bytes(size)])
        flags = chance.choice([0, 1, 4, 5, 8, 0x20, 0x2D, chance.below(256)])
        said.append(frame(chance.below(11), flags, chance.choice([0, 1, 1, 3, 5, 2, 99]), payload))
    return b"".join(said)


def messages(chance: Random) -> bytes:
    """Return well-formed calls whose messages are noise, or real ones of another type."""
    said = [PREFACE, settings_frame({})]
    for number in range(1, 2 * chance.randint(1, 12), 2):
        method = chance.choice(sorted(METHODS))
        other = MESSAGES[METHODS[chance.choice(sorted(METHODS))]]()
        fields = [field for field in other.DESCRIPTOR.fields if field.type == field.TYPE_BYTES]
        for field in fields:
            setattr(other, field.name, chance.randbytes(chance.below(9)))
        noise = bytes(chance.choice([8, 10, 18, 26, chance.below(256)]) for _ in range(6))
        body = chance.choice([noise, noise + chance.randbytes(30), other.SerializeToString()])
        said.append(call(number, method, body))
    return b"".join(said)


def connections(chance: Random) -> Iterator[bytes]:
    """Yield what hostile clients send, one connection after the other, for ever."""
    kinds = (damaged, frames, messages)
    while True:
        yield chance.choice(kinds)(chance)
