"""The HTTP client: sends requests over connections that are kept alive.

Example:
    >>> from kactors.runtime import current_host
    >>> from kactors.transport.http.client import HttpClient
    >>> from kactors.transport.streams import network_of
    >>> async def ask() -> int:
    ...     client = HttpClient(network_of(current_host()), "hook.default.svc", 8080)
    ...     return (await client.request("GET", "/healthz")).status
"""

import ssl
from collections import deque
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import lru_cache
from typing import Final

import httptools

from kactors.interpreter import classes
from kactors.runtime import fail_after
from kactors.transport.http.messages import Header, MalformedMessage, Response, encode_head
from kactors.transport.streams import ByteStream, StreamBroken, StreamNetwork
from kactors.transport.streams.base import BegunStream
from kactors.transport.streams.tls import BY_HOST_CLOCK

#: Maximum bytes of a response that is read as a whole.
BODY_MAX: Final = 16 << 20
_IDLE_MAX: Final = 8


class ResponseParser:
    """An incremental parser of one response.

    Args:
        head: whether it answers a ``HEAD`` request, and so has no body.

    Attributes:
        begun: whether the status and the headers have arrived.
        pieces: the parts of the body that nobody has taken yet.
        rest: the bytes after a response that changes the protocol.
    """

    def __init__(self, *, head: bool = False) -> None:
        self.status = 0
        self.headers: list[Header] = []
        self.pieces: deque[bytes] = deque()
        self.begun = False
        self.complete = False
        self.keep_alive = False
        self.rest = b""
        self._head = head
        self._parser = httptools.HttpResponseParser(self)
        # Like Go's client, accept the bare line feeds of shell scripts, and chunks with a length.
        self._parser.set_dangerous_leniencies(
            lenient_optional_cr_before_lf=True, lenient_chunked_length=True
        )

    def feed(self, data: bytes) -> None:
        """Parse the next bytes of the connection. Raises: `MalformedMessage`."""
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as problem:
            if not self.complete:
                raise MalformedMessage(502, f"the answer is no HTTP/1.1: {problem}") from problem
            self.keep_alive = False  # surplus bytes spoil only the connection
            if isinstance(problem, httptools.HttpParserUpgrade):
                self.rest = data[problem.args[0] :]

    def on_header(self, name: bytes, value: bytes) -> None:
        """Add a header, but no trailer (called by httptools)."""
        if not self.begun:
            self.headers.append((name.lower(), value.rstrip()))

    def on_headers_complete(self) -> None:
        """Finish the head, or skip an interim response (called by httptools)."""
        status = self._parser.get_status_code()
        if self.begun:
            self.keep_alive = False
        elif status < 200 and status != 101:
            self.headers.clear()
        else:
            self.status, self.begun, self.complete = status, True, self._head
            self.keep_alive = self._parser.should_keep_alive()

    def on_body(self, body: bytes) -> None:
        """Add a part of the body (called by httptools)."""
        if not self.complete:
            self.pieces.append(body)

    def on_message_complete(self) -> None:
        """Finish the response (called by httptools)."""
        self.complete = self.complete or self.begun


@classes.define
class Answer:
    """A response whose body is streamed.

    Attributes:
        headers: their names in lower case.
    """

    status: int
    headers: Sequence[Header]
    _stream: ByteStream
    _parser: ResponseParser

    async def read(self) -> bytes:
        """Return the next bytes of the body; empty at its end. Raises: `StreamError`."""
        parser = self._parser
        while not parser.pieces and not parser.complete:
            data = await self._stream.receive_some()
            if not data:
                if dict(self.headers).keys() & {b"content-length", b"transfer-encoding"}:
                    raise _NoAnswer(f"{self._stream.peer} has closed in the middle of its answer")
                return b""  # without a length, this is how a body ends
            parser.feed(data)
        return parser.pieces.popleft() if parser.pieces else b""

    async def read_all(self) -> bytes:
        """Return what is left of the body.

        Raises:
            MalformedMessage: the body is too large.
        """
        pieces, size = [], 0
        while piece := await self.read():
            pieces.append(piece)
            size += len(piece)
            if size > BODY_MAX:
                raise MalformedMessage(502, f"the answer has more than {BODY_MAX} bytes")
        return b"".join(pieces)


class HttpClient:
    """A client of one server.

    Args:
        network: the network of the client's host.
        host: a name or an address.
        tls: a client's context; None for connections in the clear.
        server_name: the name that the certificate must contain; by default ``host``.
    """

    def __init__(
        self,
        network: StreamNetwork,
        host: str,
        port: int,
        *,
        tls: ssl.SSLContext | None = None,
        server_name: str | None = None,
    ) -> None:
        self._network = network
        self._host = host
        self._port = port
        self._tls = tls
        self._server_name = server_name
        self._idle: list[ByteStream] = []

    async def request(
        self,
        method: str,
        target: str,
        *,
        headers: Sequence[Header] = (),
        body: bytes = b"",
        timeout: float = 30.0,
    ) -> Response:
        """Send a request and return the whole response.

        Raises:
            StreamError: there is no connection, or it was lost.
            MalformedMessage: the answer is no HTTP, or too large.
            TooSlowError: the response has not arrived in time.
        """
        with fail_after(timeout):
            async with self.open(method, target, headers=headers, body=body) as answer:
                data = await answer.read_all()
        response_headers = dict(answer.headers)
        kind = response_headers.get(b"content-type", b"").decode("latin-1")
        return Response(answer.status, data, kind, tuple(answer.headers))

    @asynccontextmanager
    async def open(
        self,
        method: str,
        target: str,
        *,
        headers: Sequence[Header] = (),
        body: bytes = b"",
    ) -> AsyncIterator[Answer]:
        """Send a request and return the response as soon as its head has arrived.

        Raises:
            StreamError: there is no connection, or it was lost.
            MalformedMessage: the answer is no HTTP.
        """
        message = self._encode_request(method, target, headers, body)
        stream, parser = await self._send_and_await_head(message, head=method == "HEAD")
        reusable = False
        try:
            yield Answer(parser.status, parser.headers, stream, parser)
            reusable = (
                parser.complete
                and parser.keep_alive
                and not parser.pieces
                and len(self._idle) < _IDLE_MAX
            )
        finally:
            if reusable:
                self._idle.append(stream)
            else:
                await stream.aclose()

    async def upgrade(self, target: str, protocol: str, headers: Sequence[Header]) -> ByteStream:
        """Ask with a ``POST`` for another protocol; return the connection, which the caller closes.

        Raises:
            StreamError: there is no connection, or it was lost.
            MalformedMessage: the server has not switched to the protocol.
        """
        offer = [(b"connection", b"Upgrade"), (b"upgrade", protocol.encode()), *headers]
        message = self._encode_request("POST", target, offer, b"")
        stream, parser = await self._send_and_await_head(message, head=False)
        if parser.status != 101:
            await stream.aclose()
            reason = b"".join(parser.pieces)[:200].decode(errors="replace")
            raise MalformedMessage(502, f"the answer has the status {parser.status}: {reason}")
        return BegunStream(stream, parser.rest) if parser.rest else stream

    def _encode_request(
        self, method: str, target: str, headers: Sequence[Header], body: bytes
    ) -> bytes:
        host = f"[{self._host}]" if ":" in self._host else self._host
        if not any(name.lower() == b"host" for name, _ in headers):
            headers = [(b"host", f"{host}:{self._port}".encode()), *headers]
        if body or method in {"POST", "PUT", "PATCH"}:
            headers = [*headers, (b"content-length", b"%d" % len(body))]
        return encode_head(f"{method} {target} HTTP/1.1".encode(), headers) + body

    async def _send_and_await_head(
        self, message: bytes, *, head: bool
    ) -> tuple[ByteStream, ResponseParser]:
        """Send a request, over an idle connection if one still works; return the answer's head."""
        while self._idle:
            stream = self._idle.pop()
            with suppress(StreamBroken):  # the server has ended it meanwhile
                return stream, await self._send_and_read_head(stream, message, head=head)
        stream = await self._network.connect(
            self._host, self._port, tls=self._tls, server_name=self._server_name
        )
        return stream, await self._send_and_read_head(stream, message, head=head)

    @staticmethod
    async def _send_and_read_head(
        stream: ByteStream, message: bytes, *, head: bool
    ) -> ResponseParser:
        parser = ResponseParser(head=head)
        async with AsyncExitStack() as unless_answered:
            unless_answered.push_async_callback(stream.aclose)
            await stream.send_all(message)
            while not parser.begun:
                data = await stream.receive_some()
                if not data:
                    raise _NoAnswer(f"{stream.peer} has closed the connection instead of answering")
                parser.feed(data)
            unless_answered.pop_all()
        return parser

    async def aclose(self) -> None:
        """Close the idle connections, even if the task is cancelled."""
        async with AsyncExitStack() as stack:
            while self._idle:
                stack.push_async_callback(self._idle.pop(0).aclose)


class _NoAnswer(StreamBroken):
    """The server has closed the connection without a complete answer."""


@lru_cache(maxsize=256)
def client_context(
    authorities: str | None = None,
    *,
    verify: bool = True,
    certificate: tuple[str, str] | None = None,
    by_host_clock: bool = False,
) -> ssl.SSLContext:
    """Return a TLS context for connections to servers, cached by its arguments.

    It is cached, because its creation takes longer than a request, especially with the machine's
    certificate authorities.

    An authority needs no key usage, and may be an intermediate one; the name of a server must stand
    among its certificate's alternative names.

    Source: ``crypto/x509/verify.go`` of Go.

    Args:
        authorities: certificates in PEM; by default those that the machine trusts.
        verify: check the servers' certificates.
        certificate: the files of the client's own certificate and of its key, if it has one.
        by_host_clock: check the times of certificates by the clock of the host, not the machine's.

    Raises:
        OSError: ``authorities`` has no certificate, or a file cannot be used.
    """
    context = ssl.create_default_context(cadata=authorities)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.hostname_checks_common_name = False
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif by_host_clock:
        context.verify_flags |= BY_HOST_CLOCK
    if certificate is not None:
        context.load_cert_chain(*certificate)
    return context
