"""The classes of grpcio's core that the channels of `grpc.aio` use.

The names and the arguments are those of ``grpc._cython.cygrpc``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

import grpc
from grpc._cython import cygrpc

from kactors.programs.grpcio.calls import INVALID_METADATA, Call, ClientCall, Status
from kactors.programs.grpcio.channels import Channel
from kactors.programs.grpcio.engine import Action, Engine
from kactors.transport.grpc.status import StatusCode

Loop = asyncio.AbstractEventLoop


def on_loop(loop: Loop, condition: Callable[[], bool], action: Action) -> Callable[[], bool]:
    """Return a watcher that has a loop call a function once a condition holds."""

    def check() -> bool:
        if (holds := condition()) and not loop.is_closed():
            loop.call_soon_threadsafe(action)
        return holds

    return check


async def until(loop: Loop, watch: Callable[..., None], condition: Callable[[], bool]) -> None:
    """Wait until a condition holds; as in the original, always for at least one turn."""
    future = loop.create_future()

    def resolve() -> None:
        if not future.done():
            future.set_result(None)

    watch(on_loop(loop, condition, resolve))
    await future


async def receive(loop: Loop, call: Call) -> bytes | None:
    """Return the next message of a call; None after the last, or while another read waits."""

    def drop_message() -> bool:
        if has_arrived := call.can_receive():
            call.receive()
        return has_arrived

    if call.is_reading:
        return None
    call.is_reading = True
    try:
        await until(loop, call.watch, call.can_receive)
    except asyncio.CancelledError:
        call.watch(drop_message)  # the original cannot take a read back
        raise
    message = call.receive()
    call.engine.flush()
    return message


async def drain(loop: Loop, call: Call) -> None:
    """Wait until a message was sent; fail if its call ends while flow control holds it back."""
    call.engine.flush()
    was_blocked, is_lost = call.is_blocked(), False

    def is_sent() -> bool:
        nonlocal is_lost
        is_lost = was_blocked and call.is_over()  # now, because the loop may go on much later
        return call.is_sent()

    if call.is_writing:
        call.engine.warn_of_missing(
            "grpc-concurrent-writes", "writes to a call during another write", "may fail the call"
        )
    call.is_writing = True
    await until(loop, call.watch, is_sent)
    call.is_writing = False
    if is_lost:
        raise cygrpc.ExecuteBatchError('Failed "execute_batch": the call has ended')


class AioChannel:
    """A channel of `grpc.aio`."""

    def __init__(
        self, engine: Engine, target: bytes, options: Any, credentials: object, loop: Loop
    ) -> None:
        self._channel = Channel(engine, target, options, credentials)
        self._is_closing = False
        self.loop, self.target = loop, target
        self.check_connectivity_state = self._channel.check_state

    def get_registered_call_handle(self, _method: bytes) -> int:
        """Return 0, because the handle only saves the original some work."""
        return 0

    async def watch_connectivity_state(self, last: int, _deadline: None) -> bool:
        """Wait for another state than ``last``."""
        channel = self._channel
        if self.closed():
            raise cygrpc.UsageError("Channel is closed.")
        if channel.state == last:
            await until(self.loop, channel.watchers.append, lambda: channel.state != last)
        return True

    def closing(self) -> None:
        """Refuse further calls."""
        self._is_closing = True

    def close(self) -> None:
        """Refuse further calls; the present ones go on, because a finalizer calls this too."""
        self._is_closing = True
        self._channel.release()

    def closed(self) -> bool:
        """Return whether the channel refuses calls."""
        return self._is_closing

    def call(
        self, method: bytes, deadline: float | None, credentials: object, waits: bool, *_: object
    ) -> _AioCall:
        """Return a call that has not started yet."""
        if self.closed():
            raise cygrpc.UsageError("Channel is closed.")
        call = self._channel.new_call(method, deadline, credentials)
        return _AioCall(self, call, deadline, wait_for_ready=bool(waits))


class _AioCall:
    """A call, whose status changes only in a turn of its loop."""

    def __init__(
        self, channel: AioChannel, call: ClientCall, deadline: float | None, *, wait_for_ready: bool
    ) -> None:
        self._channel, self._loop, self._call = channel, channel.loop, call
        self._deadline, self._waits = deadline, wait_for_ready
        self._status: Any = None
        self._callbacks: list[Action] = []
        self._is_locally_cancelled = False

    def __repr__(self) -> str:
        if self._status is None:
            return "<_AioCall object>"
        code = grpc.StatusCode[StatusCode(self._status.code()).name]
        details = self._status.details()
        return (
            f'<_AioCall of RPC that terminated with:\n\tstatus = {code}\n\tdetails = "{details}"\n>'
        )

    @property
    def _initial_metadata(self) -> Any:
        return self._call.metadata or ()

    async def _until(self, condition: Callable[[], bool]) -> None:
        await until(self._loop, self._call.watch, condition)

    def _take_status(self) -> None:
        status: Status | None = self._call.status
        if self._status is None and status is not None:
            self._status = cygrpc.AioRpcStatus(
                status.code, status.details, status.metadata, status.debug_text
            )
            while self._callbacks:
                self._callbacks.pop(0)()

    def _end(self, code: int, details: str) -> None:
        call = self._call
        if not call.engine.process.dead:  # finalizers cancel calls, too
            call.cancel(code, details)
            call.status = Status(int(code), details)  # even if the server's has just arrived
            call.engine.flush()
            self._take_status()

    def cancel(self, details: str) -> None:
        self._is_locally_cancelled = True
        self._end(StatusCode.CANCELLED, details)

    def set_internal_error(self, _error: str) -> None:
        self._status = None  # as in the original, the true status is lost
        self._end(StatusCode.INTERNAL, "Internal error from Core")

    def add_done_callback(self, callback: Action) -> None:
        if self.done():
            callback()
        else:
            self._callbacks.append(callback)

    def time_remaining(self) -> float | None:
        if self._deadline is None:
            return None
        return max(0, self._deadline - self._call.engine.wall_time())

    def done(self) -> bool:
        return self._status is not None

    def cancelled(self) -> bool:
        return self.done() and self._status.code() == StatusCode.CANCELLED

    def is_ok(self) -> bool:
        return self.done() and self._status.code() == StatusCode.OK

    def is_locally_cancelled(self) -> bool:
        return self._is_locally_cancelled

    async def status(self) -> Any:
        if self._status is None:
            await self._until(self._call.is_over)
            self._take_status()
        return self._status

    async def initial_metadata(self) -> Any:
        if not self._call.has_metadata():
            await self._until(self._call.has_metadata)
        return self._initial_metadata

    async def receive_serialized_message(self) -> Any:
        message = await receive(self._loop, self._call)
        return cygrpc.EOF if message is None else message

    async def send_serialized_message(self, message: bytes) -> None:
        call = self._call
        if call.outcome is not None and call.messages and not call.is_reading:
            raise cygrpc.ExecuteBatchError('Failed "execute_batch": the call has ended')
        call.send(_checked(message))
        await drain(self._loop, call)

    async def send_receive_close(self) -> None:
        self._call.end_output()
        await self._until(self._call.is_sent)

    def _start_with(self, request: bytes, metadata: Any) -> None:
        self._call.start(metadata, wait_for_ready=self._waits, request=_checked(request))
        self._call.end_output()

    async def _response(self) -> bytes | None:
        response = await receive(self._loop, self._call)
        self._take_status()
        await self.status()
        return response

    async def _open_requests(self, metadata: Any, on_sent: Action) -> None:
        self._call.start(metadata, wait_for_ready=self._waits)
        await self._until(self._call.is_sent)
        self._take_status()
        on_sent()

    async def _open_responses(self) -> None:
        self._call.watch(on_loop(self._loop, self._call.is_over, self._take_status))
        await self._until(self._call.has_metadata)  # a call that has failed at once is done by then

    async def unary_unary(self, request: bytes, metadata: Any, *_: object) -> bytes | None:
        self._start_with(request, metadata)
        if self._call.status == INVALID_METADATA:
            raise cygrpc.ExecuteBatchError('Failed "execute_batch": invalid metadata')
        return await self._response()

    async def initiate_unary_stream(self, request: bytes, metadata: Any, *_: object) -> None:
        self._start_with(request, metadata)
        await self._open_responses()

    async def stream_unary(self, metadata: Any, on_sent: Action, *_: object) -> bytes | None:
        await self._open_requests(metadata, on_sent)
        return await self._response()

    async def initiate_stream_stream(self, metadata: Any, on_sent: Action, *_: object) -> None:
        await self._open_requests(metadata, on_sent)
        await self._open_responses()


def _checked(message: bytes | None) -> bytes:
    """Return a message; as in the original, an empty one if its serializer has failed."""
    return bytes(cygrpc.SendMessageOperation(message, 0)._message)
