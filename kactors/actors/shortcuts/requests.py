"""Requests over healthy links: no bytes, no timers unless they take long, and reused tasks."""

from __future__ import annotations

from collections.abc import Coroutine
from contextvars import copy_context
from functools import partial
from math import inf
from typing import Any, Final

from kactors.actors.dispatch import AsyncRequests, BoundHandler, LaterRequests
from kactors.actors.errors import DeadlineExceededError
from kactors.actors.large_messages import LargeAnswer
from kactors.actors.outgoing import REQUEST_TIMEOUT, Outgoing, decode_answer
from kactors.actors.peers import Peer
from kactors.actors.pending_reply import PendingReply, encode_failure, report_handler_error
from kactors.actors.shortcuts.ways import ALWAYS, FITNESS, NEVER, SWEEP_NS, Shortcuts, Way, sealed
from kactors.actors.turns import TURN
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.contexts import OWNER
from kactors.runtime.interface import current
from kactors.runtime.sim.cancel import SimCancelScope
from kactors.runtime.sim.errors import Cancelled
from kactors.runtime.sim.kernel import Kernel
from kactors.runtime.sim.waiter import SimWaiter
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.wire import DEFAULT_LIMITS, tag_of
lazy from kactors.actors.life import Life
lazy from kactors.actors.system import System

#: A request with less time could miss its deadline before a sweep gives it a timer.
_SECONDS_MIN: Final = 2 * SWEEP_NS / NANOSECONDS
#: A message with a larger ``body`` is encoded, so that the limits of envelopes apply to it.
_BODY_BYTES_MAX: Final = 1 << 20
#: The number of tasks that wait for the next request of one handler.
_IDLE_MAX: Final = 8

# Looked up once: a member of an enumeration costs more than all else in a line.
_REQUEST, _REPLY = Kind.REQUEST, Kind.REPLY
# Makes an envelope of a tuple of its fields, twice as fast as the class itself.
_new = tuple.__new__


class Call:
    """A request on a shortcut, from its sending to its answer.

    Attributes:
        header: its envelope, without a payload.
        message: the request, and later the answer.
        timeout_at: when the requester gives up, by its clock; infinite if its scope decides.
        scope: that of the handler, while one runs.
        is_timed: whether a sweep has passed, so that a handler needs its timer from the start.
    """

    __slots__ = (
        "flow",
        "header",
        "is_timed",
        "message",
        "peer",
        "scope",
        "timeout_at",
        "waiter",
        "way",
    )

    def __init__(
        self, way: Way, header: Envelope, message: Any, waiter: SimWaiter, timeout_at: float
    ) -> None:
        self.way = way
        self.header = header
        self.message = message
        self.waiter = waiter
        self.timeout_at = timeout_at
        self.scope: SimCancelScope | None = None
        self.is_timed = False
        self.peer: Peer
        self.flow = way.carry(header, message, Call.arrive, self)

    def set_timers(self) -> None:
        """Let the deadlines of the requester and of the handler take effect, if they still wait."""
        self.is_timed = True
        task = self.waiter.task
        if task is not None and self.timeout_at != inf:
            now = task.host.clock.monotonic_ns() / NANOSECONDS
            self.waiter.move_deadline(self.timeout_at - now)
        if self.scope is not None:
            self.scope.start_timer()

    def arrive(self) -> None:
        """Give the request to its handler, or to the host's receiver if anything is unusual."""
        way, header = self.way, self.header
        if way.is_received():
            system = way.world_host.system
            cell = system.cells.get(header.target.name)
            bound = cell and cell.handlers and cell.handlers.get(type(self.message))
            if bound:
                server = bound.shortcut or _server_of(bound)
                peer = system.receiver.peers.find(header.source.host, header.source_incarnation)
                if server is not None and peer is not None and server.life.overloaded() is None:
                    self.peer = peer
                    self.message = way.hand_over(header, self.message, self.flow)
                    bound.received += 1
                    server.life.serving += 1
                    server.take(self)
                    return
        way.route.arrive_as(sealed(header, self.message), self.flow)

    def answer(self, system: System, answer: Any) -> None:
        """Send the answer back.

        Raises:
            AnswerTooLargeError, WireError: as `Sender.reply`.
        """
        back, sender = self.way.back, system.sender
        fitness = FITNESS[type(answer)]
        if fitness != ALWAYS and (fitness == NEVER or len(answer.body) > _BODY_BYTES_MAX):
            # With its payload, by which a plain answer is checked.
            sender.reply(sealed(self.header, self.message), answer)
            return
        if sender.silent or not back.is_open():
            sender.reply(self.header, answer)
            return
        _, source, life, target, _, number, _, _, _ = self.header
        header = _new(
            Envelope, (_REPLY, target, system.incarnation, source, life, number, 0, -1, b"")
        )
        self.header, self.message = header, answer
        self.flow = back.carry(header, answer, Call.come_back, self)

    def come_back(self) -> None:
        """Wake the requester with the answer."""
        back, header = self.way.back, self.header
        if self.waiter.task is not None and back.is_received():
            self.message = back.hand_over(header, self.message, self.flow)
            self.waiter.wake(self)
        else:
            back.route.arrive_as(sealed(header, self.message), self.flow)


class _Reply(PendingReply[Any]):
    """The handle for the reply to a `Call`; errors take the ordinary way."""

    __slots__ = ("_call",)

    def __init__(self, life: Life, call: Call) -> None:
        self._life: Life = life
        self._request = call.header
        self._call = call
        life.owed[self] = None

    @property
    def payload(self) -> None:
        """None, because the request was not encoded."""

    def _send_answer(self, answer: object) -> None:
        """Send the answer over the shortcut, if that is still open."""
        self._call.answer(self._life.system, answer)
        if self in self._life.owed:  # a hook on the answer may have crashed the host
            self._mark_answered()


class _LaterServer:
    """Serves calls with a handler that answers through a `PendingReply`."""

    def __init__(self, bound: BoundHandler) -> None:
        self.life = bound.life
        self._bound = bound

    def take(self, call: Call) -> None:
        """Call the handler."""
        reply = _Reply(self.life, call)
        try:
            self.life.call(self._bound.method, call.message, reply)
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, unless it travels
            report_handler_error(self.life, reply, error)


class _AsyncServer:
    """Serves calls with an async handler, like `AsyncRequests`; a task serves many in turn."""

    def __init__(self, bound: BoundHandler, kernel: Kernel) -> None:
        self.life = bound.life
        self._bound = bound
        self._kernel = kernel
        self._idle: list[SimWaiter] = []

    def take(self, call: Call) -> None:
        """Give a call to an idle task, or to a new one."""
        idle = self._idle
        if not (idle and idle.pop().wake(call)):
            self.life.start_task(self._serve, call, name=self._bound.name)

    async def _serve(self, call: Call) -> None:  # noqa: PLR0912 - a helper would cost a call
        """Serve calls until one is cancelled, or enough other tasks are idle."""
        life, bound, kernel = self.life, self._bound, self._kernel
        system, handle, wants_sender = life.system, bound.method, bound.wants_sender
        clean = None if OWNER.get() is None else copy_context()  # only users set variables
        with SimCancelScope(kernel) as scope:
            while True:
                header, serving = call.header, call.peer.serving
                if header.deadline_ns >= 0:
                    scope.announce_deadline(
                        kernel.current_time() + header.deadline_ns / NANOSECONDS
                    )
                    if call.is_timed:
                        scope.start_timer()
                call.scope = serving[header.id] = scope
                life.scopes[scope] = None
                try:
                    if wants_sender:
                        answer = await handle(call.message, header.source)
                    else:
                        answer = await handle(call.message)
                    if life.is_cut_off:
                        life.report_interruption(partial(system.sender.fail, header))
                    else:
                        call.answer(system, answer)
                except Exception as error:
                    payload, declared = encode_failure(life.cell, error)
                    system.sender.fail(header, payload)
                    if not declared:
                        raise
                except BaseException:
                    if life.is_cut_off or (scope.parent is not None and scope.parent.cancelled):
                        life.report_interruption(partial(system.sender.fail, header))
                    raise
                finally:
                    call.scope = answer = None
                    life.end_serving()
                    del life.scopes[scope]
                    serving.pop(header.id, None)
                if scope.cancelled or len(self._idle) >= _IDLE_MAX:
                    return
                if clean is not None and copy_context() != clean:
                    return  # or the next request would see what this one has set
                scope.announce_deadline(inf)
                waiter = SimWaiter(kernel)
                self._idle.append(waiter)
                call = await waiter.wait()


def _server_of(bound: BoundHandler) -> _LaterServer | _AsyncServer | None:
    """Return a new server for a handler; None if its requests need the ordinary way."""
    kernel: object = bound.life.runtime
    if not bound.has_admission and isinstance(kernel, Kernel):
        # Its idle tasks would keep a life from resting.
        if isinstance(bound, AsyncRequests) and not bound.life.cell.may_rest:
            bound.shortcut = _AsyncServer(bound, kernel)
        elif isinstance(bound, LaterRequests):
            bound.shortcut = _LaterServer(bound)
    return bound.shortcut  # type: ignore[no-any-return]  # it was set just now, or is None


class ShortOutgoing(Outgoing):
    """An `Outgoing` whose requests take shortcuts where they can."""

    def __init__(self, shortcuts: Shortcuts, system: System, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._shortcuts = shortcuts
        self._ways = shortcuts.ways_from(system.host.name)
        self._incarnation = system.incarnation

    def request(  # not async itself, which saves a frame for every request
        self, source: Address, target: Address, message: Any, *, timeout: float | None = None
    ) -> Coroutine[Any, Any, Any]:
        """See `Outgoing.request`."""
        # The tasks of an asyncio loop have other waiters and scopes.
        if type(message) in self._shortcuts.messages and current.runtime is self._shortcuts.kernel:
            return self._request(source, target, message, timeout)
        return super().request(source, target, message, timeout=timeout)

    async def _request(
        self, source: Address, target: Address, message: Any, timeout: float | None
    ) -> Any:
        shortcuts = self._shortcuts
        kernel = shortcuts.kernel
        seconds = REQUEST_TIMEOUT if timeout is None else timeout
        now = kernel.current_time()
        allowed = min(seconds, kernel.current_effective_deadline() - now)
        way = self._ways.get(target.host) or shortcuts.way(source.host, target.host)
        if (
            way is None
            or not allowed >= _SECONDS_MIN
            or not way.is_open()
            or self._sender.silent
            or TURN.get() is not None
            or len(getattr(message, "body", b"")) > _BODY_BYTES_MAX
        ):
            return await super().request(source, target, message, timeout=timeout)
        self.sent[type(message)] += 1
        self._numbers = number = self._numbers + 1
        left_ns = -1 if allowed == inf else int(allowed * NANOSECONDS)
        fields = (_REQUEST, source, self._incarnation, target, 0, number, 0, left_ns, b"")
        waiter = SimWaiter(kernel)
        # A deadline of the work around is left to cancel it: that is whose it is.
        timeout_at = now + seconds if allowed == seconds else inf
        if not shortcuts.recent:
            shortcuts.start_sweep()
        shortcuts.recent.append(Call(way, _new(Envelope, fields), message, waiter, timeout_at))
        self.pending[number] = (waiter, target)
        try:
            answer = await waiter.wait_for(inf, None)
        except Cancelled:
            self._sender.cancel(source, target, number)
            raise
        finally:
            del self.pending[number]
        if type(answer) is Call:
            return answer.message
        if answer is None:
            raise DeadlineExceededError(str(target), tag_of(type(message)), seconds)
        result = decode_answer(answer, answer.payload, DEFAULT_LIMITS)
        if type(result) is LargeAnswer:
            return await self._fetch(source, answer, seconds, tag_of(type(message)))
        return result
