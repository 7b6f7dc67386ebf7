"""The base of all actors."""

from __future__ import annotations

import logging
from collections.abc import Callable, Coroutine
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any, ClassVar, TypeVar

from kactors.actors.asyncio_use import AsyncioUser
from kactors.actors.handlers import check_hooks, check_reply_types
from kactors.actors.logs import ActorLogger
from kactors.actors.mailbox import MailboxPolicy
from kactors.actors.reference import Ref, Target, as_address
from kactors.actors.supervision import RestartPolicy
from kactors.runtime import Host, Random
from kactors.transport.envelope import Address

if TYPE_CHECKING:
    from kactors.actors.life import Life
    from kactors.actors.request import Request, StreamRequest
    from kactors.actors.stream_reader import StreamReader
    from kactors.actors.timer import Timer
    from kactors.runtime.interface import AsyncFunction

AnswerT = TypeVar("AnswerT")
EventT = TypeVar("EventT")


class Actor(AsyncioUser):
    """A named object on a host that communicates with others by messages only.

    Subclasses mark their handlers with `handles`, `serves` and `streams`. An instance is one run of
    the actor between two restarts, which the API calls a *life*: after a failure, the supervisor
    creates a new instance with the same factory. An actor accesses its environment only through its
    host, its name, and these methods.

    Attributes:
        mailbox: the capacity of the mailbox, and what happens when it is full.
        serial: whether the handlers of requests and messages run one after another, in the order of
            arrival. A request that would wait in a cycle gets `RequestCycleError`.
        restart_policy: how it is restarted, unless `deploy` or `spawn` names a policy.
        uses_asyncio: whether the actor needs an asyncio loop in the simulated world and in a guest
            run. By default kactors finds that out from the actor's code.
    """

    mailbox: ClassVar[MailboxPolicy] = MailboxPolicy()
    serial: ClassVar[bool] = False
    restart_policy: ClassVar[RestartPolicy | None] = None

    #: Set before `on_start`; the life that this instance is.
    life: Life

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        check_reply_types(cls)
        check_hooks(cls)

    @property
    def address(self) -> Address:
        """The address of this actor."""
        return self.life.address

    @property
    def name(self) -> str:
        """The name of this actor on its host."""
        return self.life.address.name

    @property
    def host(self) -> Host:
        """The actor's host, with its clock, disk and random streams."""
        return self.life.system.host

    @cached_property
    def logger(self) -> ActorLogger:
        """A logger whose records name this actor, its host and the host's time.

        Its name in `logging` is the full name of the actor's class, such as ``shop.Shelf``.
        """
        name = f"{type(self).__module__}.{type(self).__qualname__}"
        return ActorLogger(
            logging.getLogger(name), lambda: self.life.cell if hasattr(self, "life") else None
        )

    def random(self, *key: str | int) -> Random:
        """Return a new random stream for ``key``, which differs after each restart of the actor."""
        life = self.life
        number = f"{life.cell.generation}.{life.number}" if life.cell.generation else life.number
        return self.host.random("actor", self.name, number, *key)

    # -- to be overridden ---------------------------------------------------------------

    async def on_start(self) -> None:
        """Called when the actor starts; messages wait until this has returned."""

    async def on_stop(self) -> None:
        """Called when stopped, for at most five seconds; not called after a failure or a crash.

        No request is answered once this has begun. If the actor's parent has failed, or its host is
        cancelled, its tasks have already ended.
        """

    def admit(self, request: object, sender: Address) -> None:
        """Called before a request or stream is served; raise a remote error to refuse it.

        Called only if a subclass overrides it. Access control belongs here.
        """

    def on_down(self, address: Address, reason: str) -> None:
        """Handle the end of an actor watched with `watch`, or the loss of its host."""

    # -- messages -----------------------------------------------------------------------

    def send(self, target: Target, message: object) -> None:
        """Send a one-way message, which is delivered at most once."""
        if type(target) is not Address:
            target = as_address(target)
        self.life.outgoing.send(self.life.address, target, message)

    def request(
        self, target: Target, message: Request[AnswerT], *, timeout: float | None = None
    ) -> Coroutine[Any, Any, AnswerT]:
        """Send a request and wait for the response; see `Outgoing.request`."""
        if type(target) is not Address:
            target = as_address(target)
        return self.life.outgoing.request(self.life.address, target, message, timeout=timeout)

    def request_later(
        self,
        target: Target,
        message: Request[AnswerT],
        take: Callable[[AnswerT | Exception], None],
        *,
        source: Target | None = None,
        directly: bool = False,
    ) -> int:
        """Send a request; a plain callback takes the response or the error, and no task waits.

        The counterpart of `kactors.actors.handlers.serves_later`, for actors that send many
        thousand requests a second. There is no timeout: call `withdraw` with the number that is
        returned. In the live world an actor of the same host may serve the request before this
        returns.

        Args:
            target: the actor that serves the request.
            source: the address given as the sender; this actor's by default. The response comes to
                this actor in any case.
            directly: hand the request and its response over as they are where that is possible: in
                the live world, to an actor of the same host. Nothing bounds the response then.
        """
        if type(target) is not Address:
            target = as_address(target)
        life = self.life
        if type(source) is not Address:
            source = life.address if source is None else as_address(source)
        outgoing = life.outgoing
        ask = outgoing.request_directly if directly else outgoing.request_later
        return ask(source, target, message, partial(life.take_answer, take))

    def withdraw(self, request: int) -> None:
        """Stop waiting for the response to a `request_later`; harmless if it has arrived."""
        self.life.system.outgoing.withdraw(self.life.address, request)

    def open_stream(self, target: Target, message: StreamRequest[EventT]) -> StreamReader[EventT]:
        """Open a stream; use the result with ``async with`` and ``async for``."""
        return self.life.outgoing.open_stream(self.life.address, as_address(target), message)

    def ref(self, target: Target) -> Ref:
        """Return a reference to another actor, ``host/name``, for messages and requests."""
        life = self.life
        return Ref(
            life if life.cell.is_in_process else life.system, life.address, as_address(target)
        )

    # -- living -------------------------------------------------------------------------

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Run a task that is cancelled when the actor stops or restarts."""
        self.life.start_soon(async_fn, *args, name=name)

    def after(self, seconds: float, function: Callable[..., None], *args: Any) -> Timer:
        """Call a plain function after a delay in seconds, unless cancelled before."""
        return self.life.after(seconds, function, *args)

    def stop(self) -> None:
        """Stop the actor gracefully: no message after the present one is handled.

        Requests in flight get five seconds to finish. The supervisor decides whether the actor is
        restarted.
        """
        self.life.stop()

    def spawn(
        self,
        factory: Callable[[], Actor],
        name: str,
        *,
        policy: RestartPolicy | None = None,
    ) -> Address:
        """Start a child, supervised by this actor: ``<name of this actor>/<name>``.

        It ends with this life of the actor. If it fails too often for its policy, this actor fails.
        """
        life = self.life
        return life.system.start_in(life.family(), factory, f"{self.name}/{name}", policy)

    def stop_child(self, name: str) -> bool:
        """Stop a child gracefully and permanently; return whether it existed."""
        return self.life.system.stop(f"{self.name}/{name}")

    def watch(self, target: Target) -> None:
        """Arrange one call of `on_down` when ``target`` ends or becomes unreachable."""
        self.life.watch(as_address(target))

    def unwatch(self, target: Target) -> None:
        """Stop calling `on_down` for ``target``."""
        self.life.unwatch(as_address(target))
