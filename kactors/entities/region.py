"""The region: the actor that runs the entities of one host, and its deployment."""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing
from functools import partial
from typing import Any, Final, cast

from kactors.actors.actor import Actor
from kactors.actors.errors import GaveUpError, text_of
from kactors.actors.handlers import serves
from kactors.actors.world_host import WorldHost
from kactors.entities.activation import Activation, StoppingActivation
from kactors.entities.batches import BatchedStore
from kactors.entities.client import EntityClient, caller_of
from kactors.entities.entity import Entity, Kind
from kactors.entities.feeds import Feed, Feeds
from kactors.entities.membership import Membership
from kactors.entities.messages import (
    FEEDS,
    GROUP,
    REGION,
    STORE,
    EntityConfigError,
    FindLost,
    Member,
    Remind,
    TryAgain,
    View,
)
from kactors.entities.metrics import Metrics
from kactors.entities.placement import kind_of
from kactors.entities.posts import Couriers
from kactors.entities.record import Record
from kactors.entities.replicated_store import EntityTables, ReplicatedStore
from kactors.entities.store import CALL_SECONDS, EntityStore
from kactors.entities.store_access import StoreAccess
from kactors.replication.config import ReplicaConfig, host_names
from kactors.replication.errors import ClusterUnavailable
from kactors.runtime import current_time, fail_after, sleep
from kactors.transport.envelope import Address

_POLL_SECONDS: Final = 1.0
_REMIND_SECONDS: Final = 600
_REMINDERS_MAX: Final = 256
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
            gets a replica if it is one of them; one from an earlier call keeps its settings.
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
    for kind in map(Kind, [kinds] if callable(kinds) else kinds):
        if by_name.setdefault(kind.name, kind) is not kind:
            raise EntityConfigError(f"two classes are the kind {kind.name}: set `kind` in one")
    if not (idle_seconds >= 0 and active_max >= 1):
        raise EntityConfigError(
            f"idle_seconds is {idle_seconds} and active_max is {active_max}: give at least 0 and 1"
        )
    if store is not None and not callable(store):
        raise EntityConfigError("store must return the store: pass `lambda: ...`")
    hosts = host_names(members)
    if host.name in hosts and not host.has_actor(GROUP):
        from kactors.replication.replica import Replica  # other hosts need not load Raft

        host.deploy(partial(Replica, EntityTables, hosts, replicas), GROUP)
    region = partial(Region, by_name, hosts, idle_seconds, active_max, address, factory=store)
    host.deploy(region, REGION)


class Region(Actor):
    """Activates the entities that the view assigns to its host; see `deploy_entities`.

    Args:
        factory: returns the store.

    Attributes:
        client: the client through which its entities reach others.
        batches: the calls of the store.
        feeds: the events of the entities that clients follow here, by their keys.
        ids: the source of the ids of posts and of series of events.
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
        self.client = EntityClient(self, members)
        self._caller = caller_of(self.client)
        self._views = self._caller.views
        self._views.on_change = self._follow_view
        self._factory = factory
        self.couriers = Couriers(self, self._caller)
        self.feeds: dict[str, Feed] = {}
        self._membership = Membership(self, self._views)
        self._reaches_store = False
        self._shards: list[str] = []
        #: The active entities, each with the time of its last message, the idlest first.
        self._used: OrderedDict[str, float] = OrderedDict()
        self._reminding: set[str] = set()

    @property
    def view(self) -> View:
        """The latest view that the host has heard of."""
        return self._views.placement.view

    @property
    def is_leaving(self) -> bool:
        """True if the host has begun to stop."""
        return self._membership.is_leaving

    @property
    def is_ready(self) -> bool:
        """True if the host has joined, has caught up, reaches its store, and is not stopping."""
        can_store = self._reaches_store or not self._kinds
        return self._membership.is_ready and can_store and self.life.is_running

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
        life = -1 - self.random("life").getrandbits(63)
        member = Member(self.host.name, life, tuple(self._kinds), endpoint)
        system, factory = self.life.system, self._factory
        try:
            self._store = factory() if factory else ReplicatedStore(self._views.group, system)
        except EntityConfigError as error:
            raise GaveUpError(str(error)) from error
        batches = self.batches = BatchedStore(self._store)
        self.ids = self.random("ids")
        self.metrics = Metrics.of(system)
        system.receiver.on_demand[REGION] = self._activate
        self._membership.join(member, self._store.name, has_replica=self.host.name in self._members)
        self.spawn(partial(Feeds, self), FEEDS)
        self.spawn(partial(StoreAccess, self._store, factory=factory), STORE)
        self.start_soon(self._poll_reminders, name="reminders")
        self.start_soon(self._deactivate_unneeded, name="deactivation")
        for calls in (batches.loads, batches.versions, batches.saves, batches.removals):
            if calls is not None:
                self.start_soon(calls.run, name="store")

    async def on_stop(self) -> None:
        """Leave the view, so that the others take over at once."""
        del self.life.system.receiver.on_demand[REGION]
        await self._membership.leave()

    @serves
    def find_lost(self, request: FindLost, sender: Address) -> list[int]:
        """Return the requests that have not arrived, or were answered."""
        peers = self.life.system.receiver.peers
        return [one for one in request.numbers if not peers.is_under_way(sender.host, one)]

    def check_placement(self, key: str, epoch: int) -> None:
        """Raise `TryAgain` if a client with a view of an epoch has to ask another host."""
        view = self.view
        # A network may duplicate a request that an earlier life has executed, or refused.
        if epoch < self._membership.first_epoch:
            raise TryAgain("it has just started", in_doubt=True, view=view)
        # A client with a later view knows better; either way, the store prevents any harm.
        if epoch < view.epoch and self.has_moved(key):
            self.stop_child(key)
            raise TryAgain("the entity has moved", view=view)

    def wall_ms(self) -> int:
        """Return the wall time of the host."""
        return self.life.system.host.clock.wall_ns() // 1_000_000

    def note_commit(self, key: str, version: int, record: Record) -> None:
        """Pass on the posts and the events of a record that the store has confirmed."""
        self.couriers.follow(key, record.outbox)
        if key in self.feeds:
            self.feeds[key].update(version, record)

    def note_use(self, key: str) -> None:
        """Make an entity the last one to leave memory."""
        self._used[key] = current_time()
        self._used.move_to_end(key)

    def _activate(self, key: str) -> None:
        """Start the activation for which a message has arrived, and make room for it."""
        kind = self._kinds.get(kind_of(key))
        if kind is not None and self.life.is_running and not self.life.refuses_requests:
            cls = StoppingActivation if kind.has_on_stop else Activation
            self.life.call(self.spawn, partial(cls, self, kind, key, factory=kind.factory), key)
            self.note_use(key)
            if len(self._used) > self._active_max:
                self._deactivate(next(iter(self._used)))

    def _deactivate(self, key: str) -> None:
        """Stop an entity, unless it is busy."""
        cell = self.life.system.cells.get(f"{REGION}/{key}")
        if cell is not None:
            if (
                cell.life is None
                or cell.life.requests
                or cell.life.mailbox
                or not cell.life.is_running
            ):
                self.note_use(key)
                return
            cast("Activation", cell.actor).instance.warn_of_unsaved_changes()
            self.stop_child(key)
        del self._used[key]

    def has_moved(self, key: str) -> bool:
        """Return whether the view assigns an entity to another host."""
        return self._views.placement.owner(key) != self.host.name

    async def _deactivate_unneeded(self) -> None:
        """Stop the entities that have long been idle, are too many, or belong to other hosts."""
        checked = self._views.placement
        while True:
            await sleep(_POLL_SECONDS)
            since, excess = current_time() - self._idle_seconds, len(self._used) - self._active_max
            has_changed, checked = checked is not self._views.placement, self._views.placement
            unneeded = []
            for position, (key, used) in enumerate(self._used.items()):
                if position < excess or used <= since or (has_changed and self.has_moved(key)):
                    unneeded.append((key, used))
                elif not has_changed:
                    break
            for position, (key, used) in enumerate(unneeded, 1):
                if self._used.get(key) == used:
                    self._deactivate(key)
                if position % _STOPS_AT_ONCE == 0:
                    await sleep(_PAUSE_SECONDS)  # so that requests and Raft go on

    def _follow_view(self) -> None:
        placement = self._views.placement
        self._shards = placement.shards(self.host.name)
        hosts = ", ".join(member.host for member in placement.view.members if member.kinds)
        self.logger.info("the entities run on %s", hosts or "no host")
        for key, feed in self.feeds.items():
            if self.has_moved(key):
                feed.wake("the entity has moved")

    async def _poll_reminders(self) -> None:
        """Start a task for each entity that has a reminder or a check due."""
        has_failed = False
        with closing(self._store):
            while True:
                keys, now_ms = [], self.wall_ms()
                try:
                    if self._shards and not self.is_leaving:
                        with fail_after(CALL_SECONDS):
                            keys = await self._store.due(self._shards, now_ms, _REMINDERS_MAX)
                        self._reaches_store = True
                    has_failed = False
                except Exception as error:  # noqa: BLE001 - the store may work again later
                    if not has_failed:
                        self.logger.warning("its store has failed: %s", text_of(error))
                    has_failed, self._reaches_store = True, False
                for key in keys:
                    if key not in self._reminding:
                        self._reminding.add(key)
                        self.start_soon(self._remind, key, now_ms)
                await sleep(_PAUSE_SECONDS if len(keys) == _REMINDERS_MAX else _POLL_SECONDS)

    async def _remind(self, key: str, now_ms: int) -> None:
        try:
            while await self._caller.repeat(key, lambda _: Remind(now_ms), _REMIND_SECONDS):
                pass
        except ClusterUnavailable as error:
            self.logger.warning("a reminder has to wait: %s", error)
        self._reminding.discard(key)
