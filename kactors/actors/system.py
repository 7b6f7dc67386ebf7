"""The actor system of a host: starts its actors, and connects them to the network.

Each *host* (a simulated or real machine) has one `System` from its start until it crashes or shuts
down. A restart creates a new one, with the next *incarnation* number. The system is mainly the
place where the parts are put together, and these parts use its methods and attributes:

* A `Cell` for each actor holds its name, and restarts it after failures. Each run of the actor
  between two restarts is a `Life`. A `Family` is the set of actors that one parent supervises.
* On the way out, `Outgoing` encodes messages and tracks the requests that await a response, and
  `Sender` passes each message, in an `Envelope` with its addresses, to the `Transport`.
* On the way in, `Receiver` passes each envelope to its actor, or to the request that it answers. A
  message that no actor can take is a *dead letter*, and is only counted and logged.
* `StreamTable` holds both ends of *streams*, which are requests that are answered by many events.
* `SystemActor` is a built-in actor that serves other hosts on behalf of the system itself.

Tasks are structured as in trio: a *nursery* owns a group of tasks, and a *shielded* cancel scope
ignores the cancellation of the code around it. `System.run` uses both to stop things in order.
"""

from __future__ import annotations

import sys
from collections import Counter
from collections.abc import Callable, Collection, Set
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from typing import Any, Final

from kactors.actors.actor import Actor
from kactors.actors.cell import Cell
from kactors.actors.dispatch import LaterRequests
from kactors.actors.ending import CellState
from kactors.actors.errors import NameTakenError, NotAliveError, OverloadedError
from kactors.actors.family import Family
from kactors.actors.handlers import handles, serves, streams
from kactors.actors.large_messages import AnswerPart, FetchAnswer, LargeAnswers, parts_of
from kactors.actors.life import STOP_GRACE, Life
from kactors.actors.mailbox import MailboxPolicy
from kactors.actors.observation import Observation, Observer
from kactors.actors.outgoing import Outgoing
from kactors.actors.receiver import Receiver
from kactors.actors.reference import Ref, Target, as_address
from kactors.actors.sender import DeadLetters, Sender
from kactors.actors.stream_table import StreamTable
from kactors.actors.stream_writer import StreamTiming, StreamWriter
from kactors.actors.supervision import RestartPolicy
from kactors.actors.system_messages import (
    SYSTEM,
    ActorReport,
    CycleProbe,
    Down,
    Enqueue,
    Enqueued,
    Headers,
    Inspect,
    SystemReport,
    WatchActor,
)
from kactors.evidence.trace import Recorder
from kactors.runtime import Host, Nursery, cancel_scope, open_nursery, sleep, sleep_forever
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.host_state import HostState
from kactors.runtime.sim import SimHost
from kactors.transport.envelope import Address, Deliver, Envelope, Kind, Transport
from kactors.wire import encode, tag_of
from kactors.wire.sharing import encode_shared
lazy from kactors.runtime.interface import AsyncFunction

DRAIN_SECONDS: Final = 1.0
"""Seconds for sending queued messages when a system stops."""

NAMES_MAX: Final = 100
"""The number of ended actors for which the system remembers how many lives they had.

If a name is used again, the count continues, so that the new actor gets other random numbers. The
limit keeps a host with many short-lived actors from growing without bound.
"""

_START_POLL_SECONDS: Final = 0.01
"""The interval at which `SystemActor.enqueue` checks whether an actor has finished starting."""


class System:
    """Runs the actors of a host and carries their messages.

    A function that `World.call` or `LiveWorld.call` runs gets its host's system, and usually needs
    only `ref`. Each restart of the host creates a new system.

    Args:
        transport: carries envelopes to other hosts.
        loopback: whether the transport also carries envelopes between actors of this host. This is
            the case in a simulation, where such envelopes take part in the order of events.
        timing: the timeouts and intervals of streams.
        recorder: records the starts and ends of actors; may be None.
        on_life: called with ``start``, ``fail`` or ``stop``, and the actor's address; not when the
            host crashes.
        expect_crashes: log the crashes of kactors' own actors as information, not as errors.
        observer: the hook around requests and handlers.

    Attributes:
        address: the sender of the messages that come from no actor.
        cells: the actors, by name.
        kept_down: the names of the actors that must not start; see `WorldHost.keep_down`.
        processes: the names of the actors that act as processes; see `WorldHost.deploy_process`.
        outgoing: the outgoing messages, requests and streams of this host's actors.
        dead_letters: the messages that no actor has received.
        large_answers: responses too large for one envelope, which wait to be fetched in parts.
        fetches: the number of large answers that are being sent.
        failures: the number of times that an actor ended with an error.
        family: the top-level actors, while the system runs.
        shutdown_deadline: the time by `now` for work in flight, once a shutdown has begun.
        on_shutdown: called when a shutdown begins, with the hosts that stop together.
        unfinished: the number of pieces of background work that a shutdown waits for.
        has_ended: whether the system has stopped for good, as opposed to not having begun.

    Example:
        >>> from kactors.actors import Actor, World
        >>> async def actor_names(system):
        ...     return [name for name in system.cells if name != system.address.name]
        >>> with World() as world:
        ...     world.add_host("a").deploy(Actor, "db")
        ...     world.run_for(1)
        ...     world.call("a", actor_names)
        ['db']
    """

    def __init__(
        self,
        host: Host,
        transport: Transport,
        *,
        loopback: bool,
        timing: StreamTiming | None = None,
        recorder: Recorder | None = None,
        on_life: Callable[[str, Address], None] | None = None,
        expect_crashes: bool = False,
        observer: Observer | None = None,
    ) -> None:
        self.host = host
        self.expect_crashes = expect_crashes
        self.transport = transport
        self.incarnation = host.incarnation
        self.cells: dict[str, Cell] = {}
        self.kept_down: Set[str] = frozenset()
        self.processes: Collection[str] = ()
        self.failures = 0
        self.fetches = 0
        self.unfinished = 0
        self.family: Family | None = None
        self.shutdown_deadline: float | None = None
        self.on_shutdown: list[Callable[[Set[str]], None]] = []
        self.has_ended = False
        self.dead_letters = DeadLetters(host, recorder, expected=expect_crashes)
        # `encode_shared` remembers the message, so that a receiver in this process need not decode
        # it. That pays off only if most receivers are in this process.
        codec = encode_shared if loopback or self.mostly_local else encode
        self.large_answers = LargeAnswers(self.start_soon, codec)
        self.sender = Sender(
            host, transport, self.dead_letters, self.large_answers.encode, codec, loopback=loopback
        )
        self.streams = self._new_stream_table(
            self.sender.emit, self.now, timing or StreamTiming(), codec
        )
        self.outgoing = self._new_outgoing(
            self.sender, self.streams, self.now, self.start_soon, self._find_server
        )
        self.receiver = Receiver(self)
        self.observation = None if observer is None else Observation(observer, self.outgoing)
        if self.observation is not None:
            # The method is replaced, so that hosts without an observer need not test for one.
            self.outgoing.request = self.observation.request  # type: ignore[method-assign]
        self.address = Address(host.name, SYSTEM)
        self._loopback = loopback
        self._recorder = recorder
        self._on_life = on_life
        # The messages that ended lives have received, by tag; running lives count their own.
        self._received_by_ended: Counter[str] = Counter()
        self._lives_of_ended: dict[str, int] = {}  # by name, oldest first; see `NAMES_MAX`
        self._forgotten_names = 0  # the number of names that were dropped from that table
        self._nursery: Nursery | None = None  # owns the actors' tasks; None unless they run
        self._early_tasks: list[Callable[[], None]] = []  # calls of `start_soon` before `run`

    #: Set for a live process whose actors mostly talk to each other, so that they share messages as
    #: in the simulated world. Elsewhere the table of shared messages would be filled in vain.
    mostly_local = False

    # The subclass in `kactors.actors.shortcuts.system` replaces these two parts with faster ones,
    # which bypass the transport while the simulated network is healthy.
    _new_stream_table: Callable[..., StreamTable] = StreamTable
    _new_outgoing: Callable[..., Outgoing] = Outgoing

    def __repr__(self) -> str:
        return f"<system of {self.host.name}, incarnation {self.incarnation}>"

    @property
    def running(self) -> bool:
        """True if actors can be started."""
        return self._nursery is not None

    @property
    def is_simulated(self) -> bool:
        """True if the host belongs to a simulated world."""
        return isinstance(self.host, SimHost)

    @property
    def silent(self) -> bool:
        """True if sending has stopped, because the host has gone down."""
        return self.sender.silent

    @property
    def is_down(self) -> bool:
        """True if the host has crashed, or its world was closed."""
        return self.sender.silent or not self.host.up

    @property
    def is_ending(self) -> bool:
        """True if all actors are being cancelled, or have been."""
        return self._nursery is None or self._nursery.cancel_scope.cancel_called

    def now(self) -> float:
        """Return the host's monotonic time in seconds."""
        return self.host.clock.monotonic_ns() / NANOSECONDS

    # -- starting and stopping ----------------------------------------------------------

    async def run(self, begin: Callable[[System], None]) -> None:
        """Listen, call ``begin`` to start the first actors, and run until cancelled.

        When this is cancelled, the actors are stopped first, and their last messages are still
        sent.

        Raises:
            BaseExceptionGroup: an actor failed too often to be restarted (`GaveUpError`), or
                raised an error that ends the run, such as a failed assertion.
        """
        # A cancellation from outside reaches only `outer`, because the rest is shielded. A task in
        # `outer` passes it on to the actors (see `_run_actors`). So the tasks in `networking` keep
        # running while the actors stop, and are cancelled only after the transport was drained.
        try:
            async with open_nursery() as outer:
                with cancel_scope(shield=True):
                    async with open_nursery() as networking:
                        await self._start_transport(outer, networking)
                        networking.start_soon(self.streams.keep, name="streams")
                        if not self._loopback:
                            # This task delivers the messages between actors of this host.
                            carry = self.sender.carry_local
                            networking.start_soon(carry, self.receiver.deliver, name="local")
                        try:
                            await self._run_actors(begin, outer)
                        finally:
                            drain = 0.0 if self.silent else DRAIN_SECONDS
                            await self.transport.aclose(drain_seconds=drain)
                        networking.cancel_scope.cancel("the actors have ended")
                outer.cancel_scope.cancel("the actors have ended")
        finally:
            self.silence()
            self.streams.close("this host's actors were stopped")

    async def _start_transport(self, outer: Nursery, networking: Nursery) -> None:
        """Start the transport; give up soon after ``outer`` is cancelled, despite the shield."""

        async def limit_start() -> None:
            try:
                await sleep_forever()
            finally:  # `outer` was cancelled.
                # The start gets some more time, because a short program may have queued messages.
                starting.deadline = self.now() + DRAIN_SECONDS

        deliver: Deliver = self.receiver.deliver
        with cancel_scope() as starting:
            # A simulated transport needs neither: it starts at once, and holds back the messages
            # for a paused host by itself.
            if not self._loopback:
                outer.start_soon(limit_start)
                deliver = self._deliver_live
            self.transport.watch_lives(partial(self._after_pause, self._on_peer_ended))
            await self.transport.start(deliver, networking)

    def _deliver_live(self, envelope: Envelope) -> None:
        """Deliver an envelope of a real transport, unless the host is paused or has crashed."""
        # `_after_pause` tests this too, but calling it would slow down every message.
        if self.host.paused:
            self._after_pause(self.receiver.deliver, envelope)
        elif not self.sender.silent:  # a fault can crash the host in the middle of a batch
            self.receiver.deliver(envelope)

    def _after_pause(self, function: Callable[..., None], *args: object) -> None:
        """Call a function now or, if a fault has paused the host, when it resumes."""
        if self.host.paused and isinstance(self.host, HostState):
            self.host.when_resumed(partial(copy_context().run, self._after_pause, function, *args))
        else:
            function(*args)

    def _on_peer_ended(self, host: str, incarnation: int, waiting: Set[int]) -> None:
        """Fail the requests to an incarnation of another host that has ended."""
        self.streams.on_life_over(host, incarnation)
        self.outgoing.on_life_over(host, waiting)

    async def _run_actors(self, begin: Callable[[System], None], outer: Nursery) -> None:
        """Start the first actors, and run them until ``outer`` is cancelled."""

        async def pass_on_cancellation() -> None:
            try:
                await sleep_forever()
            finally:
                actors.cancel_scope.cancel("the system is being stopped")

        try:
            async with open_nursery() as actors:
                outer.start_soon(pass_on_cancellation, name="cancellation")
                self._nursery, self.family = actors, Family(actors)
                self.start(lambda: SystemActor(self), SYSTEM)
                begin(self)
                for start in self._early_tasks:
                    start()
                self._early_tasks.clear()
                await sleep_forever()
        finally:
            self._nursery = self.family = None
            self.has_ended = True

    def silence(self) -> None:
        """Stop all sending, because the host has gone down."""
        self.sender.silence()
        self.has_ended = True

    def start(
        self,
        factory: Callable[[], Actor],
        name: str,
        *,
        policy: RestartPolicy | None = None,
        nursery: Nursery | None = None,
    ) -> Address:
        """Start an actor under supervision.

        Args:
            factory: creates the instance for each life.
            name: unique on the host.
            nursery: fails if the supervisor gives up; this system's by default.

        Raises:
            NameTakenError: the host already has an actor of this name.
            NotAliveError: the system does not run.
        """
        family = self.family if nursery is None else Family(nursery, may_rest=False)
        if family is None:
            raise NotAliveError(f"{self!r} is not running: it cannot start actors; use `deploy`")
        return self.start_in(family, factory, name, policy)

    def start_in(
        self, family: Family, factory: Callable[[], Actor], name: str, policy: RestartPolicy | None
    ) -> Address:
        """Start an actor as a member of a family; see `start`."""
        if (other := self.cells.get(name)) is not None:
            if other.restarts is False:  # It is ending, and will not be restarted.
                raise NameTakenError(
                    f"{other.address} is still stopping: watch it, and use its name in `on_down`"
                )
            raise NameTakenError(f"{other.address} already exists: choose another name")
        cell = Cell(self, family, name, factory, policy)
        family.add(cell)
        self.cells[name] = cell
        return cell.address

    def earlier_lives(self, name: str) -> tuple[int, int]:
        """Return `Cell.lives` and `Cell.generation` for a new actor.

        The first is the number of lives that earlier actors of this name had, if that is still
        known. The second distinguishes the actor from those whose count was forgotten.
        """
        return self._lives_of_ended.pop(name, 0), self._forgotten_names

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str) -> None:
        """Start a task that is cancelled with the actors; before `run`, it is started later."""
        if self._nursery is not None:
            self._nursery.start_soon(async_fn, *args, name=name)
        elif not self.has_ended:
            self._early_tasks.append(partial(self.start_soon, async_fn, *args, name=name))

    def _find_server(self, target: Address, kind: type) -> LaterRequests | None:
        """Return the handler to which `Actor.request_later` can pass a request without encoding it.

        That requires a running actor on this host, with a `serves_later` handler for ``kind``.
        """
        if not self.sender.is_direct(target):
            return None
        cell = self.cells.get(target.name)
        if cell is None or cell.handlers is None:
            return None
        bound = cell.handlers.get(kind)
        return bound if type(bound) is LaterRequests else None

    def stop(self, name: str, *, seconds: float = STOP_GRACE) -> bool:
        """Stop an actor gracefully and permanently; return whether it existed.

        Args:
            seconds: the time for the requests in flight, after which they are cancelled.
        """
        cell = self.cells.get(name)
        if cell is not None:
            cell.dismiss(seconds)
        return cell is not None

    def kill(self, name: str, reason: str) -> bool:
        """Make an actor fail; return whether it was running."""
        cell = self.cells.get(name)
        return cell is not None and cell.kill(reason)

    def forget(self, cell: Cell) -> None:
        """Remove an actor that will not be restarted."""
        name = cell.address.name
        if self.cells.get(name) is cell:
            del self.cells[name]
            self._lives_of_ended[name] = cell.lives
            if len(self._lives_of_ended) > NAMES_MAX:
                del self._lives_of_ended[next(iter(self._lives_of_ended))]
                self._forgotten_names += 1

    def note(self, cell: Cell, what: str, reason: str = "") -> None:
        """Record an event of an actor in the trace."""
        if self._recorder is not None:
            name = cell.address.name
            self._recorder.record(self.host, name, what, life=cell.lives, reason=reason)

    def ref(self, target: Target, *, source: Target | None = None) -> Ref:
        """Return a reference to the actor at ``"host/name"`` or at an `Address`.

        Nothing is sent, so neither the actor nor its host needs to exist.

        Raises:
            AddressError: the text is not an address.

        Example:
            >>> from kactors.actors import World
            >>> with World() as world:
            ...     world.add_host("a").system.ref("b/counter").target
            Address(host='b', name='counter')
        """
        if type(target) is not Address:
            target = as_address(target)
        return Ref(self, as_address(source) if source else self.address, target)

    # -- statistics ---------------------------------------------------------------------

    @property
    def pending(self) -> int:
        """The number of requests of this host that have no answer yet."""
        return len(self.outgoing.pending)

    @property
    def activity(self) -> int:
        """Count the envelopes that this host has sent and received; it only grows."""
        statistics = self.transport.statistics()
        return statistics["sent"] + statistics["received"]

    def counts(self) -> tuple[dict[str, int], dict[str, int]]:
        """Return the numbers of sent and received messages, by tag."""
        sent = {tag_of(kind): count for kind, count in self.outgoing.sent.items()}
        received = self._received_by_ended.copy()
        for cell in self.cells.values():
            if cell.life is not None:
                received.update(cell.life.received())
        return sent, dict(received)

    def life_begins(self, cell: Cell) -> None:
        """Record that an actor has started."""
        self.note(cell, "start")
        if self._on_life is not None:
            self._on_life("start", cell.address)

    def life_ends(self, cell: Cell, life: Life | None, reason: str) -> None:
        """Record that an actor has ended; not called after a crash of the host."""
        if self.silent:
            return
        if life is not None:
            for tag, count in life.received().items():
                self._received_by_ended[tag] += count
        event = "stop" if reason == "stopped" else "fail"
        self.note(cell, event, reason)
        if self._on_life is not None:
            self._on_life(event, cell.address)


class SystemActor(Actor):
    """The built-in actor of each host, which serves requests about the host's other actors."""

    # There is no limit on requests, because each `Actor.watch` from another host is an open stream,
    # and its refusal would report a running actor as down.
    mailbox = MailboxPolicy(requests_max=sys.maxsize)

    def __init__(self, system: System) -> None:
        self._system = system

    @streams
    async def watch_actor(self, request: WatchActor, out: StreamWriter[Down]) -> None:
        """Send one event when the present life of an actor ends; at once if there is none."""
        cell = self._system.cells.get(request.name)
        if cell is None:
            await out.send(Down("no such actor"))
        elif cell.is_between_lives:
            await out.send(Down(cell.state.value))
        else:
            reason = await cell.end_of_life()
            # If the actor has failed too often, the whole system is being cancelled, including this
            # handler. The watcher must still be told.
            with cancel_scope(shield=True):
                await out.send(Down(reason))

    @streams
    async def fetch_answer(self, request: FetchAnswer, out: StreamWriter[AnswerPart]) -> None:
        """Send an answer that was too large for one envelope to the host that has asked."""
        key = out.key
        payload = self._system.large_answers.take(key.host, key.incarnation, request.number)
        self._system.fetches += 1
        try:
            for part in parts_of(payload):
                await out.send(AnswerPart(part))
        finally:
            self._system.fetches -= 1

    @serves
    async def enqueue(self, request: Enqueue, sender: Address) -> Enqueued:
        """Wait until an actor has started and has room, and give it a message."""
        # The mailbox of this actor has no limit, so the default one is applied here.
        if self.life.requests > Actor.mailbox.requests_max:
            raise OverloadedError(str(self.address), Actor.mailbox.requests_max)
        target = Address(self.address.host, request.name)
        envelope = Envelope(
            kind=Kind.SEND,
            source=sender,
            source_incarnation=0,
            target=target,
            target_incarnation=0,
            id=0,
            number=0,
            deadline_ns=-1,
            payload=request.payload,
        )
        full_mailbox = None
        try:
            # The cell is looked up after each wait, because the actor may have ended meanwhile.
            while (cell := self._system.cells.get(request.name)) is not None:
                if cell.state is CellState.STARTING:
                    await sleep(_START_POLL_SECONDS)
                elif cell.life and cell.handlers is not None and cell.life.mailbox.is_full:
                    full_mailbox = cell.life.mailbox
                    await full_mailbox.wait_for_room()
                else:
                    break
            if error := self._system.receiver.deliver_message(envelope):
                raise error
        finally:
            # If this message has not used the free place, the next waiting sender must get it.
            if full_mailbox is not None:
                full_mailbox.offer_room()
        return Enqueued()

    @handles
    def keep_headers(self, headers: Headers, sender: Address) -> None:
        """Keep the headers of a request for this host's observer, if it has one."""
        if self._system.observation is not None:
            self._system.observation.keep(headers, sender)

    @handles
    def follow_probe(self, probe: CycleProbe) -> None:
        """Take the next step in the search for serial actors that wait for each other."""
        with suppress(ValueError):  # a malformed probe must not crash this actor
            self._system.receiver.follow_probe(probe)

    @serves
    def inspect(self, request: Inspect) -> SystemReport:
        """Report on this host's actors, sorted by name."""
        del request
        return report(self._system)


def report(system: System) -> SystemReport:
    """Describe a system: where its actors are waiting, its queues and its counters."""
    sent, received = system.counts()
    return SystemReport(
        host=system.host.name,
        incarnation=system.incarnation,
        actors=tuple(_report_actor(cell) for _, cell in sorted(system.cells.items())),
        sent=sent,
        received=received,
        dead_letters=dict(system.dead_letters.counts),
        latest_dead_letters=tuple(system.dead_letters.latest),
        pending=system.pending,
        streams=system.streams.count,
        transport=system.transport.statistics(),
    )


def _report_actor(cell: Cell) -> ActorReport:
    life = cell.life
    return ActorReport(
        name=cell.address.name,
        state=cell.state.value,
        lives=cell.lives,
        queued=0 if life is None else len(life.mailbox),
        serving=0 if life is None else life.serving,
        received={} if life is None else life.received(),
        last_failure=cell.last_failure,
        waiting_at=() if life is None else life.waiting_at(),
    )
