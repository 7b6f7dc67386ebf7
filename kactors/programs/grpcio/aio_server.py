"""The server of `grpc.aio` and the contexts of its handlers, which the original has in its core.

The names and the arguments are those of ``grpc._cython.cygrpc``.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Iterator
from contextvars import copy_context
from functools import partial
from typing import Any, Final, NoReturn

import grpc
from grpc._cython import cygrpc
from grpc._server import _HandlerCallDetails

from kactors.programs.grpcio.aio_channel import Loop, drain, on_loop, receive, until
from kactors.programs.grpcio.calls import ServerCall
from kactors.programs.grpcio.engine import Engine
from kactors.programs.grpcio.servers import Server
from kactors.transport.grpc.status import StatusCode

_LOGGER: Final = logging.getLogger(cygrpc.__name__)
_KINDS: Final = (("unary_unary", "unary_stream"), ("stream_unary", "stream_stream"))


def auth_context() -> dict[str, list[bytes]]:
    """Return the properties of a connection without TLS."""
    return {"transport_security_type": [b"insecure"], "security_level": [b"TSI_SECURITY_NONE"]}


def _number(code: Any) -> int:
    if isinstance(code, grpc.StatusCode):
        return int(code.value[0])
    is_known = isinstance(code, int) and 0 <= code <= StatusCode.DATA_LOSS
    return int(code if is_known else StatusCode.UNKNOWN)


def _check_type(name: str, value: object, kind: type) -> None:
    if value is not None and not isinstance(value, kind):
        types = f"expected {kind.__name__}, got {type(value).__name__}"
        raise TypeError(f"Argument '{name}' has incorrect type ({types})")


class _ServicerContext:
    """The context of an asynchronous handler; see `grpc.aio.ServicerContext`."""

    # Like the originals, which are written in C, these classes take no further attributes.
    __slots__ = (
        "_abortion",
        "_call",
        "_callbacks",
        "_code",
        "_details",
        "_handler",
        "_loop",
        "_stopped",
        "_trailers",
    )

    def __init__(self, loop: Loop, call: ServerCall, stopped: asyncio.Future[None]) -> None:
        self._loop, self._call, self._stopped = loop, call, stopped
        self._handler: Any = None
        self._code: Any = None
        self._details = ""
        self._trailers: Any = ()
        self._abortion: BaseException | None = None
        self._callbacks: list[Callable[[Any], None]] = []

    def _check_running(self) -> None:
        if self._abortion is not None:
            raise self._abortion
        if self.done():
            raise cygrpc.UsageError("RPC already finished.")
        if self._stopped.done():
            raise cygrpc._ServerStoppedError("Server already stopped.")

    def _check_client(self) -> None:
        if self._call.is_cancelled:
            raise cygrpc.ExecuteBatchError("Failed grpc_call_start_batch: the call was cancelled")

    def _send(self, response: Any) -> None:
        serialize = self._handler.response_serializer
        response = response.encode() if isinstance(response, str) else response
        message = serialize(response) if serialize else response
        message = cygrpc.SendMessageOperation(message, 0)._message  # checks its type
        self._call.send_metadata()
        self._call.send(message)

    def _finish(self, code: int, details: str | None) -> None:
        self._call.finish(code, details or "", self._trailers)
        self._call.engine.flush()

    async def read(self) -> Any:
        self._check_running()
        message = await receive(self._loop, self._call)
        if not self._call.is_cancelled:
            self._check_running()
        if message is None:
            return cygrpc.EOF
        deserialize = self._handler.request_deserializer
        return deserialize(message) if deserialize else message

    async def write(self, message: Any) -> None:
        self._check_running()
        self._check_client()
        self._send(message)
        await drain(self._loop, self._call)

    async def send_initial_metadata(self, metadata: Any) -> None:
        self._check_running()
        self._check_client()
        if self._call.has_sent_metadata:
            raise cygrpc.UsageError("Send initial metadata failed: already sent")
        self._call.send_metadata(metadata)
        await until(self._loop, self._call.watch, self._call.is_sent)

    async def abort(self, code: Any, details: str = "", trailing_metadata: Any = ()) -> NoReturn:
        _check_type("details", details, str)
        _check_type("trailing_metadata", trailing_metadata, tuple)
        if self._abortion is not None:
            raise cygrpc.UsageError("Abort already called!")
        self._abortion = cygrpc.AbortError("Locally aborted.")
        cygrpc.raise_if_not_valid_trailing_metadata(trailing_metadata or ())
        self._code, self._details = code, details or self._details
        self._trailers = trailing_metadata or self._trailers
        self._check_client()
        if _number(code) == StatusCode.OK:
            self._call.engine.warn_of_missing(
                "grpc-abort-with-ok", "aborts a call with OK", "would never end the call"
            )
        self._finish(_number(code), self._details)
        raise self._abortion

    async def abort_with_status(self, status: Any) -> NoReturn:
        await self.abort(status.code, status.details, status.trailing_metadata)

    def set_trailing_metadata(self, metadata: Any) -> None:
        cygrpc.raise_if_not_valid_trailing_metadata(metadata)
        self._trailers = tuple(metadata)

    def trailing_metadata(self) -> Any:
        return self._trailers

    def invocation_metadata(self) -> Any:
        return self._call.metadata

    def set_code(self, code: Any) -> None:
        self._code = code

    def code(self) -> Any:
        return self._code

    def set_details(self, details: str) -> None:
        _check_type("details", details, str)
        self._details = details

    def details(self) -> str:
        return self._details

    def set_compression(self, compression: Any) -> None:
        if compression:
            self._call.engine.warn("grpc-compression", "gRPC's compression")

    def disable_next_message_compression(self) -> None:
        """Do nothing, because no message is compressed."""

    def peer(self) -> str:
        return self._call.peer

    def peer_identities(self) -> None:
        """Return nothing, because there is no TLS."""

    peer_identity_key = peer_identities
    auth_context = staticmethod(auth_context)

    def time_remaining(self) -> float | None:
        deadline = self._call.deadline
        return None if deadline is None else max(0, deadline - self._call.engine.wall_time())

    def add_done_callback(self, callback: Callable[[Any], None]) -> None:
        self._callbacks.append(callback)

    def done(self) -> bool:
        return self._abortion is not None or (self._call.is_over() and not self._call.is_cancelled)

    def cancelled(self) -> bool:
        return self._code is not None and _number(self._code) == StatusCode.CANCELLED


class _SyncServicerContext:
    """The context of a handler that runs in the server's pool of threads."""

    __slots__ = ("_callbacks", "_context", "_has_sent_metadata", "_has_yielded")

    def __init__(self, context: _ServicerContext) -> None:
        self._context = context
        self._callbacks: list[Callable[[], None]] = []
        self._has_sent_metadata = False
        self._has_yielded = False

    def __getattr__(self, name: str) -> Any:
        original = cygrpc._SyncServicerContext
        if not hasattr(original, name):
            kind = f"{original.__module__}.{original.__name__}"
            raise AttributeError(f"{kind!r} object has no attribute {name!r}")
        return getattr(self._context, name)

    def _run(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(coroutine, self._context._loop)

    def abort(self, code: Any, details: str = "", trailing_metadata: Any = ()) -> None:
        """End the call; as in the original, the handler goes on."""
        _check_type("details", details, str)
        _check_type("trailing_metadata", trailing_metadata, tuple)
        if self._has_yielded:
            self._context._call.engine.warn_of_missing(
                "grpc-abort-after-yield",
                "aborts a call of `grpc.aio` after a synchronous `yield`",
                "may never end the call",
            )
        self._run(self._context.abort(code, details, trailing_metadata)).exception()

    def send_initial_metadata(self, metadata: Any) -> None:
        # In the original, this races with the metadata that go out with the first response.
        if self._has_yielded and not self._has_sent_metadata:
            self._context._call.engine.warn_of_missing(
                "grpc-metadata-after-yield",
                "sends the initial metadata of a call of `grpc.aio` after a synchronous `yield`",
                "may never end the call",
            )
        self._run(self._context.send_initial_metadata(metadata)).result()
        self._has_sent_metadata = True

    def add_callback(self, callback: Callable[[], None]) -> None:
        self._callbacks.append(callback)

    def _requests(self) -> Iterator[Any]:
        while (request := self._run(self._context.read()).result()) is not cygrpc.EOF:
            yield request

    def _responses(self, responses: Iterable[Any]) -> Iterator[Any]:
        for response in responses:
            self._has_yielded = True
            yield response


class _MessageReceiver:
    """The requests of a call; as in the original a generator, which an error in a wait ends."""

    __slots__ = ("_context", "_generator")

    def __init__(self, context: _ServicerContext) -> None:
        self._context = context
        self._generator: AsyncIterator[Any] | None = None

    async def _receive(self) -> AsyncIterator[Any]:
        while (request := await self._context.read()) is not cygrpc.EOF:
            yield request

    def __aiter__(self) -> AsyncIterator[Any]:
        self._generator = self._generator or self._receive()
        return self._generator

    async def __anext__(self) -> Any:
        return await anext(aiter(self))


class AioServer:
    """A server that runs a task for each call."""

    def __init__(
        self,
        engine: Engine,
        loop: Loop,
        pool: Any,
        handlers: Iterable[Any],
        interceptors: Iterable[Any] | None,
        options: Any,
        calls_max: int | None,
    ) -> None:
        if calls_max is not None and calls_max <= 0:
            raise ValueError("maximum_concurrent_rpcs should be a positive integer")
        self._pool, self._calls_max = pool, calls_max
        self._server = Server(engine, options, self._on_call)
        self._loop = loop
        self._generic = list(handlers)
        self._registered: dict[str, Any] = {}
        self._interceptors = tuple(interceptors or ())
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._variables = copy_context()
        self._has_started = self._is_stopping = self._was_wait_cancelled = False
        self._stopped = loop.create_future()
        self.add_insecure_port = self.add_secure_port = self._server.add_port

    def add_generic_rpc_handlers(self, handlers: Iterable[Any]) -> None:
        """Add objects that find the handler for a call."""
        self._generic += handlers

    def add_registered_method_handlers(self, handlers: dict[str, Any]) -> None:
        """Add handlers by the names of their methods."""
        self._registered |= handlers

    def is_running(self) -> bool:
        """Return whether the server has started, and neither it nor its process has ended."""
        return self._has_started and not (self._is_stopping or self._server.engine.process.dead)

    async def start(self) -> None:
        """Begin to take calls."""
        if self._is_stopping:
            raise cygrpc.UsageError("Server not in ready state")
        if not self._has_started:
            self._has_started, self._variables = True, copy_context()
            self._server.start()
            await asyncio.sleep(0)

    async def shutdown(self, grace: float | None) -> None:
        """Take no more calls, and cancel those that are not over after some seconds."""
        if not self._has_started:
            return
        if not self._is_stopping:
            self._is_stopping = True
            self._server.stop(partial(self._soon, self._stopped.set_result, None))
        if grace is None or await self.wait_for_termination(grace):
            self._server.cancel_calls()
            await self.wait_for_termination(None)

    async def wait_for_termination(self, timeout: float | None) -> bool:
        """Wait until the server has stopped; return whether the time has run out first."""
        if self._was_wait_cancelled:  # the original does not shield the future that all waits share
            raise asyncio.CancelledError
        try:
            return not (await asyncio.wait([self._stopped], timeout=timeout))[0]
        except asyncio.CancelledError:
            self._was_wait_cancelled |= timeout is None and not self._stopped.done()
            raise

    def _soon(self, function: Callable[..., None], argument: object) -> None:
        if not self._loop.is_closed():
            self._loop.call_soon_threadsafe(function, argument, context=self._variables)

    def _on_call(self, call: ServerCall) -> None:
        self._soon(self._start_task, call)

    def _start_task(self, call: ServerCall) -> None:
        context = _ServicerContext(self._loop, call, self._stopped)
        if self._calls_max is not None and len(self._tasks) >= self._calls_max:
            context._finish(StatusCode.RESOURCE_EXHAUSTED, "Concurrent RPC limit exceeded!")
            return
        task = self._loop.create_task(self._serve(context))
        self._tasks[task] = None
        task.add_done_callback(partial(self._end_task, context))

        def cancel_task() -> None:
            if call.is_reading:  # as in the original, the read returns EOF first, in two turns
                self._loop.call_soon(lambda: self._loop.call_soon(task.cancel))
            else:
                task.cancel()

        cancel_if_cancelled = on_loop(self._loop, lambda: call.is_cancelled, cancel_task)
        call.watch(lambda: cancel_if_cancelled() or call.is_over())

    def _end_task(self, context: _ServicerContext, task: asyncio.Task[None]) -> None:
        del self._tasks[task]
        try:
            while context._callbacks:
                context._callbacks.pop(0)(context)
        except Exception:
            _LOGGER.exception("Error in callback for method [%s]", context._call.method)

    async def _serve(self, context: _ServicerContext) -> None:
        call = context._call
        try:
            details = _HandlerCallDetails(call.method, call.metadata)
            context._handler = await self._find_handler(0, details)
            if context._handler is None:
                context._finish(StatusCode.UNIMPLEMENTED, "Method not found!")
            else:
                await self._run_handler(context)
        except cygrpc._ServerStoppedError:
            _LOGGER.warning("Aborting method [%s] due to server stop.", call.method)
        except Exception as error:
            kind = type(error)
            if error is context._abortion or (
                kind is cygrpc.ExecuteBatchError and call.is_cancelled
            ):
                return
            _LOGGER.exception(
                "Unexpected [%s] raised by servicer method [%s]", kind.__name__, call.method
            )
            code = _number(context._code or StatusCode.OK) or StatusCode.UNKNOWN
            context._finish(code, f"Unexpected {kind}: {error}")

    async def _find_handler(self, position: int, details: Any) -> Any:
        if position < len(self._interceptors):
            proceed = partial(self._find_handler, position + 1)
            return await self._interceptors[position].intercept_service(proceed, details)
        if details.method in self._registered:
            return self._registered[details.method]
        return next(filter(None, (generic.service(details) for generic in self._generic)), None)

    async def _run_handler(self, context: _ServicerContext) -> None:
        handler = context._handler
        streams = bool(handler.response_streaming)
        function = getattr(handler, _KINDS[bool(handler.request_streaming)][streams])
        request = _MessageReceiver(context) if handler.request_streaming else await context.read()
        if request is cygrpc.EOF:
            return
        response = None
        if inspect.iscoroutinefunction(function):
            response = await function(request, context)
        elif inspect.isasyncgenfunction(function):
            async for message in function(request, context):
                await context.write(message)
        else:
            response = await self._run_in_pool(function, request, context)
        context._check_running()
        code = _number(context._code or StatusCode.OK)
        if not streams and code == StatusCode.OK:
            context._send(response)
        context._finish(code, context._details)

    async def _run_in_pool(self, function: Any, request: Any, context: _ServicerContext) -> Any:
        blocking = _SyncServicerContext(context)
        requests = blocking._requests() if isinstance(request, _MessageReceiver) else request
        if context._handler.response_streaming:
            # As in the original, only the iteration is in the pool, and no callback is called.
            stream = blocking._responses(function(requests, blocking))
            async for message in cygrpc.generator_to_async_generator(
                stream, self._loop, self._pool
            ):
                await context.write(message)
            return None
        response = await self._loop.run_in_executor(self._pool, function, requests, blocking)
        for callback in blocking._callbacks:
            callback()
        return response
