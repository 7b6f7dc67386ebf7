"""The base class of all actors: the interface against which users write their components.

An *actor* is a named object on a *host* (a machine or a process), with the address ``host/name``.
Its *handlers* are the methods that receive its messages. It communicates in three ways: by one-way
messages (`Actor.send`), by requests with one response (`Actor.request`), and by streams of events
(`Actor.open_stream`). The same code runs in a *simulated world*, with virtual time and a simulated
network, and in a *live world*, with real ones. In a *guest run*, a live world uses trio on top of
a running asyncio loop.

`Actor` has almost no logic. Its methods delegate to three objects, which it reaches through
``self.life``:

* The `Life` holds the state of this instance: its mailbox (the queue of waiting messages), its
  tasks and its timers. It ends when the actor stops or fails.
* The *cell*, ``life.cell``, holds what outlasts a restart, such as the actor's name. It acts as the
  *supervisor*: after a failure, it creates a new instance with a new life.
* The *system*, ``life.system``, holds all actors of the host, and sends their messages.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Coroutine
from functools import cached_property, partial
from typing import Any, ClassVar

from kactors.actors.asyncio_use import AsyncioUser
from kactors.actors.handlers import check_hooks, check_reply_types
from kactors.actors.logs import ActorLogger
from kactors.actors.mailbox import MailboxPolicy
from kactors.actors.reference import Ref, Target, as_address
from kactors.actors.supervision import RestartPolicy
from kactors.runtime import Host, Random
from kactors.transport.envelope import Address
lazy from kactors.actors.life import Life
lazy from kactors.actors.request import Request, StreamRequest
lazy from kactors.actors.stream_reader import StreamReader
lazy from kactors.actors.timer import Timer
lazy from kactors.runtime.interface import AsyncFunction


class Actor(AsyncioUser):
    """A named object on a host that communicates with others by messages only.

    Subclasses mark their handlers with `handles`, `serves`, `serves_later` and `streams`. An actor
    accesses its environment only through its host, its name, and these methods, which cannot be
    used in ``__init__``: use `on_start`.

    An instance is one run of the actor between two restarts, which the API calls a *life*. The
    actor *fails* if a handler, a task, a timer or `on_start` raises an exception, except for a
    `remote_error` with which a handler answers a request or a stream. Its other handlers and tasks
    are then cancelled, the messages in its mailbox are dropped, and its supervisor creates a new
    instance with the same factory, as the `RestartPolicy` says. Only what was written to the host's
    disk survives that. A failed ``assert`` is not followed by a restart: it ends the whole run with
    the `AssertionError`.

    Attributes:
        mailbox: the capacity of the mailbox, and what happens when it is full.
        serial: whether the handlers of requests and messages run one after another, in the order of
            arrival. A request that would wait in a cycle gets `RequestCycleError`.
        restart_policy: the policy for restarts, unless `WorldHost.deploy` or `spawn` names one.
        uses_asyncio: whether the actor needs an asyncio loop in the simulated world and in a guest
            run. By default kactors finds that out from the actor's code.

    Example:
        >>> from kactors.actors import Actor, Request, World, message, serves
        >>> @message("example.add")
        ... class Add(Request[int]):
        ...     amount: int
        >>> class Counter(Actor):
        ...     total = 0
        ...
        ...     @serves
        ...     def add(self, request: Add) -> int:
        ...         self.total += request.amount
        ...         return self.total
        >>> async def add_twice(system):
        ...     counter = system.ref("server/counter")
        ...     return [await counter.request(Add(2)), await counter.request(Add(3))]
        >>> with World(seed=1) as world:
        ...     world.add_host("server").deploy(Counter, "counter")
        ...     client = world.add_host("client")
        ...     world.call("client", add_twice)
        [2, 5]
    """

    mailbox: ClassVar[MailboxPolicy] = MailboxPolicy()
    serial: ClassVar[bool] = False
    restart_policy: ClassVar[RestartPolicy | None] = None

    #: The state that the framework keeps for this instance. It is set after ``__init__`` and
    #: before `on_start`, so that subclasses need not pass it through their constructors.
    life: Life

    def __init_subclass__(cls, **options: Any) -> None:
        super().__init_subclass__(**options)
        # Mistakes in a subclass are reported when it is defined, and not at its first message.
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
        # The cell is looked up for each record, because `__init__` may already create the logger.
        return ActorLogger(
            logging.getLogger(name), lambda: self.life.cell if hasattr(self, "life") else None
        )

    def random(self, *key: str | int) -> Random:
        """Return a new random stream for ``key``, which differs after each restart of the actor."""
        life = self.life
        # The number of the life makes the stream differ after a restart. A host remembers that
        # count only for the latest actors that have ended, so it may begin again for a name that is
        # reused. The generation then keeps the streams distinct.
        number: int | str = life.number
        if life.cell.generation:
            number = f"{life.cell.generation}.{life.number}"
        return self.host.random("actor", self.name, number, *key)

    # -- to be overridden ---------------------------------------------------------------

    async def on_start(self) -> None:
        """Called when the actor starts; messages and requests wait until this has returned.

        An exception makes the actor fail. If the actor is stopped meanwhile, this is cancelled. In
        both cases `on_stop` is not called.
        """

    async def on_stop(self) -> None:
        """Called when the actor is stopped gracefully, and cancelled after five seconds.

        It is not called when the actor fails or its host crashes. No request is answered once this
        has begun. If the actor's parent has failed, or its host is cancelled, its tasks have
        already ended.
        """

    def admit(self, request: object, sender: Address) -> None:
        """Called before a request or stream is served; raise a remote error to refuse it.

        Called only if a subclass overrides it. Access control belongs here.
        """

    def on_down(self, address: Address, reason: str) -> None:
        """Handle the end of an actor watched with `watch`, or the loss of its host."""

    # -- messages -----------------------------------------------------------------------

    def send(self, target: Target, message: object) -> None:
        """Send a one-way message without waiting; nothing tells the sender whether it arrives.

        The message is never sent again. It is dropped without an error if the network loses it, if
        the actor does not exist or has no handler for it, or if the encoded message exceeds 8 MiB.
        By default it is also dropped if the mailbox is full; see `WhenFull`. Only the fault
        `kactors.faults.Duplicate` delivers it twice. To learn that it has arrived, use
        `Ref.enqueue` or `request`.

        Args:
            target: the receiver, as ``"host/name"``, an `Address` or a `Ref`.

        Raises:
            EncodeError: the message is not declared with ``@message``, or a field has a bad type.
                It was not sent.
            AddressError: ``target`` is not an address.
        """
        # `as_address` also accepts an `Address`. Here and below, the test only saves that call.
        if type(target) is not Address:
            target = as_address(target)
        self.life.outgoing.send(self.life.address, target, message)

    def request[AnswerT](
        self, target: Target, message: Request[AnswerT], *, timeout: float | None = None
    ) -> Coroutine[Any, Any, AnswerT]:
        """Send a request, wait for the response, and return it.

        The request is sent once, and executed at most once while the other host stays up. kactors
        never repeats it. If the handler raises a `remote_error`, that same error is raised here.
        Every other reason for a missing response is a `RequestError`.

        **Timeout.** The deadline travels with the request. When it passes, an ``async`` handler is
        cancelled at the ``await`` where it waits, and what it has done until then is not undone.
        Requests that the handler makes itself get at most the remaining time.

        **Cancellation.** If the caller is cancelled, for example by `kactors.runtime.move_on_after`
        or ``asyncio.timeout``, this raises the cancellation and not `DeadlineExceededError`. The
        other host is told to cancel the handler. If that message is lost, or the caller's host
        crashes, the handler runs until the deadline. So after a cancellation the request may have
        been executed wholly, in part, or not at all. A cancel scope with a later deadline does not
        extend ``timeout``.

        If a handler that `serves` a request does not catch a remote error or a `RequestError` of a
        request of its own, its caller gets that error, and the actor does not fail. An error that
        means "not executed" reaches that caller as `ActorFailedError`, because the first handler
        has run. Only an `UnreadableAnswerError` makes the actor fail.

        Args:
            target: the actor that serves it, as ``"host/name"``, an `Address` or a `Ref`.
            timeout: the seconds to wait. None means 10 seconds, and ``math.inf`` means no limit.
                For a response of more than 8 MiB, which is fetched in parts, it applies to each
                part.

        Raises:
            NoSuchActorError: the host has no actor of that name. The request was not executed.
            NotRunningError: the actor is stopping, or waits to be restarted. The request was not
                executed.
            UnhandledError: the actor has no handler that serves this message. The request was not
                executed.
            OverloadedError: the actor has as many requests as its `MailboxPolicy` allows. The
                request was not executed.
            UnreadableError: the other host cannot decode the message. The request was not executed.
            MessageTooLargeError: the encoded message exceeds 8 MiB. It was not sent.
            DeadlineExceededError: no response came within ``timeout``. The request may or may not
                have been executed. This is also the error if the host is cut off or does not exist,
                or if a simulated host is down or crashes.
            LifeOverError: the other process ended after the request was sent over TCP or a Unix
                socket. The request may or may not have been executed.
            ActorFailedError: the handler raised an exception that is not a remote error, or the
                actor failed for another reason meanwhile. The handler may have done any part of its
                work.
            ActorStoppedError: the actor was stopped, and the handler did not finish within five
                seconds. It may have done any part of its work.
            RequestCycleError: serial actors wait for each other. The last request of the cycle was
                not executed, but the handlers before it have begun.
            AnswerTooLargeError, AnswerGoneError, UnreadableAnswerError: the request was executed,
                but its response could not be delivered or decoded.
            EncodeError: the message is not declared with ``@message``, or a field has a bad type.
                It was not sent.
            AddressError: ``target`` is not an address. Nothing was sent.
            ValueError: ``timeout`` is negative or not a number. Nothing was sent.

        Example:
            >>> from kactors.actors import Actor, Request, World, message, serves
            >>> @message("example.price")
            ... class Price(Request[int]):
            ...     item: str
            >>> class Catalogue(Actor):
            ...     @serves
            ...     def price(self, request: Price) -> int:
            ...         return {"tea": 3}[request.item]
            >>> class Customer(Actor):
            ...     async def on_start(self):
            ...         print(await self.request("shop/catalogue", Price("tea"), timeout=2))
            >>> with World() as world:
            ...     world.add_host("shop").deploy(Catalogue, "catalogue")
            ...     world.add_host("home").deploy(Customer, "customer")
            ...     world.run_for(1)
            3
        """
        if type(target) is not Address:
            target = as_address(target)
        # This method is not `async`: returning the coroutine saves a frame for each request.
        return self.life.outgoing.request(self.life.address, target, message, timeout=timeout)

    def request_later[AnswerT](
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
            take: the callback, which gets the response or the exception.
            source: the address given as the sender; this actor's by default. The response comes to
                this actor in any case.
            directly: pass the request and its response as objects, without encoding them, where
                that is possible: in the live world, to an actor of the same host. The response
                then has no size limit.

        Raises:
            MessageTooLargeError, EncodeError: the request was not sent, and ``take`` is not called.
                The other errors of `request` are passed to ``take``.
        """
        if type(target) is not Address:
            target = as_address(target)
        life = self.life
        if type(source) is not Address:
            source = life.address if source is None else as_address(source)
        outgoing = life.outgoing
        send_request = outgoing.request_directly if directly else outgoing.request_later
        return send_request(source, target, message, partial(life.take_answer, take))

    def withdraw(self, request: int) -> None:
        """Stop waiting for the response to a `request_later`; harmless if it has arrived."""
        self.life.system.outgoing.withdraw(self.life.address, request)

    def open_stream[EventT](
        self, target: Target, message: StreamRequest[EventT]
    ) -> StreamReader[EventT]:
        """Return a stream of events from another actor, for ``async with`` and ``async for``.

        The request is sent when the ``async with`` block is entered, which does not wait for the
        other actor. So errors such as `NoSuchActorError` are raised by the first read. A stream has
        no timeout. `StreamReader` has an example, and `StreamReader.receive` has the errors.

        Raises:
            MessageTooLargeError, EncodeError, AddressError: as for `request`; nothing was sent.
        """
        return self.life.outgoing.open_stream(self.life.address, as_address(target), message)

    def ref(self, target: Target) -> Ref:
        """Return a reference to another actor, ``host/name``, for messages and requests.

        Nothing is sent, so the other actor need not exist.

        Raises:
            AddressError: ``target`` is not an address.
        """
        life = self.life
        # A simulated process (`WorldHost.deploy_process`) can be killed, and must send nothing
        # after that. So the references of its actors send through their life, which ends with it.
        sender = life if life.cell.is_in_process else life.system
        return Ref(sender, life.address, as_address(target))

    # -- tasks, timers, children and watches --------------------------------------------

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Start ``async_fn(*args)`` as a task that is cancelled when the actor stops or fails.

        The task belongs to the actor, and not to the handler that starts it: it continues when that
        handler returns, times out or is cancelled. Any exception of the task makes the actor fail,
        even a `remote_error` or a `RequestError`.

        Raises:
            NotAliveError: this instance of the actor has ended. The task was not started.
        """
        self.life.start_soon(async_fn, *args, name=name)

    def after(self, seconds: float, function: Callable[..., None], *args: Any) -> Timer:
        """Call the plain function ``function(*args)`` once, after a delay in seconds.

        The call is not made if `Timer.cancel` is called first, or if the actor stops or fails. An
        exception of the function makes the actor fail. An ``async`` function ends the run with a
        `HandlerError` when it is due; pass `start_soon` and that function instead.

        Raises:
            ValueError: ``seconds`` is negative or not a number.
            NotAliveError: this instance of the actor has ended.
        """
        return self.life.after(seconds, function, *args)

    def stop(self) -> None:
        """Stop the actor gracefully: no message after the present one is handled.

        This returns at once. New requests get `NotRunningError`. Requests in flight get five
        seconds to finish; after that their handlers are cancelled, and their callers get
        `ActorStoppedError`. Then `on_stop` runs, the children stop, and the actor's tasks, timers
        and streams are cancelled.

        The actor is restarted only if its policy is `RestartCondition.PERMANENT`. Otherwise later
        requests get `NoSuchActorError`.
        """
        self.life.stop()

    def spawn(
        self,
        factory: Callable[[], Actor],
        name: str,
        *,
        policy: RestartPolicy | None = None,
    ) -> Address:
        """Start a child, supervised by this actor, and return its address.

        The child is named ``<name of this actor>/<name>``. This does not wait for its `on_start`,
        and raises none of its errors. The child ends with this life of the actor. If it fails too
        often for its policy, this actor fails.

        Raises:
            NameTakenError: a child of this name exists, or is still stopping.
            NotAliveError: this instance of the actor has ended.
        """
        life = self.life
        return life.system.start_in(life.family(), factory, f"{self.name}/{name}", policy)

    def stop_child(self, name: str) -> bool:
        """Stop a child gracefully and permanently; return whether it existed.

        This does not wait for the child. Its name is free once `watch` has reported its end.
        """
        return self.life.system.stop(f"{self.name}/{name}")

    def watch(self, target: Target) -> None:
        """Arrange one call of `on_down` when ``target`` ends or becomes unreachable.

        The call is also made if ``target`` does not exist. Unless a connection is closed, it takes
        about half a minute to notice an unreachable host, whose actor may still be running.

        Raises:
            NotAliveError: this instance of the actor has ended.
        """
        self.life.watch(as_address(target))

    def unwatch(self, target: Target) -> None:
        """Stop calling `on_down` for ``target``."""
        self.life.unwatch(as_address(target))
