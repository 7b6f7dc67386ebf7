"""The region: the actor that runs the entities of one host, and its deployment."""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing, suppress
from functools import partial
from itertools import takewhile
from math import inf
from typing import Any, Final

from kactors.actors.actor import Actor
from kactors.actors.errors import GaveUpError, RequestCycleError, RequestError, text_of
from kactors.actors.handlers import serves
from kactors.actors.request import Request
from kactors.actors.world_host import WorldHost
from kactors.entities.activation import Activation
from kactors.entities.client import EntityClient
from kactors.entities.entity import Entity, Kind
from kactors.entities.messages import (
    GROUP,
    REGION,
    Deliver,
    EntityConfigError,
    FindLost,
    Handle,
    Member,
    Remind,
    TryAgain,
    View,
)
from kactors.entities.placement import NOBODY, Placement, kind_of
from kactors.entities.record import Record
from kactors.entities.replicated_store import (
    EntityTables,
    Heartbeat,
    Leave,
    OtherStore,
    ReplicatedStore,
)
from kactors.entities.store import CALL_SECONDS, BatchedStore, EntityStore, Row
from kactors.replication.client import ReplicaClient
from kactors.replication.config import ReplicaConfig, host_names
from kactors.replication.errors import ClusterUnavailable, OutcomeUnknown
from kactors.replication.replica import Replica
from kactors.runtime import cancel_scope, current_time, fail_after, sleep
from kactors.transport.envelope import Address

#: All hosts must use the same interval, because the fastest one sets the pace of the rounds.
_HEARTBEAT_SECONDS: Final = 1.0
_POLL_SECONDS: Final = 1.0
_REMINDERS_MAX: Final = 256
_LEAVE_SECONDS: Final = 3.0
_STOPS_AT_ONCE: Final = 200
_PAUSE_SECONDS: Final = 0.02


def deploy_entities(
    host: WorldHost,
    kinds: Iterable[Callable[[], Entity[Any]]],
    members: Iterable[str],
    *,
    store: Callable[[], EntityStore] | None = None,
    idle_seconds: float = 120.0,
    active_max: int = 100_000,
    address: str | None = None,
    replicas: ReplicaConfig | None = None,
) -> None:
    """Let a host run its share of the entities, now and after each of its restarts.

    Args:
        kinds: subclasses of `Entity`, or a `functools.partial` with the arguments for each.
        members: the hosts of the Raft group, usually three or five, which need a disk. This host
            gets a replica if it is one of them.
        store: returns the store, such as a `PostgresStore`; by default the Raft group is the store.
        idle_seconds: the time without a message after which an entity leaves memory.
        active_max: the number of entities in memory beyond which the idlest one leaves.
        address: the endpoint at which others reach this host. Without it, a host outside the Raft
            group announces the one at which its transport listens.
        replicas: the settings of the replica.

    Raises:
        EntityConfigError: a class cannot be used, or a number is out of range.
        ReplicaConfigError: ``members`` is not a list of hosts.
    """
    by_name: dict[str, Kind] = {}
    for kind in map(Kind, kinds if isinstance(kinds, Iterable) else [kinds]):
        if by_name.setdefault(kind.name, kind) is not kind:
            raise EntityConfigError(f"two classes are the kind {kind.name}: set `kind` in one")
    if not (idle_seconds >= 0 and active_max >= 1):
        raise EntityConfigError(
            f"idle_seconds is {idle_seconds} and active_max is {active_max}: give at least 0 and 1"
        )
    if store is not None and not callable(store):
        raise EntityConfigError("store must return the store: pass `lambda: ...`")
    hosts = host_names(members)
    if host.name in hosts:
        host.deploy(partial(Replica, EntityTables, hosts, replicas), GROUP)
    region = partial(Region, by_name, hosts, idle_seconds, active_max, address, factory=store)
    host.deploy(region, REGION)


class Region(Actor):
    """Activates the entities that the view assigns to its host; see `deploy_entities`.

    Args:
        factory: returns the store.
    """

    def __init__(
        self,
        kinds: Mapping[str, Kind],
        members: tuple[str, ...],
        idle_seconds: float,
        active_max: int,
        address: str | None,
        *,
        factory: Callable[[], EntityStore] | None,
    ) -> None:
        self._kinds = kinds
        self._members = members
        self._idle_seconds = idle_seconds
        self._active_max = active_max
        self._endpoint = address
        self._group = ReplicaClient(self, GROUP, members, timeout=CALL_SECONDS - 0.5)
        self._client = EntityClient(self, members)
        try:
            self._store = ReplicatedStore(self._group) if factory is None else factory()
        except EntityConfigError as error:
            raise GaveUpError(str(error)) from error
        self._batches = BatchedStore(self._store)
        self._placement = Placement(NOBODY)
        self._shards: list[str] = []
        self._first_epoch = inf
        #: The active entities without messages, each with the time of its last, the idlest first.
        self._idle: OrderedDict[str, float] = OrderedDict()
        #: The number of unanswered messages of each entity that has some.
        self._busy: dict[str, int] = {}
        self._attempts: set[tuple[int, int]] = set()
        self._reminding: set[str] = set()

    async def on_start(self) -> None:
        """Join the view, and start the tasks that use the store."""
        endpoint = self._endpoint
        if endpoint is None and self.host.name not in self._members:
            endpoint = getattr(self.life.system.transport, "endpoint", None)
            if str(endpoint).startswith(("0.0.0.0:", "[::]:")):
                raise GaveUpError(
                    f"others cannot reach this host at {endpoint}: give its `address` to "
                    "deploy_entities"
                )
        life = self.random("life").getrandbits(63)
        self._member = Member(self.host.name, life, tuple(self._kinds), endpoint)
        self._heartbeats = cancel_scope()
        self.start_soon(self._send_heartbeats, name="heartbeats")
        self.start_soon(self._poll_reminders, name="reminders")
        self.start_soon(self._deactivate_unneeded, name="deactivation")
        for batches in (self._batches.loads, self._batches.versions, self._batches.saves):
            self.start_soon(batches.run, name="store")

    async def on_stop(self) -> None:
        """Leave the view, so that the others take over at once."""
        self._heartbeats.cancel()
        self._shards = []
        with suppress(ClusterUnavailable, OutcomeUnknown):  # they notice the missing heartbeats
            await self._group.apply(Leave(self._member), timeout=_LEAVE_SECONDS)

    @serves
    async def deliver(self, request: Deliver, sender: Address) -> bytes:
        """Pass a request to its entity, unless that belongs to another host."""
        view = self._placement.view
        # A network may duplicate a request that an earlier life has executed.
        if request.epoch < self._first_epoch or kind_of(request.key) not in self._kinds:
            raise TryAgain("it has just started", view=view)
        # A client with a later view knows better; either way, the store prevents any harm.
        if request.epoch < view.epoch and self._has_moved(request.key):
            raise TryAgain("the entity has moved", view=view)
        attempt = request.client, request.attempt
        self._attempts.add(attempt)
        try:
            outcome: bytes = await self._pass_on(request.key, Handle(request, sender))
        finally:
            self._attempts.discard(attempt)
        return outcome

    @serves
    def find_lost(self, request: FindLost) -> list[int]:
        """Return the attempts that have not arrived, or were answered."""
        return [one for one in request.attempts if (request.client, one) not in self._attempts]

    async def _pass_on(self, key: str, request: Request[Any]) -> Any:
        """Activate an entity if necessary, and return its answer; raises `TryAgain` without one."""
        address = Address(self.address.host, f"{REGION}/{key}")
        cells, placement = self.life.system.cells, self._placement
        self._idle.pop(key, None)
        self._busy[key] = self._busy.get(key, 0) + 1
        try:
            if address.name not in cells:
                row = await self._batches.loads.submit(key)
                if address.name not in cells:  # unless another request has activated it meanwhile
                    self._activate(row)
            return await self.request(address, request, timeout=inf)
        except RequestCycleError:
            raise
        except RequestError as error:
            raise TryAgain.after(error) from error
        finally:
            if others := self._busy.pop(key) - 1:
                self._busy[key] = others
            elif placement is not self._placement and self._has_moved(key):
                self.stop_child(key)
            elif address.name in cells:
                self._idle[key] = current_time()
            while self._idle and len(self._idle) + len(self._busy) > self._active_max:
                self.stop_child(self._idle.popitem(last=False)[0])

    def _activate(self, row: Row) -> None:
        kind = self._kinds[kind_of(row.key)]
        record = Record.decode(row.data) if row.version else Record(kind.initial, {})
        parts = (kind, row.key, row.version, record, self._batches, self._client)
        self.spawn(partial(Activation, *parts, factory=kind.factory), row.key)

    def _has_moved(self, key: str) -> bool:
        return self._placement.owner(key) != self.host.name

    async def _deactivate_unneeded(self) -> None:
        """Stop the entities that have been idle for long, or now belong to other hosts."""
        checked = self._placement
        while True:
            await sleep(_POLL_SECONDS)
            since = current_time() - self._idle_seconds
            if checked is self._placement:
                keys = [*takewhile(lambda key: self._idle[key] <= since, self._idle)]  # noqa: B023 - used at once
            else:
                checked, keys = self._placement, [*self._idle]
            for position, key in enumerate(keys, 1):
                if key in self._idle and (self._idle[key] <= since or self._has_moved(key)):
                    del self._idle[key]
                    self.stop_child(key)
                if position % _STOPS_AT_ONCE == 0:
                    await sleep(_PAUSE_SECONDS)  # so that requests and Raft go on

    async def _send_heartbeats(self) -> None:
        heartbeat = Heartbeat(self._member, self._store.name)
        with self._heartbeats:
            while True:
                try:
                    self._adopt(await self._group.apply(heartbeat))
                except OtherStore as error:
                    raise GaveUpError(str(error)) from error
                except (ClusterUnavailable, OutcomeUnknown) as error:
                    self.logger.warning("its heartbeat has failed: %s", error)
                else:
                    await sleep(_HEARTBEAT_SECONDS)

    def _adopt(self, view: View) -> None:
        if view != self._placement.view:
            self._placement = Placement(view)
            self._shards = self._placement.shards(self.host.name)
            self._first_epoch = min(self._first_epoch, view.epoch)
            hosts = ", ".join(member.host for member in view.members)
            self.logger.info("the entities run on %s", hosts)

    async def _poll_reminders(self) -> None:
        """Start a task for each entity that has a reminder due."""
        has_failed = False
        with closing(self._store):
            while True:
                keys, now_ms = [], self.host.clock.wall_ns() // 1_000_000
                try:
                    if self._shards:
                        with fail_after(CALL_SECONDS):
                            keys = await self._store.due(self._shards, now_ms, _REMINDERS_MAX)
                    has_failed = False
                except Exception as error:  # noqa: BLE001 - the store may work again later
                    if not has_failed:
                        self.logger.warning("its store has failed: %s", text_of(error))
                    has_failed = True
                for key in keys:
                    if key not in self._reminding:
                        self._reminding.add(key)
                        self.start_soon(self._remind, key, now_ms)
                await sleep(_PAUSE_SECONDS if len(keys) == _REMINDERS_MAX else _POLL_SECONDS)

    async def _remind(self, key: str, now_ms: int) -> None:
        try:
            while await self._pass_on(key, Remind(now_ms)):
                pass
        except TryAgain as error:
            self.logger.info("a reminder of %s has to wait: %s", key, error)
            await sleep(_POLL_SECONDS)
        self._reminding.discard(key)
