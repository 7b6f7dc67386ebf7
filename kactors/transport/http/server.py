"""One connection to a server: requests one after the other, each answered before the next is read.

A client that takes too long to send its request is disconnected without a response, as by Go's
server.
"""

import math
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from email.utils import formatdate
from functools import lru_cache
from typing import Final

import attrs
import httptools

from kactors.runtime import (
    CancelScope,
    cancel_scope,
    current_time,
    move_on_after,
    open_nursery,
)
from kactors.transport.http.messages import (
    BodyWriter,
    Header,
    MalformedMessage,
    Request,
    Response,
    head_of,
)
from kactors.transport.streams import ByteStream, StreamError
from kactors.transport.streams.base import BegunStream


@attrs.frozen(kw_only=True)
class HttpLimits:
    """Limits of a client: how much it may send, and how long it may take.

    Attributes:
        head_bytes: the size of the request line and all headers; Go's ``MaxHeaderBytes``.
        body_bytes: the size of a body.
        idle_seconds: the pause between two requests on one connection.
        head_seconds: the seconds for the head of a request, from its first byte on.
        body_seconds: the seconds for its body.
    """

    head_bytes: int = 1 << 20
    body_bytes: int = 3 << 20
    idle_seconds: float = 90.0
    head_seconds: float = 32.0
    body_seconds: float = 60.0


class RequestParser:
    """An incremental parser of requests; complete ones are appended to `requests`.

    Attributes:
        requests: the requests that are complete.
        in_head: whether a part of a head has come, and not all of it.
        in_body: whether a part of a body is still to come.
        expects: whether the client waits for ``100 Continue`` before it sends the body.
        rest: the bytes after a request to change the protocol.
    """

    def __init__(self, limits: HttpLimits) -> None:
        self.requests: deque[Request] = deque()
        self.in_head = False
        self.in_body = False
        self.expects = False
        self.rest = b""
        self._limits = limits
        self._parser = httptools.HttpRequestParser(self)
        self._url = b""
        self._headers: list[Header] = []
        self._body: list[bytes] = []
        self._size = 0
        self._over = False

    def feed(self, data: bytes) -> None:
        """Parse the next bytes of the connection.

        Raises:
            MalformedMessage: the bytes are not HTTP/1.1, or the head is too large.
        """
        if self._over:
            return  # nothing after it counts
        before = len(self.requests)
        try:
            unparsed = data
            while unparsed:
                unparsed = self._parse(unparsed)
        except httptools.HttpParserCallbackError:
            # Its context is not `_TooLarge` while another exception is handled.
            if self.requests and self.requests[-1].too_large:
                return
            raise
        except httptools.HttpParserError as problem:
            raise MalformedMessage(400, str(problem)) from problem
        if self.in_head:
            self._size = len(data) + (self._size if len(self.requests) == before else 0)
            if self._size > self._limits.head_bytes:
                raise MalformedMessage(431, "the head of the request is too large")

    def _parse(self, data: bytes) -> bytes:
        """Parse bytes up to a request for another protocol; return those to parse again."""
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserUpgrade as upgrade:
            request, rest = self.requests[-1], data[upgrade.args[0] :]
            offer = request.header(b"upgrade").lower()
            if not offer or offer.startswith(("websocket", "spdy")):
                self.rest, self._over, request.upgrade = rest, True, True
                return b""
            # Java's client offers HTTP/2 with every request, which Go's server ignores. httptools
            # skips the body of such a request, so a new parser reads it without the offer.
            self.requests.pop()
            version = self._parser.get_http_version().encode()
            lines = [b"%b %b HTTP/%b" % (request.method.encode(), self._url, version)]
            lines += [b"%b: %b" % header for header in self._headers if header[0] != b"upgrade"]
            self._parser = httptools.HttpRequestParser(self)
            return b"\r\n".join((*lines, b"", rest))
        return b""

    # -- called by httptools -------------------------------------------------------------

    def on_message_begin(self) -> None:
        """Prepare for the next request (called by httptools)."""
        self.in_head = True
        self._url = b""
        self._headers = []
        self._body = []

    def on_url(self, url: bytes) -> None:
        """Add a part of the target (called by httptools)."""
        self._url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        """Add a header to the request (called by httptools)."""
        if self.in_body:
            return  # a trailer
        name, value = name.lower(), value.rstrip()
        self._headers.append((name, value))
        if name == b"expect":
            self.expects = value.lower() == b"100-continue"

    def on_headers_complete(self) -> None:
        """Finish the head of the request (called by httptools)."""
        self.in_head, self.in_body, self._size = False, True, 0

    def on_body(self, body: bytes) -> None:
        """Add a part of the body (called by httptools)."""
        self._size += len(body)
        if self._size > self._limits.body_bytes:
            self._add_request(b"", too_large=True)
            self._over = True
            raise _TooLarge
        self._body.append(body)

    def on_message_complete(self) -> None:
        """Create the request from its parts (called by httptools)."""
        self._add_request(b"".join(self._body), too_large=False)

    def _add_request(self, body: bytes, *, too_large: bool) -> None:
        self.in_body = self.expects = False
        self._size = 0
        parser = self._parser
        is_modern = parser.get_http_version() != "1.0"
        self.requests.append(
            Request(
                parser.get_method().decode("latin-1"),
                self._url.decode("latin-1"),
                self._headers,
                body,
                too_large,
                is_modern and parser.should_keep_alive() and not too_large,
                is_modern,
            )
        )


class _TooLarge(Exception):
    """Ends the parsing of a body that is too large."""


_RECEIVE_BYTES: Final = 65_536


#: Maximum bytes, and time, read after a refusal so that the client receives it.
_LINGER_BYTES: Final = 4 << 20
_LINGER_SECONDS: Final = 2.0


#: Requests that may wait while the answer to the one before is being sent.
_PIPELINED_MAX: Final = 1000
_CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"
_CLOSE: Final = (b"connection", b"close")


#: Heads with a longer value are written anew each time.
_SMALL_VALUE: Final = 64


Send = Callable[[bytes], Awaitable[None]]


class Exchange:
    """One request, and the ways to answer it.

    Attributes:
        request: the client's request.
        stream: the connection.
        answered: whether an answer has begun.
    """

    def __init__(self, connection: "HttpConnection", request: Request) -> None:
        self.request = request
        self.answered = False
        self.stream = connection.stream
        self._connection = connection

    async def respond(
        self,
        status: int,
        headers: Sequence[Header],
        produce: Callable[[BodyWriter], Awaitable[None]],
    ) -> None:
        """Answer with a body that is produced in parts; stop when the client has gone.

        Args:
            headers: besides those for the body's transfer.
            produce: called with the function that sends one part; the body ends when it returns.
        """
        self.answered = True
        await self._connection.produce(self.request, status, headers, produce)

    async def upgrade(self, protocol: str, headers: Sequence[Header] = ()) -> ByteStream:
        """Switch to another protocol; return the connection, with any bytes already read.

        The connection is closed when the request has been handled.
        """
        self.answered = True
        return await self._connection.upgrade(protocol, headers)


Handler = Callable[[Exchange], Awaitable[Response | None]]
"""Answers a request; ``None`` if it has used the exchange to do so."""


class HttpConnection:
    """Serves one connection until either side ends it.

    Args:
        stream: the connection; closed in the end.
        handler: answers requests.
        wall_ns: reads the wall clock, for the header ``Date``.
    """

    def __init__(
        self, stream: ByteStream, handler: Handler, limits: HttpLimits, wall_ns: Callable[[], int]
    ) -> None:
        self.stream = stream
        self._handler = handler
        self._limits = limits
        self._wall_ns = wall_ns
        self._parser = RequestParser(limits)
        self._nowait: Callable[[bytes], int] | None = getattr(stream, "send_nowait", None)
        self._problem: MalformedMessage | None = None  # ends the connection
        self._served = False  # at least one request
        self._taken = False  # given away, or not to be used again

    async def run(self) -> None:
        """Answer the connection's requests, one after the other, until it ends."""
        try:
            with cancel_scope() as patience:
                while (
                    not self._taken and (request := await self._next_request(patience)) is not None
                ):
                    response = await self._handler(Exchange(self, request))
                    if response is not None:
                        await self._send_response(request, response)
        except* StreamError:
            pass  # the client has gone
        finally:
            await self.stream.aclose()

    async def _next_request(self, patience: CancelScope) -> Request | None:
        """Return the next request; ``None`` if there is none."""
        parser, limits = self._parser, self._limits
        if parser.requests:
            return parser.requests.popleft()
        if self._problem is not None:
            await self._send_error_and_close(self._problem)
            return None
        phase = 0
        waits = limits.idle_seconds if self._served else limits.head_seconds
        patience.deadline = current_time() + waits
        while not parser.requests:
            if parser.in_head and phase < 1:
                phase = 1
                patience.deadline = current_time() + limits.head_seconds
            elif parser.in_body and phase < 2:
                phase = 2
                patience.deadline = current_time() + limits.body_seconds
                if parser.expects:
                    await self.stream.send_all(_CONTINUE)
            data = await self.stream.receive_some(_RECEIVE_BYTES)
            if not data:
                return None
            try:
                parser.feed(data)
            except MalformedMessage as problem:
                self._problem = problem  # what came before it is answered first
                patience.deadline = math.inf
                return await self._next_request(patience)
        patience.deadline = math.inf
        self._served = True
        return parser.requests.popleft()

    async def _send_error_and_close(self, problem: MalformedMessage) -> None:
        text = f"{problem.status} {problem}".encode()
        head = head_of(
            problem.status,
            (
                (b"content-type", b"text/plain; charset=utf-8"),
                (b"content-length", b"%d" % len(text)),
                _CLOSE,
            ),
        )
        await self.stream.send_all(head + text)
        await self._linger()

    async def _linger(self) -> None:
        """Keep reading for a while: closing with unread bytes would lose the response."""
        left = _LINGER_BYTES
        with move_on_after(_LINGER_SECONDS):
            while left > 0 and (data := await self.stream.receive_some(_RECEIVE_BYTES)):
                left -= len(data)

    async def _send_response(self, request: Request, response: Response) -> None:
        headers = response.headers
        if not request.keep_alive or request.upgrade:
            headers = (*headers, _CLOSE)
            self._taken = True
        small = not headers or (len(headers) == 1 and len(headers[0][1]) < _SMALL_VALUE)
        begin = _remembered if small else _status_line_and_headers
        head = b"%bdate: %b\r\ncontent-length: %d\r\n\r\n" % (
            begin(response.status, response.content_type, headers),
            _date_at(self._wall_ns() // 10**9),
            len(response.body),
        )
        data = head if request.method == "HEAD" else head + response.body
        if self._nowait is not None:  # whatever there is room for costs no turn of the loop
            data = data[self._nowait(data) :]
        if data:
            await self.stream.send_all(data)
        if request.too_large:
            await self._linger()

    async def produce(
        self,
        request: Request,
        status: int,
        headers: Sequence[Header],
        produce: Callable[[BodyWriter], Awaitable[None]],
    ) -> None:
        """See `Exchange.respond`."""
        stream, chunks = self.stream, request.chunks
        is_last = not request.keep_alive or request.upgrade
        headers = [*headers, (b"date", _date_at(self._wall_ns() // 10**9))]
        if chunks:
            headers.append((b"transfer-encoding", b"chunked"))
        if is_last:
            headers.append(_CLOSE)
        await stream.send_all(head_of(status, headers))
        self._taken = True  # only the end of the connection tells of an unfinished body
        if request.method != "HEAD":
            async with open_nursery() as nursery:
                nursery.start_soon(self._await_end, nursery.cancel_scope)
                await produce(BodyWriter(stream, chunked=chunks))
                self._taken = nursery.cancel_scope.cancel_called
                nursery.cancel_scope.cancel()
            if self._taken:
                return
            if chunks:
                await stream.send_all(b"0\r\n\r\n")
        self._taken = is_last

    async def _await_end(self, scope: CancelScope) -> None:
        """Cancel the sending of a body when the client has gone."""
        try:
            while data := await self.stream.receive_some(_RECEIVE_BYTES):
                self._parser.feed(data)  # it may ask for more already
                if len(self._parser.requests) > _PIPELINED_MAX:
                    break
        except MalformedMessage, StreamError:
            pass
        self._taken = True
        scope.cancel()

    async def upgrade(self, protocol: str, headers: Sequence[Header]) -> ByteStream:
        """See `Exchange.upgrade`."""
        self._taken = True
        agreed = ((b"upgrade", protocol.encode()), (b"connection", b"Upgrade"), *headers)
        await self.stream.send_all(head_of(101, agreed))
        return BegunStream(self.stream, self._parser.rest) if self._parser.rest else self.stream


def _status_line_and_headers(status: int, content_type: str, headers: tuple[Header, ...]) -> bytes:
    """Return the first part of a response's head, up to the headers that each response has."""
    kind = ((b"content-type", content_type.encode("latin-1", "replace")),) if content_type else ()
    return head_of(status, (*kind, *headers))[:-2]


_remembered = lru_cache(maxsize=256)(_status_line_and_headers)


@lru_cache(maxsize=1)
def _date_at(second: int) -> bytes:
    return formatdate(second, usegmt=True).encode()
