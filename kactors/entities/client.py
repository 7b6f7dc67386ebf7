"""The client through which programs send messages to entities.

An *entity* is an object of the user's with an id and a durable state. Its class is its *kind*, and
its *key* is ``KIND:ID``. It runs on one of several hosts, and moves if that host fails. A Raft
group keeps the *view*, the list of these hosts, from which every client computes the same host for
a key. By default that group also stores the entities.

`EntityClient.ref` returns an `EntityRef`, which offers three ways to pass a message:

* ``request`` waits for the answer.
* ``send`` makes the request in the background, in order with earlier sends to the same entity.
* ``post`` is only for entities: it stores the message with the sender's state, so that it survives
  a crash.

Requests and sends both go through `EntityClient._request`, which records metrics and traces, and
then `EntityClient._call`, which waits for earlier sends and limits the requests in flight. The
`Caller` then finds the host, and repeats the request until it has an outcome or the time is up.
"""

from collections.abc import Iterable
from functools import cached_property, partial
from os import PathLike
from typing import Any, Final, overload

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
from kactors.replication.client import ReplicaClient, acquire_slot
from kactors.replication.errors import ReplicaConfigError
from kactors.replication.values import unpack
from kactors.runtime import Semaphore, current_time, move_on_at
from kactors.wire import encode
lazy from kactors.entities.backup import back_up, restore

#: The number of requests that a client has in flight; further ones wait for a free slot.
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
        # The built-in store makes its calls through `group`, and is cancelled after `CALL_SECONDS`.
        # The shorter timeout makes such a call fail first, with an error that names the reason.
        group = ReplicaClient(owner, GROUP, members, timeout=CALL_SECONDS - 0.5)
        self._views = Views(owner, group)
        self._caller = Caller(owner, self._views)
        self._sends = Sends(self._caller)
        self._slots = Semaphore(_REQUESTS_MAX)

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
        """Return a page of the ids of those entities of a kind that have stored something.

        Only the last page has fewer than ``limit`` ids.

        Args:
            after: the last id of the previous page.

        Raises:
            ClusterUnavailable: the client's time is up.
        """
        return await list_ids(self._views, name_of(kind), after, limit, self._timeout)

    async def backup(self, path: str | PathLike[str]) -> int:
        """Write all entities as they are at one instant to a file; return the number of rows."""
        return await back_up(self._views, path, self._timeout)

    async def restore(self, path: str | PathLike[str]) -> int:
        """Fill an empty store from a backup of either store; return the number of rows."""
        return await restore(self._views, path, self._timeout)

    @cached_property
    def _metrics(self) -> Metrics:
        return Metrics.of(self._views.system)

    async def _request(
        self, ref: "EntityRef", message: object, body: bytes, seconds: float, *, is_send: bool
    ) -> Any:
        """Make a request, count it in the metrics, and show it to the host's observer, if any.

        An observer is the user's hook for tracing. It can add headers to the request.

        Args:
            body: ``message`` in encoded form.
            seconds: the time for all attempts.
            is_send: whether the request comes from `EntityRef.send`.
        """
        system = self._views.system
        sender = ref._sender
        key = ref.key
        if system.has_ended:
            raise NotAliveError(f"{system.host.name} has stopped: use a client while its host runs")
        began = system.now()
        failure = None
        try:
            if system.observation is None:
                return await self._call(ref, body, seconds, None, is_send=is_send)
            requester = self._owner if sender is None else sender
            source = requester.life.address if isinstance(requester, Actor) else system.address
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
        """Wait until the request may leave, deliver it, and return or raise its outcome."""
        sender = ref._sender
        slots = self._slots
        outcome = None  # the packed result or exception; it stays None if the time is up first
        call = Call(ref.key, self._owner if sender is None else sender, current_time() + seconds)
        # A request waits for this client's earlier sends to the entity, so that it sees their
        # effects. Sends are already in order. A request from a handler that keeps its actor busy
        # (a "turn") must not wait: a deadlock that involves sends could not be detected.
        earlier = None
        if not is_send and TURN.get() is None:
            earlier = self._sends.end_of(ref.key)
        if earlier is not None or not slots.value:
            # The error names this reason if the time is up before the first attempt.
            call.problem = "the request has had to wait for earlier ones of this client"
        if earlier is not None:
            with move_on_at(call.deadline):
                await earlier.wait()
            if not earlier.is_set():
                raise call.time_is_up(seconds)
        if sender is not None:
            # An entity needs no slot: all slots may be held by requests that wait for this entity.
            outcome = await self._caller.deliver(call, body, headers, is_send=is_send)
        elif await acquire_slot(slots, call.deadline):
            try:
                outcome = await self._caller.deliver(call, body, headers, is_send=is_send)
            finally:
                slots.release()
        if outcome is None:
            raise call.time_is_up(seconds)
        result = unpack(outcome, VALUE_LIMITS, strict=False)
        if isinstance(result, Exception):
            raise result
        return result


def caller_of(client: EntityClient) -> Caller:
    """Return a client's `Caller`, for the actor that runs a host's entities (its region)."""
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
    async def request[ResultT](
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
        # The draft collects the changes of the running handler, which are committed together.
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
