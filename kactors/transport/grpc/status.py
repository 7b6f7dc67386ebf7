"""The outcome of a call: a code and a text."""

from enum import IntEnum
from typing import Final
from urllib.parse import quote, unquote

from kactors.transport.errors import TransportError
from kactors.transport.http2.frames import CONNECTION_LOST, ErrorCode
from kactors.transport.http2.headers import Headers, encode_headers

_TEXT_MAX: Final = 4096
#: Printable ASCII but for the percent sign stays as it is.
_PLAIN: Final = "".join(chr(code) for code in range(0x20, 0x7F) if code != 0x25)


class StatusCode(IntEnum):
    """The status codes of gRPC."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


class GrpcError(TransportError):
    """A gRPC call was refused or has failed.

    Attributes:
        code: see `StatusCode`.
        text: the server's words.
    """

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text or StatusCode(code).name)
        self.code = StatusCode(code)
        self.text = text


#: The status code of a call for each error code of a stream reset.
CODES_OF_RESETS: Final[dict[int, StatusCode]] = {
    CONNECTION_LOST: StatusCode.UNAVAILABLE,
    ErrorCode.REFUSED_STREAM: StatusCode.UNAVAILABLE,
    ErrorCode.CANCEL: StatusCode.CANCELLED,
    ErrorCode.ENHANCE_YOUR_CALM: StatusCode.RESOURCE_EXHAUSTED,
    ErrorCode.INADEQUATE_SECURITY: StatusCode.PERMISSION_DENIED,
}

OK_TRAILERS: Final = encode_headers([("grpc-status", "0")])


def trailers_of(code: int, text: str, text_max: int = _TEXT_MAX) -> list[tuple[str, str]]:
    """Return the trailers that carry a call's status."""
    trailers = [("grpc-status", str(int(code)))]
    if text:
        trailers.append(("grpc-message", quote(text[:text_max], safe=_PLAIN)))
    return trailers


def error_in(trailers: Headers) -> GrpcError | None:
    """Return the error in a call's trailers; None if it succeeded."""
    status = trailers.get("grpc-status", "")
    code = int(status) if status.isascii() and status.isdigit() and int(status) <= 16 else 2
    if code == StatusCode.OK:
        return None
    return GrpcError(code, unquote(trailers.get("grpc-message", "")))
