"""One life of an actor: an instance, its mailbox, its tasks, and the requests that it serves."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from math import inf
from typing import Any, Final, cast
lazy from asyncio import current_task

from kactors.actors.dispatch import AsyncMessages, BoundHandler, PlainMessages, QueuedRequest, bind
from kactors.actors.errors import ACTOR_ENDING, OverloadedError, leaves
from kactors.actors.family import POLL_SECONDS, Family, stop_siblings
from kactors.actors.handlers import handlers_of, hook_of
from kactors.actors.killed import KilledOutgoing
from kactors.actors.mailbox import Mailbox
from kactors.actors.resting import LINGER_SECONDS, LifeTasks, never_waits, run_to_end
from kactors.actors.timer import Timer
from kactors.actors.turns import Turn, in_turn
from kactors.actors.watching import Watches
from kactors.runtime import CancelScope, Nursery, checkpoint, move_on_after, sleep
from kactors.runtime.contexts import end_leftovers
from kactors.transport.envelope import Address, Envelope
from kactors.wire import encode, tag_of
lazy from kactors.actors.actor import Actor
lazy from kactors.actors.cell import Cell
lazy from kactors.actors.outgoing import Outgoing
lazy from kactors.actors.pending_reply import PendingReply
lazy from kactors.runtime.interface import AsyncFunction

STOP_GRACE: Final = 5.0
"""Seconds that the work in flight may take in a graceful stop, and then `Actor.on_stop`."""

_UNWIND_SECONDS: Final = 1.0
"""Seconds that `Actor.on_stop` waits for the cleanup of cancelled handlers."""

_CANCELLED: Final = "was cancelled, perhaps by an error in a task group that on_start has entered"

Message = PlainMessages | AsyncMessages | QueuedRequest


class Life(LifeTasks):
    """Runs one instance of an actor from `Actor.on_start` to its end.

    Attributes:
        bound: the instance's handlers, by message type.
        mailbox: the waiting one-way messages.
        serving: requests and streams being served by handlers that wait.
        streaming: the streams among them.
        owed: the requests among them that no task serves.
        scopes: the cancel scopes of the other requests.
        turn: the present turn of a serial actor.
        refuses_requests: whether the life begins no further request, because it stops.
        is_cut_off: whether the time for the requests in flight is over, so that none is answered.
        children: the actors that this life has spawned, if any.
    """

    __slots__ = (
        "__weakref__",
        "_failing",
        "_interrupted",
        "_requests_max",
        "_scope",
        "_started",
        "_stop_by",
        "_stopping",
        "_watches",
        "_winds_down",
        "actor",
        "bound",
        "children",
        "is_cut_off",
        "outgoing",
        "owed",
        "refuses_requests",
        "scopes",
        "sender",
        "serving",
        "streaming",
        "turn",
    )

    mailbox: Mailbox[tuple[Message, object, Address]]

    def __init__(self, cell: Cell, actor: Actor, number: int) -> None:
        super().__init__(cell, number, Mailbox(actor.mailbox))
        self.sender = cell.system.sender
        self.outgoing: Outgoing = cell.system.outgoing
        self.actor: Actor = actor
        self.bound: dict[type, BoundHandler] = bind(self, handlers_of(type(actor)))
        self.serving = self.streaming = 0
        self.owed: dict[PendingReply[Any], None] = {}
        self.scopes: dict[CancelScope, None] = {}
        self.turn: Turn | None = None
        self.refuses_requests = self.is_cut_off = False
        self.children: Family | None = None
        self._requests_max = actor.mailbox.requests_max
        self._watches: Watches | None = None
        self._started = self._stopping = self._failing = False
        self._scope: CancelScope | None = None  # of the handling of messages
        self._stop_by = inf
        self._winds_down = False  # whether a stop has begun, whose deadline may be infinite
        self._interrupted: list[Callable[[bytes], None]] | None = None
        actor.life = self

    @property
    def is_running(self) -> bool:
        """True if `Actor.on_start` has returned, and messages are still handled."""
        return self._started and not (self._has_ended or self.mailbox.closed)

    @property
    def has_failed(self) -> bool:
        """True as soon as a task has failed, although the others may still be cleaning up."""
        nursery = self._nursery
        return bool(self.cell.problem or (nursery and nursery.cancel_scope.cancel_called))

    @property
    def stops_children(self) -> bool:
        """True if `Actor.on_stop` has returned, and the life goes on only for its children."""
        return self._started and self.children is not None and self.children.is_stopping

    @property
    def requests(self) -> int:
        """The number of requests in flight."""
        return self.serving - self.streaming

    # -- from the beginning to the end --------------------------------------------------

    def start_at_rest(self) -> None:
        """Start without a task if `Actor.on_start` never waits, or else ask for one."""
        self.call = self._call_at_rest
        if not never_waits(on_start := hook_of(self.actor, "on_start")):
            self._wake()
            return
        self._context = copy_context()
        try:
            run_to_end(self._context, on_start())
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, whatever it is
            self.fail(error)
        else:
            self._started = True
            self.cell.begin_running()

    def stop_at_rest(self) -> bool:
        """Run an `Actor.on_stop` that never waits; return whether the life needs no task to end."""
        on_stop = hook_of(self.actor, "on_stop")
        if self.owed or self._stopping or not never_waits(on_stop):
            return False
        self._stopping = True
        self.cell.note_end(None)
        self._close_mailbox()
        try:
            self.call(run_to_end, self._context, on_stop())
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, whatever it is
            self.fail(error)
        return self._unstarted is None

    async def run(self) -> bool:
        """Run until the actor stops or rests; return whether it rests.

        Raises:
            BaseExceptionGroup: the errors of the actor, and cancellation.
        """
        try:
            while True:
                async with self.runtime.open_nursery() as nursery:
                    self._nursery = nursery
                    self.call, self.start_task = nursery.call, nursery.start_soon
                    if self.cell.may_rest:
                        await self._run_main_here(nursery, self._main)
                    else:
                        nursery.start_soon(self._main, nursery, name="main")
                if self._has_nursery():
                    break
                if self._unstarted is None and not self.cell.family.is_cancelled:
                    return True
            if self.cell.problem is None:
                raise RuntimeError(f"the actor {_CANCELLED}")  # noqa: TRY301 - like any failure
        except BaseException as error:
            cancelled = self.runtime.cancelled_class()
            failure = next((e for e in leaves(error) if not isinstance(e, cancelled)), None)
            try:
                self.cell.note_end(failure, is_cancelled=failure is None)
                self.cell.end_running()
                self._fail_unanswered()
                # Not for a failure, nor for a crash.
                if failure is None and self._started and not self.system.silent:
                    await self._run_on_stop()
            finally:
                self.end()
            raise
        self.end()
        return False

    def end(self) -> None:
        """Release all that belongs to this life."""
        self._has_ended, self._nursery, self.start_task = True, None, self._start_later
        if self._watches is not None:
            self._watches.close()
        end_leftovers(self.cell.supervise)
        self._fail_unanswered()
        self._drop_mailbox()

    async def _main(self, nursery: Nursery) -> None:
        """Start the actor, handle its messages, and stop it; return early if it rests."""
        try:
            if not self._started:
                if self._failing or self.refuses_requests:  # it has ended before it got a task
                    await self.runtime.sleep_forever()
                start = hook_of(self.actor, "on_start")
                await (self._take_turn(start) if self.actor.serial is True else start())
                self._started = True
                self.cell.begin_running()
            if self.requests if self.mailbox.closed else not self._is_idle():
                await self._work()
            if self._is_idle():
                self._rest()
                self.scopes.clear()
                return
            self.cell.end_running()
            await self._cut_off()
            if self.cell.problem:  # the nursery has yet to see the task that has failed
                await self.runtime.sleep_forever()
            await self._run_on_stop()
        except self.runtime.cancelled_class():
            if self.runtime.current_effective_deadline() != -inf:  # by asyncio's `Task.cancel`
                nursery.start_soon(self._cancel_tasks, name="end")
                await self._leave_task_group()
            raise
        finally:
            if self._nursery is not None:
                self.cell.end_running()
                self._watches = self._watches or Watches(self)  # also to ignore later watches
                self._watches.close()
        if self.children is not None and self.children.cells:
            self.children.is_stopping = True
            if self.system.shutdown_deadline is not None:
                await sleep(POLL_SECONDS)  # for the parent's last messages to arrive
            await stop_siblings(self.children.cells)
        nursery.cancel_scope.cancel("the actor has stopped")

    async def _leave_task_group(self) -> None:
        """Run `Actor.on_stop`, because a group that cancels its task raises only at its exit."""
        task = current_task()
        if self._started and not self.cell.problem and task and task.cancelling():
            self._close_mailbox()
            self.is_cut_off = True
            await self._run_on_stop()
            self.cell.note_end(None)
            self.cell.log.warn(_CANCELLED)

    async def _cancel_tasks(self) -> None:
        """End all tasks, after the nursery has seen how the main task has ended."""
        await checkpoint()
        assert self._nursery is not None, "this is one of its tasks"
        self._nursery.cancel_scope.cancel("the actor has ended")

    async def _work(self) -> None:
        """Handle messages until the life is idle, or until it stops and has finished in time."""
        mailbox, is_serial, may_rest = self.mailbox, self.actor.serial is True, self.cell.may_rest
        with self.runtime.cancel_scope(deadline=self._stop_by, shield=False) as self._scope:
            while not mailbox.closed:
                if self._winds_down:
                    if not self.requests:
                        self.cell.end_running()
                        if self.system.shutdown_deadline is None or not mailbox:
                            break
                elif may_rest:
                    if self._is_idle():
                        break
                    self._awaits_quiet = not self._is_hot
                item = await mailbox.take(LINGER_SECONDS if self._is_hot else inf)
                if item is None:
                    self._is_hot = False
                    continue
                bound, message, sender = item
                if is_serial and not isinstance(bound, PlainMessages):
                    handle = bound.serve if isinstance(bound, QueuedRequest) else bound.handle
                    await self._take_turn(handle, message, sender)
                elif type(bound) is AsyncMessages:
                    await bound.handle(message, sender)
                else:
                    self.call(bound.handle, message, sender)
            while self.requests:
                await mailbox.wait()
        if self._scope.cancelled_caught and not self.requests:
            self.cell.log.warn("is stopped before it has finished handling a message")
        self._scope = None

    async def _take_turn(self, async_fn: AsyncFunction, *args: Any) -> None:
        self.turn = {}
        try:
            await in_turn(self.turn, async_fn(*args))
        finally:
            self.turn = None

    async def _cut_off(self) -> None:
        """Cancel the requests that are left, so that none is answered from now on."""
        self.is_cut_off = self._awaits_quiet = True
        self._close_mailbox()
        if self.requests:
            self.cell.log.warn(f"is stopped with {self.requests} unanswered requests")
            self._fail_unanswered()
            for scope in tuple(self.scopes):
                scope.cancel("the actor stops")
            with move_on_after(_UNWIND_SECONDS):
                while self.requests:
                    await self.mailbox.wait()

    async def _run_on_stop(self) -> None:
        if self._stopping:
            return
        self._stopping = True
        with move_on_after(STOP_GRACE, shield=True) as scope:
            await hook_of(self.actor, "on_stop")()
        if scope.cancelled_caught:
            self.system.note(self.cell, "stop-cut-short", reason=f"took more than {STOP_GRACE} s")
            self.cell.log.warn(f"on_stop was cancelled after {STOP_GRACE:g} s")

    def stop(self) -> None:
        """Stop gracefully: handle no message after the present one."""
        if self.cell.life is self:
            self._begin_to_stop(self.system.now() + STOP_GRACE)
            self._close_mailbox()

    def dismiss(self, seconds: float) -> None:
        """Stop gracefully, or at once if `Actor.on_start` has not returned yet.

        The requests in flight get ``seconds``, and one-way messages are handled meanwhile, because
        they may need them. A shutdown has its own deadline, and also finishes the mailbox.
        """
        deadline = self.system.shutdown_deadline
        self.cell.refuse_requests()
        if deadline is None or not self._started or (self.mailbox.idle and not self.requests):
            self.refuses_requests = True
            # The turn of a serial actor cannot wait for a message.
            if not (self.owed if self.actor.serial is True else self.requests) or not seconds:
                self._close_mailbox()
        self._begin_to_stop(self.system.now() + seconds if deadline is None else deadline)
        if self._started:
            return
        if self.children is not None:
            self.children.is_stopping = True
        if self._nursery is None:
            self.start_task(self._cancel_tasks, name="end")
        else:
            self._nursery.cancel_scope.cancel("the actor was stopped while it started")

    def _close_mailbox(self) -> None:
        self.cell.end_running()
        self.mailbox.close()
        self._drop_mailbox()

    def _begin_to_stop(self, deadline: float) -> None:
        self.cell.note_end(None)
        self._stop_by = min(self._stop_by, deadline)
        self._winds_down = self._awaits_quiet = True
        if self._scope is not None:
            self._scope.deadline = self._stop_by
        self.mailbox.interrupt()
        self._wake()

    def fail(self, error: Exception) -> None:
        """Fail with ``error``, as if a task of the actor had raised it; the first error counts."""

        async def raise_it() -> None:
            raise error

        self._require_life()
        self.cell.note_end(error)
        self.cell.end_running()
        self.mailbox.closed = True  # or waiting messages would be handled before the task has run
        if not self._failing:
            self._failing = True
            with suppress(RuntimeError):  # the nursery is closed, so the life ends anyway
                self.start_task(raise_it, name="failure")

    def forbid_cleanup(self, reason: str) -> None:
        """Let this life and its descendants send nothing more, and skip their `Actor.on_stop`."""
        self.outgoing, self._stopping = cast("Outgoing", KilledOutgoing(reason)), True
        for child in self.children.cells if self.children else ():
            if child.life is not None:
                child.life.forbid_cleanup(reason)

    def _is_idle(self) -> bool:
        """Return whether the life can rest."""
        cell = self.cell
        if not cell.may_rest or cell.problem is not None or cell.family.is_cancelled:
            return False
        if self._is_hot or self.mailbox or self.serving or self._tasks or self.children:
            return False
        # `on_start` may have entered a task group, which `on_stop` must leave in the same task.
        return never_waits(self.actor.on_start) or never_waits(self.actor.on_stop)

    # -- incoming messages --------------------------------------------------------------

    def take_answer(self, take: Callable[[Any], None], answer: object) -> None:
        """Pass a reply to a callback of the actor; drop it if this life has ended."""
        if self._has_ended:
            return
        try:
            self.call(take, answer)
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, whatever it is
            self.fail(error)

    def queue(self, bound: Message, message: object, envelope: Envelope) -> None:
        """Append a one-way message to the mailbox."""
        if type(bound) is QueuedRequest and self.mailbox.is_full:
            for request, its_message, sender in self.mailbox.discard_oldest(_is_abandoned):
                request.handle(its_message, sender)  # which only records the dead letter
        dropped = self.mailbox.put((bound, message, envelope.source))
        if dropped is not None:
            its_handler, its_message, _ = dropped
            self._drop(its_handler, its_message, "mailbox full", "overloaded")
        if self._nursery is None:
            self._wake()

    def _drop_mailbox(self) -> None:
        for bound, message, _ in self.mailbox.drain():
            self._drop(bound, message, "left in the mailbox", ACTOR_ENDING)

    def _drop(self, bound: Message, message: object, reason: str, state: str) -> None:
        if isinstance(bound, QueuedRequest):
            bound.refuse(state)
        else:
            self.system.dead_letters.add(reason, self.address, tag_of(type(message)))

    def begin_serving(self, envelope: Envelope) -> bool:
        """Count one more request or stream, or refuse it if there are too many."""
        if self.serving >= self._requests_max:
            self.system.dead_letters.add_envelope("overloaded", envelope)
            self.sender.fail(envelope, encode(self.overloaded()))
            return False
        self.serving += 1
        return True

    def end_serving(self) -> None:
        """Count one request or stream less."""
        self.serving -= 1
        if self._awaits_quiet and self.serving == self.streaming:
            self.mailbox.interrupt()

    def overloaded(self) -> OverloadedError | None:
        """Return the refusal of a further request if too many are being served."""
        if self.serving < self._requests_max:
            return None
        return OverloadedError(str(self.address), self._requests_max)

    def report_interruption(self, send: Callable[[bytes], None]) -> None:
        """Call ``send`` with the error for a cancelled handler, as soon as the cause is known."""
        if self.system.is_down:
            return
        if self.cell.problem is None and self.runtime.current_effective_deadline() == -inf:
            # A nursery reveals the error of a task only after all its other tasks have ended.
            self._interrupted = self._interrupted or []
            self._interrupted.append(send)
        else:
            send(self.cell.encode_end())

    def _fail_unanswered(self) -> None:
        interrupted, self._interrupted = self._interrupted or (), None
        for send in interrupted:
            send(self.cell.encode_end())
        for reply in tuple(self.owed):
            reply.stop()

    # -- methods for the actor ----------------------------------------------------------

    def after(self, seconds: float, function: Callable[..., None], *args: Any) -> Timer:
        """Call a plain function later, unless cancelled before."""
        timer = Timer(
            seconds, function, args, self.runtime.cancel_scope(deadline=inf, shield=False)
        )
        name = "timer" if self.cell.is_one_of_many else f"timer of {self.address}"
        self.start_soon(timer.run, name=name)
        return timer

    def family(self) -> Family:
        """Return the family for a new child."""
        self._require_life()
        self.children = self.children or Family(self)
        return self.children

    def watch(self, target: Address) -> None:
        """Call the actor's `on_down` once when ``target`` ends or cannot be reached."""
        self._require_life()
        self._watches = self._watches or Watches(self)
        self._watches.add(target)

    def unwatch(self, target: Address) -> None:
        """Stop calling `on_down` for ``target``."""
        if self._watches is not None:
            self._watches.remove(target)

    def received(self) -> dict[str, int]:
        """Return the numbers of messages that this life has received, by tag."""
        return {tag_of(kind): bound.received for kind, bound in self.bound.items()}

    def waiting_at(self) -> tuple[str, ...]:
        """Return the source lines at which this life's tasks are suspended."""
        return () if self._nursery is None else self.runtime.waiting(self._nursery)


def _is_abandoned(item: tuple[Message, object, Address]) -> bool:
    return isinstance(item[0], QueuedRequest) and item[0].is_abandoned
