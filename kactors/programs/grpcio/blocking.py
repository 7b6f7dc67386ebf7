"""The classes of grpcio's core that its blocking interface uses: batches and their queues.

The Python layer starts a batch of operations on a call, and later takes an event with their results
from a queue. The names and the arguments are those of ``grpc._cython.cygrpc``.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

from grpc._cython import cygrpc

from kactors.programs.grpcio import channels, servers
from kactors.programs.grpcio.calls import Call, ClientCall, ServerCall
from kactors.programs.grpcio.engine import Engine, Queue
from kactors.programs.grpcio.settings import refuse

_KINDS: Final = cygrpc.OperationType
_RECEIVE_MESSAGE: Final = _KINDS.receive_message
_READY: Final = {
    _KINDS.send_initial_metadata: "is_sent",
    _KINDS.send_message: "is_sent",
    _KINDS.send_close_from_client: "is_sent",
    _KINDS.send_status_from_server: "is_over",
    _KINDS.receive_initial_metadata: "has_metadata",
    _KINDS.receive_message: "can_receive",
    _KINDS.receive_status_on_client: "is_over",
    _KINDS.receive_close_on_server: "is_over",
}
"""For each kind of operation, the method of a call that tells whether it is complete."""
_NO_DEADLINE: Final = float(2**63)
#: In the original, a handler's read may end cleanly before the call's cancellation is known.
_LATE_CANCEL_CHANCE, _LATE_CANCEL_SECONDS = 0.25, 0.001


class Event(NamedTuple):
    """An event of a queue; the last three fields are those of a new call at a server."""

    tag: Any = None
    batch_operations: Any = ()
    success: bool = True
    completion_type: int = cygrpc.CompletionType.operation_complete
    call: Any = None
    call_details: Any = None
    invocation_metadata: Any = None


_TIMEOUT: Final = Event(success=False, completion_type=cygrpc.CompletionType.queue_timeout)


class _CallDetails(NamedTuple):
    method: bytes
    host: bytes
    deadline: float


class _Result:
    """The result of an operation."""

    __slots__ = ("_call", "kind", "received")

    def __init__(self, call: Any, kind: int) -> None:
        self._call, self.kind = call, kind
        self.received: bytes | None = None

    def type(self) -> int:
        return self.kind

    def message(self) -> bytes | None:
        return self.received

    def initial_metadata(self) -> Any:
        return self._call.metadata or ()

    def trailing_metadata(self) -> Any:
        return self._call.status.metadata

    def code(self) -> Any:
        return self._call.status.code

    def details(self) -> Any:
        return self._call.status.details

    def error_string(self) -> str:
        return str(self._call.status.debug_text)

    def cancelled(self) -> Any:
        return self._call.is_cancelled


def _start_batch(call: Any, operations: Iterable[Any], queue: Queue, tag: object) -> None:
    """Start operations, in the order of the protocol; put an event into a queue after the last."""
    by_kind = {operation.type(): operation for operation in operations}
    sending = by_kind.get(_KINDS.send_message)
    message = None if sending is None else sending._message
    headers = by_kind.get(_KINDS.send_initial_metadata)
    if headers is not None and isinstance(call, ClientCall):
        waits = bool(headers._flags & cygrpc.InitialMetadataFlags.wait_for_ready)
        call.start(headers._initial_metadata, wait_for_ready=waits, request=message)
    else:
        if headers is not None:
            call.send_metadata(headers._initial_metadata)
        if message is not None:
            call.send(message)
    if _KINDS.send_close_from_client in by_kind:
        call.end_output()
    if (status := by_kind.get(_KINDS.send_status_from_server)) is not None:
        call.finish(status._code, status._details, status._trailing_metadata)
    results = [_Result(call, kind) for kind in by_kind]
    pending = results[::-1]
    call.is_reading |= _RECEIVE_MESSAGE in by_kind

    def complete() -> bool:
        while pending:
            if not getattr(call, _READY[pending[-1].kind])():
                return False
            if (result := pending.pop()).kind == _RECEIVE_MESSAGE:
                result.received = call.receive()
        races = call.is_reading and _KINDS.receive_close_on_server in by_kind and call.is_cancelled
        if races and call.engine.random.random() < _LATE_CANCEL_CHANCE:
            call.engine.after(_LATE_CANCEL_SECONDS, lambda: queue.put(Event(tag, results)))
        else:
            queue.put(Event(tag, results))
        return True

    call.watch(complete)


class _ClientCall:
    """A call whose events go to a queue of its own, or to that of its channel."""

    def __init__(self, call: ClientCall, queue: Queue, batches: Iterable[Any]) -> None:
        self._call, self._queue = call, queue
        self._due = 0
        call.queue = queue
        for operations, tag in batches:
            self._start(operations, tag)

    def _start(self, operations: Iterable[Any], tag: object) -> None:
        self._due += 1
        _start_batch(self._call, operations, self._queue, (self, tag))

    def operate(self, operations: Iterable[Any], tag: object) -> bool:
        """Start a batch, unless the call's last event was taken; return whether it has started."""
        if self._due:
            self._start(operations, tag)
        return self._due > 0

    def cancel(self, code: int, details: str) -> None:
        """End the call with a status."""
        _cancel(self._call, code, details)

    def next_event(self) -> Event:
        """Wait for the next event."""
        return _next_event(self._queue)


def _next_event(queue: Queue) -> Event:
    event = queue.get()
    call, tag = event.tag
    call._due -= 1
    return Event(tag, event.batch_operations)


def _cancel(call: Call, *status: Any) -> None:
    if not call.engine.process.dead:  # finalizers cancel calls, too
        call.cancel(*status)
        call.engine.flush()


class Channel:
    """A channel of the blocking interface."""

    def __init__(self, engine: Engine, target: bytes, options: Any, credentials: object) -> None:
        self._channel = channels.Channel(engine, target, options, credentials)
        self._target = target
        self._queue = Queue(engine)
        self.check_connectivity_state = self._channel.check_state
        self.close = self._channel.close

    def target(self) -> bytes:
        """Return the target."""
        return self._target

    def get_registered_call_handle(self, _method: bytes) -> None:
        """Return nothing, because the handle only saves the original some work."""

    def _call(self, queue: Queue, *arguments: Any) -> _ClientCall:
        _flags, method, _host, deadline, _metadata, credentials, batches, *_ = arguments
        if self._channel.state is channels.State.SHUTDOWN:
            raise ValueError("Cannot invoke RPC on closed channel!")
        return _ClientCall(self._channel.new_call(method, deadline, credentials), queue, batches)

    def segregated_call(self, *arguments: Any) -> _ClientCall:
        """Start a call that has its own queue."""
        return self._call(Queue(self._channel.engine), *arguments)

    def integrated_call(self, *arguments: Any) -> _ClientCall:
        """Start a call whose events `next_call_event` returns."""
        return self._call(self._queue, *arguments)

    def next_call_event(self) -> Event:
        """Wait for the next event of any call without a queue of its own."""
        return _next_event(self._queue)

    def watch_connectivity_state(self, last: int, deadline: float) -> Event:
        """Wait for another state than ``last``, or until a time."""
        channel, queue = self._channel, Queue(self._channel.engine)

        def notify() -> bool:
            queue.put(None)
            return False

        channel.watchers.append(notify)
        if channel.state == last:
            queue.get(deadline)
        channel.watchers.remove(notify)
        return Event(success=channel.state != last)


class CompletionQueue(Queue):
    """The queue of a server."""

    def poll(self, deadline: float | None = None) -> Event:
        """Wait for the next event, or until a time."""
        return self.get(deadline) or _TIMEOUT


class _ServerCall:
    """A call that a server has taken."""

    def __init__(self, call: ServerCall, queue: Queue) -> None:
        self._call, self._queue = call, queue
        self._has_status = False

    def start_server_batch(self, operations: Sequence[Any], tag: object) -> None:
        """Start a batch, unless it has a second status, as after a request that is unreadable."""
        if any(operation.type() == _KINDS.send_status_from_server for operation in operations):
            if self._has_status:
                return
            self._has_status = True
        _start_batch(self._call, operations, self._queue, tag)

    def take_request(self, deserialize: Callable[[bytes], Any] | None) -> Any:
        """Remove and return the next request; None if it has not arrived or is not readable."""
        call, request = self._call, None
        with suppress(Exception):  # grpcio meets the error again, and reports it
            request = deserialize(call.messages[0]) if deserialize else call.messages[0]
        if request is not None and call.receive() is None:
            request = None
        call.engine.flush()
        return request

    def cancel(self) -> None:
        """Cancel the call."""
        _cancel(self._call)

    def peer(self) -> str:
        """Return the client's address."""
        return self._call.peer


class Server:
    """A server of the blocking interface, which matches calls with the requests for them."""

    def __init__(self, engine: Engine, options: Any, xds: bool = False) -> None:
        if xds:
            refuse(engine.process, "gRPC's xDS", "leave out `xds=True`")
        self._server = servers.Server(engine, options, self._on_call)
        self._queue = Queue(engine)
        #: Both are by the registered method, and None stands for all others.
        self._tags: dict[str | None, deque[object]] = {None: deque()}
        self._calls: defaultdict[str | None, deque[ServerCall]] = defaultdict(deque)
        self.add_http2_port = self._server.add_port
        self.start = self._server.start
        self.cancel_all_calls = self._server.cancel_calls

    def register_completion_queue(self, queue: Queue) -> None:
        """Set the queue for all events."""
        self._queue = self._server.queue = queue

    def register_method(self, method: str) -> None:
        """Keep the calls of a method for `request_registered_call`."""
        self._tags[method] = deque()

    def request_call(self, call_queue: Queue, queue: Queue, tag: object) -> None:
        """Ask for the next call of a method that is not registered."""
        self.request_registered_call(call_queue, queue, None, tag)

    def request_registered_call(self, _: Queue, __: Queue, method: str | None, tag: object) -> None:
        """Ask for the next call of a method."""
        self._tags[method].append(tag)
        self._match(method)

    def _on_call(self, call: ServerCall) -> None:
        method = call.method if call.method in self._tags else None
        self._calls[method].append(call)
        self._match(method)

    def _match(self, method: str | None) -> None:
        calls, tags = self._calls[method], self._tags[method]
        while calls and tags:
            call = calls.popleft()
            deadline = call.deadline or _NO_DEADLINE
            self._queue.put(
                Event(
                    tags.popleft(),
                    call=_ServerCall(call, self._queue),
                    call_details=_CallDetails(call.method.encode(), call.host.encode(), deadline),
                    invocation_metadata=call.metadata,
                )
            )

    def shutdown(self, queue: Queue, tag: object) -> None:
        """Take no more calls, and put an event into a queue when the present ones are over."""
        for method, tags in self._tags.items():
            while tags:
                queue.put(Event(tags.popleft(), success=False))
            while self._calls[method]:
                self._calls[method].popleft().cancel()
        self._server.stop(lambda: queue.put(Event(tag)))

    def destroy(self) -> None:
        """Do nothing, because `shutdown` has released everything."""
