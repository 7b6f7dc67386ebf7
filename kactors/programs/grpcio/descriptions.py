"""Descriptions of gRPC's packets for transcripts; this module does not need grpcio."""

import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from google.protobuf import descriptor_pool, empty_pb2, message_factory, text_format
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from kactors.transport.grpc.call import MessageReader
from kactors.transport.grpc.status import GrpcError, error_in
from kactors.transport.http2 import frames
from kactors.transport.http2.headers import HeaderDecoder, Headers


def _split(data: bytes) -> list[tuple[int, bytes]]:
    """Return the kinds and the payloads of frames; nothing unless they fill the packet."""
    parts, at = [], 0
    while at + frames.HEAD_BYTES <= len(data):
        high, size, kind, _, stream = frames.HEAD.unpack_from(data, at)
        if high or kind > frames.CONTINUATION or stream >= 2**24 or not (kind or stream):
            return []
        at += frames.HEAD_BYTES + size
        parts.append((kind, data[at - size : at]))
    return parts if at == len(data) else []


def _message_text(message: bytes, path: str, other: Callable[[bytes], str]) -> str:
    """Return the fields of a message: a request's by their names, and others by their numbers."""
    with suppress(KeyError, DecodeError):
        service, _, name = path[1:].partition("/")
        method = descriptor_pool.Default().FindServiceByName(service).methods_by_name[name]
        request = message_factory.GetMessageClass(method.input_type).FromString(message)
        text = text_format.MessageToString(request, as_one_line=True)
        return re.sub(r'("(?:\\.|[^"\\])*")|: ', lambda match: match[1] or "=", text)
    with suppress(DecodeError):
        fields: Any = UnknownFieldSet(empty_pb2.Empty.FromString(message))
        if all(isinstance(field.data, int | bytes) for field in fields):
            text = " ".join(f"#{field.field_number}={field.data!r}" for field in fields)
            # Protobuf does not send default values, such as `success=False`.
            return f"{text} (others 0/false)" if text else "(all fields 0/false)"
    return other(message)


def _headers_text(headers: Headers) -> str:
    if "grpc-status" not in headers:
        return headers.get(":path", "").rpartition("/")[2]
    error = error_in(headers)
    return "end" if error is None else f"{error.code.name} {error.text}"


def describe_packet(data: bytes, other: Callable[[bytes], str]) -> str | None:
    """Return the methods, messages and statuses in a packet of gRPC; None for other packets.

    The text is empty if the packet only manages its connection.

    Args:
        other: describes a message that is not in the format of protobuf.
    """
    parts = _split(data.removeprefix(frames.PREFACE))
    words, path = [], ""
    try:
        for kind, payload in parts:
            if kind == frames.HEADERS:
                headers = HeaderDecoder().decode(payload)
                path = headers.get(":path", "")
                words.append(_headers_text(headers))
            elif kind == frames.DATA:
                messages = MessageReader(len(payload)).feed(payload)
                words += [_message_text(message, path, other) for message in messages]
            elif kind == frames.RST_STREAM:
                words.append("cancel")
    except frames.ConnectionFault, GrpcError:  # it depends on earlier or later packets
        return None
    return " ".join(filter(None, words)) if parts else None
