"""The protobuf message classes of etcd, and the conversion of headers, keys and errors."""

from collections.abc import Mapping
from typing import Any, Final, TypeAlias

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
    MessageOptions,
)
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

from kactors.actors.errors import (
    AnswerTooLargeError,
    MessageTooLargeError,
    NoSuchActorError,
    NotRunningError,
    OverloadedError,
    RequestError,
    UnhandledError,
)
from kactors.etcd.errors import (
    EtcdError,
    RequestTimedOut,
    RequestTooLarge,
    Stopped,
    TooManyRequests,
)
from kactors.etcd.grpc.tables import (
    AUTH,
    CLUSTER,
    CONCURRENCY,
    KV,
    LEASE,
    MAINTENANCE,
    WATCH,
)
from kactors.etcd.messages.kv import Header, KeyValue
from kactors.transport.grpc import GrpcError, StatusCode
from kactors.wire.varint import varint

Message: TypeAlias = Any
"""A message whose class was made at run time; its fields are those of the table."""


_SCALARS: Final = {
    name: getattr(FieldDescriptorProto, f"TYPE_{name.upper()}")
    for name in ("bool", "bytes", "string", "int32", "int64", "uint32", "uint64")
}


def message_classes(package: str, table: Mapping[str, str]) -> dict[str, type[Message]]:
    """Return the message classes for a table, by name.

    The table replaces generated code. It has an entry for each message: ``"type name=number"`` for
    each field, separated by commas. The type may follow ``repeated``, or the name of a ``oneof``
    and a colon. The type ``map`` maps strings to strings.
    """
    file = FileDescriptorProto(name=f"{package}.proto", package=package, syntax="proto3")
    for name, fields in table.items():
        message = file.message_type.add(name=name)
        for text in filter(None, map(str.strip, fields.split(","))):
            _add_field(message, package, text)
    pool = DescriptorPool()
    pool.Add(file)  # type: ignore[no-untyped-call,unused-ignore]
    return {
        name: GetMessageClass(pool.FindMessageTypeByName(f"{package}.{name}")) for name in table
    }


def _add_field(message: DescriptorProto, package: str, text: str) -> None:
    *words, kind, rest = text.split()
    name, _, number = rest.partition("=")
    repeated = words == ["repeated"]
    field = message.field.add(name=name, number=int(number))
    field.label = (
        FieldDescriptorProto.LABEL_REPEATED if repeated else FieldDescriptorProto.LABEL_OPTIONAL
    )
    if kind in _SCALARS:
        field.type = _SCALARS[kind]
    elif kind == "map":
        entry = _add_entry(message, name)
        field.label = FieldDescriptorProto.LABEL_REPEATED
        field.type = FieldDescriptorProto.TYPE_MESSAGE
        field.type_name = f".{package}.{message.name}.{entry}"
    else:
        field.type = FieldDescriptorProto.TYPE_MESSAGE
        field.type_name = f".{package}.{kind}"
    if words and not repeated:
        choice = words[0].removesuffix(":")
        names = [oneof.name for oneof in message.oneof_decl]
        if choice not in names:
            message.oneof_decl.add(name=choice)
            names.append(choice)
        field.oneof_index = names.index(choice)


def _add_entry(message: DescriptorProto, field: str) -> str:
    """Add the entry type of a map field to its message, as protobuf does; return its name."""
    name = "".join(part.capitalize() for part in field.split("_")) + "Entry"
    entry = message.nested_type.add(name=name, options=MessageOptions(map_entry=True))
    for number, part in enumerate(("key", "value"), 1):
        entry.field.add(
            name=part,
            number=number,
            label=FieldDescriptorProto.LABEL_OPTIONAL,
            type=FieldDescriptorProto.TYPE_STRING,
        )
    return name


#: Every message of etcd's interface by its name, ``PutRequest``.
MESSAGES: Final = message_classes(
    "etcdserverpb",
    {**KV, **WATCH, **LEASE, **CLUSTER, **MAINTENANCE, **AUTH, **CONCURRENCY},
)


_ResponseHeader: Final = MESSAGES["ResponseHeader"]
_KeyValue: Final = MESSAGES["KeyValue"]


#: Maximum cached header prefixes and suffixes: one per member, term and 128 revisions.
_KNOWN_MAX: Final = 64
_KNOWN: dict[tuple[int, int, int, int], tuple[bytes, bytes]] = {}
_LAST_BYTE: Final = [bytes((number,)) for number in range(0x80)]
_FIRST_BYTE: Final = [bytes((number | 0x80,)) for number in range(0x80)]


def header_of(header: Header) -> Message:
    """Convert the header of a response."""
    return _ResponseHeader(
        cluster_id=header.cluster_id,
        member_id=header.member_id,
        revision=header.revision,
        raft_term=header.raft_term,
    )


def encode_header(header: Header) -> bytes:
    """Encode a response that contains only a header."""
    revision = header.revision
    high = revision >> 7
    origin = (header.cluster_id, header.member_id, header.raft_term, high)
    known = _KNOWN.get(origin)
    if known is None:
        known = _around_revision(header)
        if len(_KNOWN) >= _KNOWN_MAX:
            _KNOWN.clear()
        _KNOWN[origin] = known
    before, after = known
    return before + (_FIRST_BYTE if high else _LAST_BYTE)[revision & 0x7F] + after


def _around_revision(header: Header) -> tuple[bytes, bytes]:
    """Return the encoded header before and after the lowest seven bits of the revision."""
    high = header.revision >> 7
    rest = varint(high) if high else b""
    first = _ResponseHeader(cluster_id=header.cluster_id, member_id=header.member_id)
    last = _ResponseHeader(raft_term=header.raft_term)
    before, after = first.SerializeToString() + b"\x18", rest + last.SerializeToString()
    return b"\x0a" + bytes((len(before) + 1 + len(after),)) + before, after


def kv_of(kv: KeyValue) -> Message:
    """Convert one version of a key."""
    key, create_revision, mod_revision, version, value, lease = kv
    return _KeyValue(
        key=key,
        create_revision=create_revision,
        mod_revision=mod_revision,
        version=version,
        value=value,
        lease=lease,
    )


def grpc_error(error: Exception) -> GrpcError:
    """Convert an error to a gRPC status."""
    match error:
        case GrpcError():
            return error
        case EtcdError():
            return GrpcError(error.code, str(error))
        case NotRunningError() | NoSuchActorError():
            return grpc_error(Stopped())
        case OverloadedError():
            return grpc_error(TooManyRequests())
        case UnhandledError():
            return GrpcError(StatusCode.UNIMPLEMENTED, str(error))
        case AnswerTooLargeError():
            sizes = f"{error.size_bytes} vs. {error.limit_bytes}"
            text = f"grpc: trying to send message larger than max ({sizes})"
            return GrpcError(StatusCode.RESOURCE_EXHAUSTED, text)
        case MessageTooLargeError():
            return grpc_error(RequestTooLarge())
        case RequestError():
            return grpc_error(RequestTimedOut())
        case _:
            return GrpcError(StatusCode.UNKNOWN, str(error))


def parse(kind: type[Message], data: bytes) -> Message:
    """Decode a client's message.

    Raises:
        GrpcError: the message is malformed.
    """
    try:
        return kind.FromString(data)
    except Exception as problem:
        text = f"grpc: error unmarshalling request: {problem}"
        raise GrpcError(StatusCode.INTERNAL, text) from problem
