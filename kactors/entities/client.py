"""The client of entities: finds an entity's host, and repeats a request until it has an outcome."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cached_property
from itertools import count
from math import inf
from typing import Any, Final, TypeVar, overload
from weakref import WeakKeyDictionary

import attrs

from kactors.actors.actor import Actor
from kactors.actors.errors import (
    DeadlineExceededError,
    KilledError,
    NotAliveError,
    RequestCycleError,
    RequestError,
    text_of,
)
from kactors.actors.logs import LOGGER
from kactors.actors.request import Request
from kactors.actors.system import System
from kactors.actors.turns import outside_of_turn
from kactors.entities.entity import Entity, name_of
from kactors.entities.messages import GROUP, REGION, Deliver, FindLost, TryAgain, View
from kactors.entities.placement import NOBODY, Placement, address_of, key_of, kind_of
from kactors.entities.record import VALUE_LIMITS
from kactors.entities.replicated_store import GetView
from kactors.replication.addresses import AddressBook
from kactors.replication.client import ReplicaClient, take_place
from kactors.replication.errors import ClusterUnavailable, OutcomeUnknown
from kactors.replication.values import unpack
from kactors.runtime import Lock, Random, Semaphore, current_time, move_on_at, sleep
from kactors.runtime.interface import AsyncFunction
from kactors.transport.envelope import Address
from kactors.wire import encode

ResultT = TypeVar("ResultT")

_REQUESTS_MAX: Final = 1024
_PAUSE_SECONDS: Final = 0.05
_PAUSE_SECONDS_MAX: Final = 0.2
#: The interval at which hosts are asked about unanswered attempts, and the time for their answer.
_CHECK_SECONDS: Final = 0.5
_ANSWER_SECONDS: Final = 1.0
_VIEW_SECONDS: Final = 2.0

_clients: Final[WeakKeyDictionary[System, Iterator[int]]] = WeakKeyDictionary()


@attrs.define
class _Call:
    """The state of one request over all its attempts.

    Attributes:
        in_doubt: whether an attempt may have been executed.
        problem: the reason for which there is no outcome so far.
    """

    key: str
    body: bytes
    sender: Actor | System
    deadline: float
    stamp: int = 0
    in_doubt: bool = False
    problem: str = "there was no time for an attempt"


class EntityClient:
    """Makes references to entities. Keep one for a process: any number of tasks may share it.

    Args:
        owner: the actor that uses the client, or the actor system of a host. The host need not run
            entities.
        members: the hosts of the entities' Raft group; one that is up is enough.
        timeout: the seconds after which a request gives up, unless it names another limit.

    Raises:
        ReplicaConfigError: ``members`` is not a list of hosts, or the time is not positive.
    """

    def __init__(
        self, owner: Actor | System, members: Iterable[str], *, timeout: float = 30.0
    ) -> None:
        self._owner = owner
        self._timeout = timeout
        self._group = ReplicaClient(owner, GROUP, members, timeout=timeout)
        self._placement = Placement(NOBODY)
        self._book = AddressBook()
        self._refreshing = Lock()
        self._refreshed_at = -inf
        self._view_problem = ""
        self._places = Semaphore(_REQUESTS_MAX)
        self._stamp = 0
        #: For each entity the stamps of the requests that wait for it, in ascending order.
        self._waiting: dict[str, dict[int, None]] = {}
        #: The host and the key of each attempt without an answer, by the number of its request.
        self._attempts: dict[int, tuple[str, str]] = {}
        self._is_checking = False
        #: Whether a request has ended without an outcome, perhaps too soon to ask for the view.
        self._doubts_view = False

    def ref(
        self, kind: type[Entity[Any]] | str, entity_id: str, *, sender: Actor | None = None
    ) -> "EntityRef":
        """Return a reference to an entity. Nothing is sent, and every id exists.

        Args:
            kind: its class, or the name of its kind.
            sender: the entity on whose behalf messages are sent; see `Entity.entity`.

        Raises:
            EntityConfigError: the kind or the id is invalid.
        """
        return EntityRef(self, key_of(name_of(kind), entity_id), sender)

    @cached_property
    def _system(self) -> System:
        return self._owner.life.system if isinstance(self._owner, Actor) else self._owner

    @cached_property
    def _random(self) -> Random:
        number = next(_clients.setdefault(self._system, count()))
        return self._system.host.random("entity client", number)

    @cached_property
    def _id(self) -> int:
        return self._random.getrandbits(63)

    async def _request(
        self, key: str, body: bytes, sender: Actor | None, timeout: float | None
    ) -> Any:
        seconds = self._timeout if timeout is None else timeout
        call = _Call(key, body, self._owner if sender is None else sender, current_time() + seconds)
        outcome, places = None, self._places
        if not places.value:
            call.problem = "the request has had to wait for earlier ones of this client"
        if sender is not None:  # an entity must not wait for the places of those that wait for it
            outcome = await self._deliver(call)
        elif await take_place(places, call.deadline):
            try:
                outcome = await self._deliver(call)
            finally:
                places.release()
        if outcome is None:
            text = f"no answer from {key} within {seconds:g} s ({call.problem})."
            if call.in_doubt:
                raise OutcomeUnknown(f"{text} The request may still take effect.")
            raise ClusterUnavailable(f"{text} Nothing was changed.")
        result = unpack(outcome, VALUE_LIMITS, strict=False)
        if isinstance(result, Exception):
            raise result
        return result

    async def _deliver(self, call: _Call) -> bytes | None:
        """Make attempts until one has an outcome; return None if the time is up first."""
        waiting = self._waiting.setdefault(call.key, {})
        waiting[self._renew_stamp(call)] = None
        pause, outcome = 0.0, None
        try:
            while (seconds := call.deadline - current_time()) > 0:
                placement = self._placement
                try:
                    outcome = await self._attempt(call, next(iter(waiting)), seconds)
                    break
                except TryAgain as refusal:
                    if refusal.view is not None and refusal.view.epoch > self._placement.view.epoch:
                        self._adopt(refusal.view)
                    if refusal.horizon is not None:
                        if call.in_doubt:
                            raise OutcomeUnknown(
                                f"{call.key} no longer knows whether it has handled the request"
                            ) from None
                        del waiting[call.stamp]
                        waiting[self._renew_stamp(call, refusal.horizon)] = None
                with move_on_at(call.deadline):
                    # Requests that come back together would again queue behind one that fails.
                    await sleep(self._random.uniform(0, 2 * pause))
                    if self._placement is placement:
                        await self._refresh()
                pause = min(pause + _PAUSE_SECONDS, _PAUSE_SECONDS_MAX)
        finally:
            self._doubts_view |= outcome is None
            del waiting[call.stamp]
            if not waiting:
                del self._waiting[call.key]
        return outcome

    def _renew_stamp(self, call: _Call, horizon: int = 0) -> int:
        now_us = self._system.host.clock.wall_ns() // 1000
        call.stamp = self._stamp = max(now_us, self._stamp + 1, horizon + 1)
        return call.stamp

    async def _attempt(self, call: _Call, oldest: int, seconds: float) -> bytes:
        """Send a request to the entity's host, and wait for as long as that works on it.

        Raises:
            TryAgain: there is no outcome; ``call`` has the reason, and whether it is in doubt.
        """
        key, was_in_doubt = call.key, call.in_doubt
        host = self._placement.owner(key)
        # The first request may come before the system runs, and then only asks for the view.
        if not self._is_checking and (host is not None or self._system.running):
            self._start_soon(self._check_attempts)
            self._is_checking = True
        if host is None:
            call.problem = self._view_problem or f"no host runs the kind {kind_of(key)}"
            raise TryAgain(call.problem)
        number, epoch = self._system.outgoing.next_number, self._placement.view.epoch
        request = Deliver(call.body, self._id, call.stamp, oldest, was_in_doubt, epoch)
        call.in_doubt, call.problem = True, f"{host} has not answered"
        self._attempts[number] = host, key
        try:
            return await call.sender.ref(address_of(host, key)).request(request, timeout=seconds)
        except DeadlineExceededError:
            raise TryAgain(call.problem) from None
        except RequestCycleError as cycle:
            if was_in_doubt:
                raise OutcomeUnknown(f"{cycle}. An earlier attempt may take effect.") from cycle
            raise
        except (TryAgain, RequestError) as error:
            refusal = error if isinstance(error, TryAgain) else TryAgain.after(error)
            call.in_doubt, call.problem = was_in_doubt or refusal.in_doubt, f"{host}: {error}"
            raise refusal from None
        finally:
            del self._attempts[number]

    def _start_soon(self, async_fn: AsyncFunction, *args: object) -> None:
        if not self._system.running:
            raise NotAliveError(f"{self._system!r} is not running: it cannot send to entities")
        outside_of_turn(self._system.start_soon, async_fn, *args, name="entity client")

    async def _check_attempts(self) -> None:
        """Find the attempts that were lost, for as long as there are requests.

        A timeout for each would be simpler, but would cancel every handler that takes longer.
        """
        while self._waiting or self._doubts_view:
            if self._doubts_view:
                self._doubts_view = False
                self._start_soon(self._refresh)
            newest = next(reversed(self._attempts), 0)
            await sleep(_CHECK_SECONDS)
            late: defaultdict[str, list[int]] = defaultdict(list)
            for number, (host, _) in self._attempts.items():
                if number <= newest:
                    late[host].append(number)
            for host, numbers in late.items():
                self._start_soon(self._check_host, host, numbers)
        self._is_checking = False

    async def _check_host(self, host: str, numbers: list[int]) -> None:
        """Give up the attempts that a host does not have, or whose entities have left it."""
        region, lost = self._system.ref(Address(host, REGION)), numbers
        with suppress(RequestError):
            lost = await region.request(FindLost(numbers), timeout=_ANSWER_SECONDS)
        is_silent = lost is numbers
        if is_silent:
            await self._refresh()
        for number in filter(self._attempts.__contains__, lost):
            if not is_silent or self._placement.owner(self._attempts[number][1]) != host:
                self._system.outgoing.time_out(number)

    async def _refresh(self) -> None:
        """Ask the Raft group for the view, unless another task has just done so."""
        asked_at = current_time() - _PAUSE_SECONDS
        async with self._refreshing:
            if self._refreshed_at < asked_at:
                try:
                    self._adopt(await self._group.query(GetView(), timeout=_VIEW_SECONDS))
                except (ClusterUnavailable, KilledError) as error:  # a check outlives its owner
                    self._view_problem = str(error)
                self._refreshed_at = current_time()

    def _adopt(self, view: View) -> None:
        self._view_problem = ""
        if view != self._placement.view:
            self._placement = Placement(view)
            others = (one for one in view.members if one.host != self._system.host.name)
            self._book.learn(
                self._system, [(one.host, one.address) for one in others if one.address]
            )

    async def _send(self, key: str, body: bytes, sender: Actor | None) -> None:
        try:
            await self._request(key, body, sender, None)
        except Exception as error:  # noqa: BLE001 - nobody else waits for it
            LOGGER.warning("a message for %s has failed: %s", key, text_of(error))


class EntityRef:
    """A reference to an entity, wherever it is; see `EntityClient.ref`.

    Attributes:
        key: the entity's kind and its id, as in errors and in the store.
    """

    def __init__(self, client: EntityClient, key: str, sender: Actor | None) -> None:
        self.key = key
        self._client = client
        self._sender = sender

    def __repr__(self) -> str:
        return f"<entity {self.key}>"

    @overload
    async def request(
        self, message: Request[ResultT], *, timeout: float | None = None
    ) -> ResultT: ...

    @overload
    async def request(self, message: object, *, timeout: float | None = None) -> Any: ...

    async def request(self, message: object, *, timeout: float | None = None) -> Any:
        """Have the entity handle a message once, and return the answer when the state is durable.

        An exception of the handler that is declared with `kactors.wire.remote_error` is raised
        here, and the state is then unchanged.

        Raises:
            EntityFailed: the handler has raised another exception, or the entity has none for the
                message; the state is unchanged.
            ClusterUnavailable: the time is up, and the request has certainly changed nothing.
            OutcomeUnknown: the time is up, and the request takes effect once or not at all.
            RequestCycleError: entities wait for each other in a cycle.
            WireError: the message cannot be encoded, or is larger than 400 KiB.
        """
        body = encode(message, VALUE_LIMITS)
        return await self._client._request(self.key, body, self._sender, timeout)

    def send(self, message: object) -> None:
        """Do the same as `request` in the background, and log a warning if that fails.

        The message is lost if this host ends first, and may overtake an earlier one.
        """
        body = encode(message, VALUE_LIMITS)
        self._client._start_soon(self._client._send, self.key, body, self._sender)
