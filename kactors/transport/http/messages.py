"""Requests and responses."""

from collections.abc import Callable, Iterable, Sequence
from http import HTTPStatus
from typing import Final

from kactors.errors import KactorsError
from kactors.interpreter import classes
from kactors.transport.streams import ByteStream

Header = tuple[bytes, bytes]
"""A name in lower case, and a value."""


_REASONS: Final = {status.value: status.phrase for status in HTTPStatus}


@classes.define(slots=True)
class Request:
    """An HTTP request.

    Attributes:
        method: the method as it was sent, such as ``GET``.
        target: path and query, as they were sent.
        headers: the headers in the order in which they were sent.
        body: all of it; empty if there is none, or if it is too large.
        too_large: the body has more bytes than the server takes; the connection ends with the
            answer.
        keep_alive: whether the client may send another request on this connection.
        chunks: whether the client understands a response in chunks, without a length.
        upgrade: whether the client requests another protocol.
    """

    method: str
    target: str
    headers: Sequence[Header] = ()
    body: bytes = b""
    too_large: bool = False
    keep_alive: bool = True
    chunks: bool = True
    upgrade: bool = False

    def header(self, name: bytes) -> str:
        """Return the first value of a header; empty if it was not sent."""
        for header_name, value in self.headers:
            if header_name == name:
                return value.decode("latin-1")
        return ""

    def values(self, name: bytes) -> list[str]:
        """Return all values of a header that may be sent more than once."""
        return [
            value.decode("latin-1") for header_name, value in self.headers if header_name == name
        ]


@classes.frozen(slots=True)
class Response:
    """One response whose body is known.

    Attributes:
        content_type: the content type of the body; empty if there is none.
        headers: further ones.
    """

    status: int
    body: bytes = b""
    content_type: str = "application/json"
    headers: tuple[Header, ...] = ()


def reason_of(status: int) -> str:
    """Return the reason phrase of a status code."""
    return _REASONS.get(status, "Unknown")


def head_of(status: int, headers: Iterable[Header]) -> bytes:
    """Return a response's status line and headers, with the empty line."""
    return encode_head(b"HTTP/1.1 %d %s" % (status, reason_of(status).encode()), headers)


def encode_head(first_line: bytes, headers: Iterable[Header]) -> bytes:
    """Return a message's head; line breaks in values become spaces, so they add no header."""
    lines = [first_line]
    for name, value in headers:
        if b"\r" in value or b"\n" in value:
            value = value.replace(b"\r", b" ").replace(b"\n", b" ")
        lines.append(b"%s: %s" % (name, value))
    lines.append(b"\r\n")
    return b"\r\n".join(lines)


class HttpError(KactorsError):
    """Base of the errors of HTTP; never raised itself."""


class MalformedMessage(HttpError):
    """A message is not valid HTTP/1.1, or exceeds a size limit.

    Attributes:
        status: the status of the answer, if it was a request.
    """

    def __init__(self, status: int, problem: str) -> None:
        super().__init__(problem)
        self.status = status


def chunk_of(data: bytes) -> bytes:
    """Return bytes as one chunk of a body."""
    return b"%x\r\n%b\r\n" % (len(data), data)


class BodyWriter:
    """Sends the body of one response.

    Args:
        chunked: whether the client understands chunks; else the end of the connection is the end.
    """

    __slots__ = ("_nowait", "_stream", "chunked")

    def __init__(self, stream: ByteStream, *, chunked: bool) -> None:
        self.chunked = chunked
        self._stream = stream
        self._nowait: Callable[[bytes], int] | None = getattr(stream, "send_nowait", None)

    async def __call__(self, data: bytes) -> None:
        """Send a part of the body."""
        await self._stream.send_all(chunk_of(data) if self.chunked and data else data)

    async def send_chunks(self, data: bytes) -> None:
        """Send chunks made by `chunk_of`, or the rest of them; only if `chunked`."""
        await self._stream.send_all(data)

    def send_nowait(self, data: bytes) -> int:
        """Send as many bytes as possible without waiting; return their number.

        This is only allowed while no task is sending.
        """
        return 0 if self._nowait is None else self._nowait(data)
