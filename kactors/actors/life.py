"""One life of an actor: an instance, its mailbox, its tasks, and the requests that it serves."""

from __future__ import annotations

import math
from collections.abc import Callable
from types import CoroutineType
from typing import TYPE_CHECKING, Any, Final

from kactors.actors.dispatch import AsyncMessages, BoundHandler, PlainMessages, QueuedRequest, bind
from kactors.actors.errors import HandlerError, NotAliveError, OverloadedError, RequestError, leaves
from kactors.actors.handlers import handlers_of, is_handler
from kactors.actors.mailbox import Mailbox
from kactors.actors.pending_reply import PendingReply
from kactors.actors.system_messages import SYSTEM, WatchActor
from kactors.actors.turns import Turn, outside_of_turn, run_in_turn
from kactors.runtime import (
    CancelScope,
    Nursery,
    cancelled_class,
    checkpoint,
    current_effective_deadline,
    move_on_after,
    open_nursery,
    sleep,
)
from kactors.runtime.contexts import end_leftovers
from kactors.runtime.interface import current
from kactors.transport.envelope import Address, Envelope
from kactors.wire import encode, tag_of

if TYPE_CHECKING:
    from kactors.actors.actor import Actor
    from kactors.actors.cell import Cell
    from kactors.actors.supervision import RestartPolicy
    from kactors.runtime.interface import AsyncFunction, Runtime

STOP_GRACE: Final = 5.0
"""Seconds that `Actor.on_stop` may take."""


Message = PlainMessages | AsyncMessages | QueuedRequest


class Life:
    """Runs one instance of an actor from `Actor.on_start` to its end.

    Attributes:
        number: the number of this life among those with the same name since the host has started.
        bound: the instance's handlers, by message type.
        mailbox: the waiting one-way messages.
        serving: requests and streams being served by handlers that wait.
        streaming: the streams among them.
        owed: the requests among them that no task serves.
        stop_children: set in a shutdown; otherwise the children are cancelled when the life ends.
    """

    def __init__(self, cell: Cell, actor: Actor, number: int) -> None:
        self.cell = cell
        self.system = cell.system
        self.sender = cell.system.sender
        self.address = cell.address
        self.actor: Actor = actor
        self.number = number
        self.mailbox: Mailbox[tuple[Message, object, Address]] = Mailbox(actor.mailbox)
        self.bound: dict[type, BoundHandler] = bind(self, handlers_of(type(actor)))
        self.serving = self.streaming = 0
        self.owed: dict[PendingReply[Any], None] = {}
        self.stop_children: AsyncFunction | None = None
        #: The world that this life runs in, also for code that acts on it from outside of a run.
        self.runtime: Runtime = current.resolve()
        self.turn: Turn | None = None
        self._requests_max = actor.mailbox.requests_max
        self._nursery: Nursery | None = None
        self._started = False
        self._stopping = False
        self._failing = False
        self._watching: dict[Address, CancelScope] = {}
        #: Calls a plain function as a task of this life would; see `Nursery.call`.
        self.call: Callable[..., Any]
        actor.life = self

    @property
    def nursery(self) -> Nursery:
        """The nursery in which the tasks of this life run.

        Raises:
            NotAliveError: the life has ended.
        """
        if self._nursery is None:
            raise NotAliveError(
                f"life {self.number} of {self.address} has ended: it can start nothing any more"
            )
        return self._nursery

    @property
    def is_running(self) -> bool:
        """True if `Actor.on_start` has returned, and messages are still handled."""
        return self._started and self._nursery is not None and not self.mailbox.closed

    # -- from the beginning to the end --------------------------------------------------

    async def run(self) -> None:
        """Run until the actor stops.

        Raises:
            BaseExceptionGroup: the errors of the actor, and cancellation.
        """
        try:
            async with open_nursery() as nursery:
                self._nursery = nursery
                self.call = nursery.call
                nursery.start_soon(self._main, name="main")
        except BaseException as error:
            # Not for a failure, nor for a crash.
            cancelled = all(isinstance(cause, cancelled_class()) for cause in leaves(error))
            if cancelled and self._started and not self._stopping and not self.system.silent:
                await self._run_on_stop()
            raise
        finally:
            self._nursery = None
            end_leftovers(self.cell.supervise)
            for reply in tuple(self.owed):
                reply.stop()
            for bound, message, _ in self.mailbox.drain():
                self._drop(bound, message, "left in the mailbox", "ending")

    async def _main(self) -> None:
        """Start the actor, handle its messages, and stop it."""
        try:
            if self.actor.serial is True:
                await self._take_turn(self.actor.on_start)
            else:
                await self.actor.on_start()
            self._started = True
            self.cell.begin_running()
            await self._handle_messages()
        except cancelled_class():
            if current_effective_deadline() != -math.inf:  # by asyncio's `Task.cancel`
                self.nursery.start_soon(self._end_without_main, name="end")
            raise
        finally:
            self.cell.end_running()
        await self._run_on_stop()
        if self.stop_children is not None:
            await self.stop_children()
        self.nursery.cancel_scope.cancel("the actor has stopped")

    async def _end_without_main(self) -> None:
        """End the other tasks, after the nursery has seen how the main task has ended."""
        await checkpoint()
        self.nursery.cancel_scope.cancel("the actor's main task was cancelled")

    async def _handle_messages(self) -> None:
        while (item := await self.mailbox.take()) is not None:
            bound, message, sender = item
            if self.actor.serial is True and not isinstance(bound, PlainMessages):
                handle = bound.serve if isinstance(bound, QueuedRequest) else bound.handle
                await self._take_turn(handle, message, sender)
            elif isinstance(bound, AsyncMessages):
                await bound.handle(message, sender)
            else:
                self.call(bound.handle, message, sender)

    async def _take_turn(self, async_fn: AsyncFunction, *args: Any) -> None:
        self.turn = {}
        try:
            await run_in_turn(self.turn, async_fn, *args)
        finally:
            self.turn = None

    async def _run_on_stop(self) -> None:
        self._stopping = True
        with move_on_after(STOP_GRACE, shield=True) as scope:
            await self.actor.on_stop()
        if scope.cancelled_caught:
            self.system.note(self.cell, "stop-cut-short", reason=f"took more than {STOP_GRACE} s")
            self.cell.log.stop_cut_short(STOP_GRACE)

    def stop(self) -> None:
        """Stop gracefully: handle no message after the present one."""
        if self.cell.life is self:
            self.cell.end_running()
            self.mailbox.close()

    def dismiss(self) -> None:
        """Stop gracefully, or at once if `Actor.on_start` has not returned yet."""
        self.stop()
        if not self._started:
            self.nursery.cancel_scope.cancel("the actor was stopped while it started")

    def fail(self, error: Exception) -> None:
        """Fail with ``error``, as if a task of the actor had raised it; the first error counts."""

        async def raise_it() -> None:
            raise error

        nursery = self.nursery
        self.cell.end_running()
        if not self._failing:
            self._failing = True
            nursery.start_soon(raise_it, name="failure")

    # -- incoming messages --------------------------------------------------------------

    def take_answer(self, take: Callable[[Any], None], answer: object) -> None:
        """Pass a reply to a callback of the actor; drop it if this life has ended."""
        if self._nursery is None:
            return
        try:
            self.call(take, answer)
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, whatever it is
            self.fail(error)

    def queue(self, bound: Message, message: object, envelope: Envelope) -> None:
        """Append a one-way message to the mailbox."""
        if self.mailbox.is_full:
            for request, its_message, sender in self.mailbox.discard_oldest(_is_abandoned):
                request.handle(its_message, sender)  # which only records the dead letter
        dropped = self.mailbox.put((bound, message, envelope.source))
        if dropped is not None:
            its_handler, its_message, _ = dropped
            self._drop(its_handler, its_message, "mailbox full", "overloaded")

    def _drop(self, bound: Message, message: object, reason: str, state: str) -> None:
        if isinstance(bound, QueuedRequest):
            bound.refuse(state)
        else:
            self.system.dead_letters.add(reason, self.address, tag_of(type(message)))

    def begin_serving(self, envelope: Envelope) -> bool:
        """Count one more request or stream, or refuse it if there are too many."""
        error = self.overloaded()
        if error is not None:
            self.system.dead_letters.add_envelope("overloaded", envelope)
            self.sender.fail(envelope, encode(error))
            return False
        self.serving += 1
        return True

    def overloaded(self) -> OverloadedError | None:
        """Return the refusal of a further request if too many are being served."""
        if self.serving < self._requests_max:
            return None
        return OverloadedError(str(self.address), self._requests_max)

    # -- methods for the actor ----------------------------------------------------------

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Run a task that ends with this life."""
        outside_of_turn(self.nursery.start_soon, async_fn, *args, name=name)

    def after(self, seconds: float, function: Callable[..., None], *args: Any) -> Timer:
        """Call a plain function later, unless cancelled before."""
        scope = self.runtime.cancel_scope(deadline=math.inf, shield=False)
        timer = Timer(seconds, function, args, scope)
        self.start_soon(timer.run, name=f"timer of {self.address}")
        return timer

    def spawn(
        self, factory: Callable[[], Actor], name: str, *, policy: RestartPolicy | None = None
    ) -> Address:
        """Start a child; this actor fails if the child exceeds its restart limit."""
        return self.system.start(
            factory, f"{self.address.name}/{name}", policy=policy, nursery=self.nursery
        )

    def watch(self, target: Address) -> None:
        """Call the actor's `on_down` once when ``target`` ends or cannot be reached."""
        if target not in self._watching:
            scope = self.runtime.cancel_scope(deadline=math.inf, shield=False)
            self._watching[target] = scope
            self.start_soon(self._watch, target, scope, name=f"watch {target}")

    def unwatch(self, target: Address) -> None:
        """Stop calling `on_down` for ``target``."""
        scope = self._watching.pop(target, None)
        if scope is not None:
            scope.cancel()

    async def _watch(self, target: Address, scope: CancelScope) -> None:
        """Wait until the target ends, then call the actor's `on_down`."""
        with scope:
            reason = await self._end_of(target)
        if self._watching.get(target) is scope:
            del self._watching[target]
            if is_handler(type(self.actor), "on_down"):
                raise HandlerError(
                    f"{type(self.actor).__qualname__}.on_down handles messages, so it cannot be "
                    f"told about the end of {target}, which the actor watches: rename it"
                )
            self.actor.on_down(target, reason)

    async def _end_of(self, target: Address) -> str:
        """Wait until the present life of ``target`` has ended, or is unreachable; return why."""
        guard = Address(target.host, SYSTEM)
        reason = "unreachable: its host said nothing about it"
        request = WatchActor(target.name)
        try:
            async with self.system.outgoing.open_stream(self.address, guard, request) as ends:
                async for end in ends:
                    reason = end.reason
        except RequestError as error:
            reason = f"unreachable: {error}"
        return reason

    def received(self) -> dict[str, int]:
        """Return the numbers of messages that this life has received, by tag."""
        return {tag_of(kind): bound.received for kind, bound in self.bound.items()}

    def waiting_at(self) -> tuple[str, ...]:
        """Return the source lines at which this life's tasks are suspended."""
        return () if self._nursery is None else self.runtime.waiting(self._nursery)


def _is_abandoned(item: tuple[Message, object, Address]) -> bool:
    return isinstance(item[0], QueuedRequest) and item[0].is_abandoned


class Timer:
    """Calls a function once, unless cancelled before; see `Actor.after`.

    Args:
        seconds: the time from the start of `run` until the call.
        args: the arguments of the call.
        scope: a new cancel scope, in which the timer waits.

    Attributes:
        active: whether the call is pending.

    Raises:
        ValueError: ``seconds`` is negative or not a number.
    """

    def __init__(
        self,
        seconds: float,
        function: Callable[..., object],
        args: tuple[Any, ...],
        scope: CancelScope,
    ) -> None:
        if not seconds >= 0:
            raise ValueError(f"a timer takes a non-negative number of seconds, not {seconds!r}")
        self._seconds = seconds
        self._function = function
        self._args = args
        self._scope = scope
        self.active = True

    def cancel(self) -> None:
        """Cancel the call of the function."""
        self.active = False
        self._scope.cancel()

    async def run(self) -> None:
        """Wait, then call the function."""
        with self._scope:
            await sleep(self._seconds)
        if self.active:
            self.active = False
            result: object = self._function(*self._args)
            if type(result) is CoroutineType:
                result.close()
                raise HandlerError(
                    f"{result.__qualname__} is async, but a timer calls a plain function: use "
                    "`self.after(seconds, self.start_soon, function)`"
                )
