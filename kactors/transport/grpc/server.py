"""A gRPC server: finds the method of each call, over any stream of bytes.

Theory of operation
===================

A `Unary` method is a plain function that is called when its message has arrived, and answers the
`Call` immediately or later, without a task. A `Streaming` method gets a task. Protocol errors of a
client end its call or its connection. An unexpected exception of a method ends the call with code
INTERNAL, and the server reports it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from math import inf
from typing import Final, Protocol

import attrs

from kactors.errors import ungrouped
from kactors.runtime import Nursery, cancel_scope, current_time, open_nursery, sleep
from kactors.transport.grpc.call import Call, parse_timeout, whole_message
from kactors.transport.grpc.status import GrpcError, StatusCode
from kactors.transport.http.messages import Response
from kactors.transport.http2.carrier import ByteStream, Carrier
from kactors.transport.http2.connection import Http2Connection
from kactors.transport.http2.frames import Http2Limits, LatePings
from kactors.transport.http2.headers import HeaderBlock, Headers, encode_headers
from kactors.transport.http2.stream import Stream, StreamOwner

#: The period of the check for expired calls. Clients enforce deadlines, too.
_LOOK_SECONDS: Final = 0.25


@attrs.frozen
class ServerLimits:
    """Bounds of one client's connection.

    Attributes:
        message_bytes: the size of one message of a client.
        held_bytes: the size of a client's messages that are not complete, or not taken yet.
        unread_bytes: the size of answers that a client does not read; beyond that others are
            refused.
        http2: bounds of the protocol below.
    """

    message_bytes: int = 4 * 2**20
    held_bytes: int = 32 * 2**20
    unread_bytes: int = 64 * 2**20
    http2: Http2Limits = attrs.field(factory=Http2Limits)


class Method(Protocol):
    """Serves the calls of one path."""

    def begin(self, call: Call) -> None:
        """Handle the start of a call."""
        ...

    def take(self, call: Call, messages: list[bytes], *, ended: bool) -> None:
        """Handle the messages of a call as they arrive."""
        ...


@attrs.frozen
class Unary:
    """A method with one message each way: ``serve(call, message)`` is called and must not wait."""

    serve: Callable[[Call, bytes], None]

    def begin(self, call: Call) -> None:
        """Read the single request message of the call."""

    def take(self, call: Call, messages: list[bytes], *, ended: bool) -> None:
        """Serve the call when its message has arrived."""
        if not ended:
            call.keep(messages)
            return
        messages = call.take_kept() + messages
        if len(messages) == 1:
            self.serve(call, messages[0])
        else:
            problem = f"this method takes one message, not {len(messages)}"
            call.refuse(StatusCode.INTERNAL, problem)


@attrs.frozen
class Streaming:
    """A method with any number of messages: ``serve(call)`` runs as a task."""

    serve: Callable[[Call], Awaitable[None]]

    def begin(self, call: Call) -> None:
        """Start the task."""
        call.session.start(self._run, call)

    def take(self, call: Call, messages: list[bytes], *, ended: bool) -> None:
        """Buffer the messages for the task."""
        del ended
        call.keep(messages)

    async def _run(self, call: Call) -> None:
        """Serve a call, then finish it."""
        await self.serve(call)
        call.finish()


class GrpcServer:
    """A gRPC server: calls functions for the methods that clients name.

    Args:
        methods: the methods by path, ``/package.Service/Method``.
        on_bug: called with the unexpected errors that methods raise.
        pages: answers all other requests, by method and path; without it they get a 415.

    Attributes:
        pings: answers the pings of clients later, once it is set and runs; see the class.
    """

    def __init__(
        self,
        methods: Mapping[str, Method],
        *,
        limits: ServerLimits | None = None,
        on_bug: Callable[[Exception], None],
        pages: Callable[[str, str], Awaitable[Response]] | None = None,
    ) -> None:
        self.methods = methods
        self.pages = pages
        self.pings: LatePings | None = None
        self.limits = limits or ServerLimits()
        self.on_bug = on_bug

    async def serve(
        self, stream: ByteStream, *, peer: str = "", user: str = "", first: bytes = b""
    ) -> str:
        """Serve one client until its connection ends.

        Args:
            user: the name in its certificate.
            first: the bytes that were read from the connection before.

        Returns:
            What the client did wrong, or nothing.
        """
        async with open_nursery() as nursery:
            session = Session(self, nursery, peer, user)
            why = await Carrier(stream, session.connection).run(first)
            nursery.cancel_scope.cancel("the client has left")
        return why


class Session:
    """The calls of one client over one connection.

    Attributes:
        connection: the protocol below.
        limits: the limits of the server.
        peer: the address of the client.
        user: the name in its certificate.
        held_bytes: the size of messages that are not complete, or not taken yet.
    """

    def __init__(self, server: GrpcServer, nursery: Nursery, peer: str, user: str) -> None:
        self.connection = Http2Connection(self._accept, server.limits.http2)
        self.connection.late_pings = server.pings
        self.limits = server.limits
        self.peer = peer
        self.user = user
        self.held_bytes = 0
        self._server = server
        self._nursery = nursery
        self._timed: dict[Call, None] = {}
        self._keeps_time = False

    def start(self, async_fn: Callable[[Call], Awaitable[None]], call: Call) -> None:
        """Run the task of a call; it ends with the call, at the latest."""
        call.scope = cancel_scope()
        self._nursery.start_soon(self._run, async_fn, call, name=call.metadata[":path"])

    def forget(self, call: Call) -> None:
        """Record that a call is over."""
        self._timed.pop(call, None)

    async def _run(self, async_fn: Callable[[Call], Awaitable[None]], call: Call) -> None:
        """Run a call's handler, and send its error as the call's status."""
        assert call.scope is not None, "it was made with the task"
        with call.scope:
            try:
                await async_fn(call)
            except Exception as error:  # noqa: BLE001 - one call must not end the others
                error = ungrouped(error)
                if isinstance(error, GrpcError):
                    call.refuse(error.code, error.text)
                else:
                    self.report(call, error)

    def report(self, call: Call, bug: Exception) -> None:
        """End a call whose handler has raised an unexpected exception."""
        call.refuse(StatusCode.INTERNAL, f"{type(bug).__name__}: {bug}")
        self._server.on_bug(bug)

    def _accept(self, stream: Stream, headers: Headers) -> StreamOwner:
        """Find the method of a call that begins."""
        if headers.get(":method") != "POST" or not headers.get("content-type", "").startswith(
            "application/grpc"
        ):
            if self._server.pages is not None:
                self._nursery.start_soon(self._serve_page, self._server.pages, stream, headers)
            else:
                stream.send_headers(encode_headers([(":status", "415")]), end=True)
                self.connection.finish(stream)
            return _RefusedStream()
        path = headers.get(":path", "")
        method = self._server.methods.get(path)
        try:
            seconds = parse_timeout(headers.get("grpc-timeout"))
        except ValueError as problem:
            return self._refuse_call(stream, headers, StatusCode.INTERNAL, str(problem))
        if method is None:
            service, _, name = path.lstrip("/").partition("/")
            unknown = f"unknown method {name} for service {service}"
            return self._refuse_call(stream, headers, StatusCode.UNIMPLEMENTED, unknown)
        call = Call(self, stream, method, headers, inf)
        if seconds == inf and isinstance(method, Unary) and isinstance(headers, HeaderBlock):
            headers.serve = self._serve_whole  # the next call with these headers takes the shortcut
        if seconds != inf:
            call.deadline = current_time() + seconds
            self._timed[call] = None
            if not self._keeps_time:
                self._keeps_time = True
                self._nursery.start_soon(self._keep_time, name="deadlines")
        method.begin(call)
        return call

    async def _serve_page(
        self,
        pages: Callable[[str, str], Awaitable[Response]],
        stream: Stream,
        headers: Headers,
    ) -> None:
        """Answer a request that is not gRPC, such as a probe's."""
        page = await pages(headers.get(":method", ""), headers.get(":path", ""))
        if stream.is_open:
            fields = [
                (":status", str(page.status)),
                ("content-type", page.content_type),
                ("content-length", str(len(page.body))),
                *((name.decode().lower(), value.decode()) for name, value in page.headers),
            ]
            stream.send_headers(encode_headers(fields))
            stream.send_data(b"" if headers.get(":method") == "HEAD" else page.body)
            stream.end()

    def _serve_whole(self, stream: Stream, headers: HeaderBlock, data: bytes) -> None:
        """Serve a call of a `Unary` method, all of which has arrived, without a deadline."""
        method = self._server.methods[headers[":path"]]
        call = stream.owner = Call(self, stream, method, headers, inf)
        message = whole_message(data, self.limits.message_bytes)
        if message is None or not isinstance(method, Unary):
            call.on_data(data, ended=True)
            return
        try:
            method.serve(call, message)
        except GrpcError as error:
            call.refuse(error.code, error.text)
        except Exception as bug:  # noqa: BLE001 - one call must not end the others
            self.report(call, bug)

    def _refuse_call(self, stream: Stream, headers: Headers, code: int, text: str) -> StreamOwner:
        Call(self, stream, _NOTHING, headers, inf).refuse(code, text)
        return _RefusedStream()

    async def _keep_time(self) -> None:
        """End calls at their deadlines, as long as there are calls with deadlines."""
        while self._timed:
            await sleep(_LOOK_SECONDS)
            now = current_time()
            for call in [call for call in self._timed if call.deadline <= now]:
                call.expire()
        self._keeps_time = False


class _RefusedStream:
    """The owner of a refused stream, which ignores further data."""

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        pass

    def on_data(self, data: bytes, *, ended: bool) -> None:
        pass

    def on_reset(self, code: int) -> None:
        pass

    def on_room(self) -> None:
        pass


_NOTHING: Final = Unary(lambda _call, _message: None)
