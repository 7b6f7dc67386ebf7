"""The gRPC service KV: ranges, puts, deletions, transactions and compaction."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Any, Final

from kactors.actors.errors import AnswerTooLargeError
from kactors.etcd.errors import InvalidSortOption, KeyNotFound
from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.forwarded_call import ANSWER_BYTES_MAX, Encode, TooLarge
from kactors.etcd.grpc.messages import (
    MESSAGES,
    Message,
    encode_header,
    grpc_error,
    header_of,
    kv_of,
    parse,
)
from kactors.etcd.key_range import has_pages, pages
from kactors.etcd.messages.kv import (
    Compact,
    CompactResponse,
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    DeleteRangeResponse,
    KeyValue,
    Operation,
    OperationResponse,
    Put,
    PutResponse,
    Range,
    RangeResponse,
    SortOrder,
    SortTarget,
    Txn,
    TxnResponse,
)
from kactors.transport.grpc import Call, GrpcError, Method, StatusCode, Unary
from kactors.wire import maker

_RangeResponse: Final = MESSAGES["RangeResponse"]
_CompactionResponse: Final = MESSAGES["CompactionResponse"]


async def answer_in_pages(
    backend: Backend, call: Call, request: Range, problem: AnswerTooLargeError
) -> None:
    """Answer a large range request by reading it from the member in pages, at one revision.

    Each page is encoded separately, because a protobuf message can be split between its fields. So
    the member is never busy for long.

    Raises:
        AnswerTooLargeError: a single page is too large, or the range is not sorted by key.
        KactorsError: the member refuses the request.
    """
    if not has_pages(request):
        raise problem

    async def read(page: Range) -> RangeResponse:
        try:
            return await backend.request(call, page)
        except GrpcError as error:
            if isinstance(error.__cause__, AnswerTooLargeError):
                raise error.__cause__ from error
            raise

    pieces: list[bytes] = []
    size = 0
    async for page in pages(request, read):
        if not pieces:
            head = _RangeResponse(header=header_of(page.header), count=page.count)
            pieces.append(head.SerializeToString())
        pieces.append(_RangeResponse(kvs=map(kv_of, page.kvs)).SerializeToString())
        size += len(pieces[-1])
        if size > ANSWER_BYTES_MAX:
            raise AnswerTooLargeError(str(backend.member), size, ANSWER_BYTES_MAX)
    pieces.append(_RangeResponse(more=page.more).SerializeToString())
    await call.send_pieces(pieces)
    call.finish()


def _encode_compaction(answer: CompactResponse) -> Message:
    return _CompactionResponse(header=header_of(answer.header))


def _compact_from(message: Message) -> Compact:
    return Compact(message.revision, message.physical)


def unary(
    backend: Backend,
    name: str,
    read: Callable[[Message], Any],
    write: Callable[[Any], Message],
    *,
    forward: bool = True,
    directly: bool = False,
    too_large: TooLarge | None = None,
    encode: Encode | None = None,
) -> Unary:
    """Return a method that forwards one kind of request to the member.

    Args:
        name: the name of the method's messages, without ``Request``.
        read: converts the request from protobuf.
        write: converts the response to protobuf.
        forward: see `Backend.ask`.
        directly: see `Backend.ask`.
        too_large: see `Backend.ask`.
        encode: encodes the response faster than ``write`` and protobuf.
    """
    kind = MESSAGES[f"{name}Request"]

    def encode_answer(answer: Any) -> bytes:
        data: bytes = write(answer).SerializeToString()
        return data

    encode = encode or encode_answer

    def serve(call: Call, data: bytes) -> None:
        backend.ask(
            call,
            read(parse(kind, data)),
            encode,
            forward=forward,
            directly=directly,
            too_large=too_large,
        )

    return Unary(serve)


def methods(backend: Backend) -> Iterable[tuple[str, Method]]:
    """Return the methods of the service by their paths."""
    service = "/etcdserverpb.KV"
    yield (
        f"{service}/Range",
        unary(
            backend,
            "Range",
            range_from,
            of_range,
            directly=True,
            encode=encode_range,
            too_large=partial(answer_in_pages, backend),
        ),
    )
    yield (
        f"{service}/Put",
        unary(backend, "Put", put_from, of_put, directly=True, encode=encode_put),
    )
    yield (
        f"{service}/DeleteRange",
        unary(
            backend,
            "DeleteRange",
            delete_range_from,
            of_delete_range,
            directly=True,
            encode=encode_delete_range,
        ),
    )
    yield f"{service}/Txn", unary(backend, "Txn", txn_from, of_txn)
    yield f"{service}/Compact", unary(backend, "Compaction", _compact_from, _encode_compaction)


_make_put: Final = maker(Put)


def range_from(message: Message) -> Range:
    """Convert a range request."""
    try:
        order, target = SortOrder(message.sort_order), SortTarget(message.sort_target)
    except ValueError as problem:
        raise grpc_error(InvalidSortOption()) from problem
    return Range(
        message.key,
        message.range_end,
        message.limit,
        message.revision,
        order,
        target,
        message.serializable,
        message.keys_only,
        message.count_only,
        message.min_mod_revision,
        message.max_mod_revision,
        message.min_create_revision,
        message.max_create_revision,
    )


def put_from(message: Message) -> Put:
    """Convert a put request."""
    return _make_put(
        message.key,
        message.value,
        message.lease,
        message.prev_kv,
        message.ignore_value,
        message.ignore_lease,
    )


def delete_range_from(message: Message) -> DeleteRange:
    """Convert a deletion request."""
    return DeleteRange(message.key, message.range_end, message.prev_kv)


def txn_from(message: Message) -> Txn:
    """Convert a transaction, including nested ones."""
    return Txn(
        tuple([_compare_from(compare) for compare in message.compare]),
        tuple([_operation_from(operation) for operation in message.success]),
        tuple([_operation_from(operation) for operation in message.failure]),
    )


#: The field with the operand, by `CompareTarget`; etcd ignores an operand in another field.
_OPERANDS: Final = ("version", "create_revision", "mod_revision", "value", "lease")


def _compare_from(message: Message) -> Compare:
    try:
        target, result = CompareTarget(message.target), CompareResult(message.result)
    except ValueError as problem:
        text = f"etcdserver: invalid comparison: {problem}"
        raise GrpcError(StatusCode.INVALID_ARGUMENT, text) from problem
    operand = getattr(message, _OPERANDS[target])
    return Compare(message.key, target, result, operand, message.range_end)


def _operation_from(message: Message) -> Operation:
    choice = message.WhichOneof("request")
    if choice is None:
        raise grpc_error(KeyNotFound())  # sic
    return _OPERATIONS[choice](getattr(message, choice))


_OPERATIONS: Final[Mapping[str, Callable[[Message], Operation]]] = {
    "request_range": range_from,
    "request_put": put_from,
    "request_delete_range": delete_range_from,
    "request_txn": txn_from,
}


#: Bytes of keys encoded at once; each key counts some hundred bytes more than its size.
_PIECE_BYTES: Final = 1 << 20
_KEY_BYTES: Final = 512
_PutResponse: Final = MESSAGES["PutResponse"]
_DeleteRangeResponse: Final = MESSAGES["DeleteRangeResponse"]
_TxnResponse: Final = MESSAGES["TxnResponse"]
_ResponseOp: Final = MESSAGES["ResponseOp"]


def of_range(answer: RangeResponse) -> Message:
    """Convert the response to a range request."""
    return _RangeResponse(
        header=header_of(answer.header),
        kvs=[kv_of(kv) for kv in answer.kvs],
        more=answer.more,
        count=answer.count,
    )


def of_put(answer: PutResponse) -> Message:
    """Convert the response to a put."""
    if answer.prev_kv is None:
        return _PutResponse(header=header_of(answer.header))
    return _PutResponse(header=header_of(answer.header), prev_kv=kv_of(answer.prev_kv))


def encode_put(answer: PutResponse) -> bytes:
    """Return the encoded result of `of_put`, in a faster way because puts are frequent."""
    if answer.prev_kv is None:
        return encode_header(answer.header)
    data: bytes = of_put(answer).SerializeToString()
    return data


def of_delete_range(answer: DeleteRangeResponse) -> Message:
    """Convert the response to a deletion."""
    return _DeleteRangeResponse(
        header=header_of(answer.header),
        deleted=answer.deleted,
        prev_kvs=[kv_of(kv) for kv in answer.prev_kvs],
    )


def encode_range(answer: RangeResponse) -> bytes | Iterator[bytes]:
    """Return the bytes of `of_range`, in pieces if there are many."""
    head = _RangeResponse(header=header_of(answer.header), more=answer.more, count=answer.count)
    return _with_keys(head, answer.kvs, lambda kvs: _RangeResponse(kvs=kvs))


def encode_delete_range(answer: DeleteRangeResponse) -> bytes | Iterator[bytes]:
    """Return the bytes of `of_delete_range`, in pieces if there are many."""
    head = _DeleteRangeResponse(header=header_of(answer.header), deleted=answer.deleted)
    return _with_keys(head, answer.prev_kvs, lambda kvs: _DeleteRangeResponse(prev_kvs=kvs))


def _with_keys(
    head: Message, kvs: Sequence[KeyValue], part: Callable[[Iterable[Message]], Message]
) -> bytes | Iterator[bytes]:
    """Encode a response and its keys, in several pieces if there are many."""
    first: bytes = head.SerializeToString()
    groups = list(_groups_to_encode(kvs))
    pieces = (part(map(kv_of, group)).SerializeToString() for group in groups)
    return chain((first,), pieces) if len(groups) > 1 else first + b"".join(pieces)


def _groups_to_encode(kvs: Sequence[KeyValue]) -> Iterator[Sequence[KeyValue]]:
    """Split keys into groups that are small enough to encode without delaying other tasks."""
    begin = size = 0
    for index, kv in enumerate(kvs):
        more = _KEY_BYTES + len(kv.key) + len(kv.value)
        if index > begin and size + more > _PIECE_BYTES:
            yield kvs[begin:index]
            begin, size = index, 0
        size += more
    yield kvs[begin:]


def of_txn(answer: TxnResponse) -> Message:
    """Convert the response to a transaction."""
    return _TxnResponse(
        header=header_of(answer.header),
        succeeded=answer.succeeded,
        responses=list(map(_encode_operation, answer.responses)),
    )


def _encode_operation(answer: OperationResponse) -> Message:
    match answer:
        case RangeResponse():
            return _ResponseOp(response_range=of_range(answer))
        case PutResponse():
            return _ResponseOp(response_put=of_put(answer))
        case DeleteRangeResponse():
            return _ResponseOp(response_delete_range=of_delete_range(answer))
        case TxnResponse():
            return _ResponseOp(response_txn=of_txn(answer))
