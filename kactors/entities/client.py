"""The client of entities, and its references to them."""

from collections.abc import Iterable
from functools import cached_property, partial
from os import PathLike
from typing import Any, Final, TypeVar, overload

from kactors.actors.actor import Actor
from kactors.actors.errors import NotAliveError
from kactors.actors.observation import Exchange
from kactors.actors.request import Request
from kactors.actors.system import System
from kactors.actors.turns import TURN
from kactors.entities.calls import Call, Caller
from kactors.entities.entity import Entity, draft_of, name_of
from kactors.entities.messages import GROUP, DeleteEntity
from kactors.entities.metrics import Metrics
from kactors.entities.placement import address_of, key_of, kind_of
from kactors.entities.record import VALUE_LIMITS
from kactors.entities.sends import Sends
from kactors.entities.store import CALL_SECONDS
from kactors.entities.store_access import list_ids
from kactors.entities.subscription import Subscription
from kactors.entities.views import Views
from kactors.replication.client import ReplicaClient, take_place
from kactors.replication.errors import ReplicaConfigError
from kactors.replication.values import unpack
from kactors.runtime import Semaphore, current_time, move_on_at
from kactors.wire import encode

ResultT = TypeVar("ResultT")

_REQUESTS_MAX: Final = 1024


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
        if not timeout > 0:
            raise ReplicaConfigError(f"timeout is {timeout}: give more than 0")
        self._owner = owner
        self._timeout = timeout
        # The built-in store shares this client, and must learn the reason before it is cancelled.
        group = ReplicaClient(owner, GROUP, members, timeout=CALL_SECONDS - 0.5)
        self._views = Views(owner, group)
        self._caller = Caller(owner, self._views)
        self._sends = Sends(self._caller)
        self._places = Semaphore(_REQUESTS_MAX)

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

    async def ids(
        self, kind: type[Entity[Any]] | str, *, after: str | None = None, limit: int = 1000
    ) -> list[str]:
        """Return a page of the ids of a kind that have stored something; only the last is short.

        Args:
            after: the last id of the previous page.

        Raises:
            ClusterUnavailable: the client's time is up.
        """
        return await list_ids(self._views, name_of(kind), after, limit, self._timeout)

    async def backup(self, path: str | PathLike[str]) -> int:
        """Write all entities as they are at one instant to a file; return the number of rows."""
        from kactors.entities.backup import back_up  # few programs need what it imports

        return await back_up(self._views, path, self._timeout)

    async def restore(self, path: str | PathLike[str]) -> int:
        """Fill an empty store from a backup of either store; return the number of rows."""
        from kactors.entities.backup import restore

        return await restore(self._views, path, self._timeout)

    @cached_property
    def _metrics(self) -> Metrics:
        return Metrics.of(self._views.system)

    async def _request(
        self, ref: "EntityRef", message: object, body: bytes, seconds: float, *, is_send: bool
    ) -> Any:
        """Make a request within the host's observer, and count it."""
        system, sender, key = self._views.system, ref._sender, ref.key
        if system.has_ended:
            raise NotAliveError(f"{system.host.name} has stopped: use a client while its host runs")
        began, failure = system.now(), None
        try:
            if system.observation is None:
                return await self._call(ref, body, seconds, None, is_send=is_send)
            source = system.address
            if isinstance(actor := self._owner if sender is None else sender, Actor):
                source = actor.life.address
            target = address_of(self._views.placement.owner(key) or "", key)
            exchange = Exchange("client", source, target, message)
            with system.observation.observer(exchange):
                return await self._call(ref, body, seconds, exchange.headers, is_send=is_send)
        except BaseException as error:
            failure = error
            raise
        finally:
            self._metrics.count_request(kind_of(key), message, failure, system.now() - began)

    async def _call(
        self,
        ref: "EntityRef",
        body: bytes,
        seconds: float,
        headers: dict[str, str] | None,
        *,
        is_send: bool,
    ) -> Any:
        sender, places, outcome = ref._sender, self._places, None
        call = Call(ref.key, self._owner if sender is None else sender, current_time() + seconds)
        # A turn must not wait for sends, because a cycle through these could not be detected.
        earlier = None if is_send or TURN.get() is not None else self._sends.end_of(ref.key)
        if earlier is not None or not places.value:
            call.problem = "the request has had to wait for earlier ones of this client"
        if earlier is not None:
            with move_on_at(call.deadline):
                await earlier.wait()
            if not earlier.is_set():
                raise call.time_is_up(seconds)
        if sender is not None:  # an entity must not wait for the places of those that wait for it
            outcome = await self._caller.deliver(call, body, headers, is_send=is_send)
        elif await take_place(places, call.deadline):
            try:
                outcome = await self._caller.deliver(call, body, headers, is_send=is_send)
            finally:
                places.release()
        if outcome is None:
            raise call.time_is_up(seconds)
        result = unpack(outcome, VALUE_LIMITS, strict=False)
        if isinstance(result, Exception):
            raise result
        return result


def caller_of(client: EntityClient) -> Caller:
    """Return the caller of a client, through which a region also makes its own calls."""
    return client._caller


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

        Until the time is up, the client repeats the request after lost messages, crashes and moves
        of the entity. The handler may then run more than once, but only one run changes the state.
        Each call is a new request: if you call this again after `OutcomeUnknown`, the change may be
        made twice.

        When the time is up or the call is cancelled, a handler that is still running is cancelled,
        and its changes to the state are discarded. But the handler may have finished already, so
        after a cancellation, as after `OutcomeUnknown`, the request takes effect once or not at
        all.

        An exception of the handler that is declared with `kactors.wire.remote_error` is raised
        here, and the state is then unchanged.

        Args:
            timeout: the seconds for all attempts together; by default the client's, which is 30
                seconds unless it was given another.

        Raises:
            EntityFailed: the handler has raised another exception, or the entity has none for the
                message. The state is unchanged.
            ClusterUnavailable: the time is up, and the request has certainly changed nothing. It is
                safe to send it again.
            OutcomeUnknown: the time is up after an attempt that may have arrived, as when the
                handler is too slow. The request takes effect once or not at all.
            RequestCycleError: entities wait for each other in a cycle. This request was not
                executed.
            WireError: the message cannot be encoded, or is larger than 400 KiB. It was not sent.
            NotAliveError: the client's own host has stopped. Nothing was sent.
        """
        body = encode(message, VALUE_LIMITS)
        seconds = self._client._timeout if timeout is None else timeout
        return await self._client._request(self, message, body, seconds, is_send=False)

    def send(self, message: object) -> None:
        """Do the same as `request` in the background, after this client's earlier sends to it.

        A warning is logged if that fails, or if this host stops before it is done. The message is
        only in memory, so it is lost in a crash; between entities, `post` is not.

        Raises:
            BacklogFull: 100,000 messages of this client wait already.
        """
        client, body = self._client, encode(message, VALUE_LIMITS)
        delivery = partial(client._request, self, message, body, client._timeout, is_send=True)
        client._sends.add(self.key, delivery)

    def post(self, message: object) -> None:
        """Store a message with the sender's state; it is then applied exactly once, and in order.

        Call this in a handler, on a reference from `Entity.entity`. If the receiver refuses the
        message or fails again and again, the sender gets an `Undelivered`.

        Raises:
            BacklogFull: too many posts of the sender wait already.
            EntityConfigError: no handler of the sender is running.
        """
        draft_of(self._sender, "post").post(self.key, encode(message, VALUE_LIMITS))

    def subscribe(
        self, after: int | str | None = None, *, timeout: float | None = None
    ) -> Subscription:
        """Follow what the entity publishes: ``async for number, event in ref.subscribe()``.

        The iteration raises `EventsMissed` if the entity no longer keeps the next event, and
        `EntityDeleted` if it is deleted.

        Args:
            after: the number of the last event that is not wanted, so 0 for all, or a
                `Subscription.position`. By default, the latest event when the iteration begins.
            timeout: the seconds without the entity's host after which the iteration raises
                `ClusterUnavailable`.
        """
        seconds = self._client._timeout if timeout is None else timeout
        return Subscription(self._client._caller, self.key, after, seconds)

    async def delete(self, *, timeout: float | None = None) -> None:
        """Delete the entity's state, reminders, events and stored answers.

        Its posts are still delivered, and a later message starts a new entity with the same id.
        The errors are those of `request`.
        """
        await self.request(DeleteEntity(), timeout=timeout)
