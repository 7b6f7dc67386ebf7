"""The region: the actor that runs the entities of one host. `deploy_entities` installs it.

An *entity* is an object of the user's with an id and a durable state. Its class is its *kind*, its
*key* is ``KIND:ID``, and its stored form is a *record* in a store that all hosts share. A Raft
group keeps the *view*, the list of the hosts that run entities, whose *epoch* grows with each
change. Keys are hashed into *shards*, and the view determines the host of each shard.

The region has these jobs:

* It keeps its host in the view with heartbeats (`Membership`).
* When a message for an entity arrives, it starts an *activation*: a child actor that loads the
  record and runs the user's handlers. It stops activations that are idle, too many, or have moved.
* It polls the store for the entities of its shards that have work due, such as a *reminder* (a
  stored timer), and sends each a `Remind`.
* After each commit of a record, it passes on the *posts* (durable messages for other entities) to
  the `Couriers`, which deliver them, and the published events to the `Feed` of their subscribers.

Two hosts may briefly run the same entity if their views differ. That is safe, because the store
accepts a write only if it is based on the latest version of the record.

A *life* is one run of an actor, from a start to the next stop or crash. ``self.life`` is the
present one, and ``self.life.system`` is the actor system of the host.
"""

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
lazy from kactors.replication.replica import Replica

#: The interval between two polls for due work, and between two searches for idle entities.
_POLL_SECONDS: Final = 1.0
#: The time for which a `Remind` is repeated. After that, a later poll finds the entity again.
_REMIND_SECONDS: Final = 600
#: The number of entities that one poll of the store returns at most.
_REMINDERS_MAX: Final = 256
#: The number of entities that are stopped without a pause.
_STOPS_AT_ONCE: Final = 200
#: The pause between two batches of stops or of reminders, in which other tasks can run.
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
    factories = [kinds] if callable(kinds) else kinds  # a single class is accepted, too
    for factory in factories:
        kind = Kind(factory)
        if kind.name in by_name:
            raise EntityConfigError(f"two classes are the kind {kind.name}: set `kind` in one")
        by_name[kind.name] = kind
    if not (idle_seconds >= 0 and active_max >= 1):
        raise EntityConfigError(
            f"idle_seconds is {idle_seconds} and active_max is {active_max}: give at least 0 and 1"
        )
    if store is not None and not callable(store):
        raise EntityConfigError("store must return the store: pass `lambda: ...`")
    hosts = host_names(members)
    if host.name in hosts and not host.has_actor(GROUP):
        host.deploy(partial(Replica, EntityTables, hosts, replicas), GROUP)
    region = partial(Region, by_name, hosts, idle_seconds, active_max, address, factory=store)
    host.deploy(region, REGION)


class Region(Actor):
    """Activates the entities that the view assigns to its host; see `deploy_entities`.

    Args:
        factory: returns the store; None to store the entities in the Raft group.

    Attributes:
        client: the client through which its entities reach others.
        batches: the store, wrapped so that the calls of many entities are combined.
        couriers: delivers the posts of this host's entities.
        feeds: the events of the entities that clients follow here, by their keys.
        ids: the source of random ids for posts and for series of events.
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
        #: The shards that the view assigns to this host.
        self._shards: list[str] = []
        #: The active entities, each with the time of its last message, the idlest first.
        self._last_used: OrderedDict[str, float] = OrderedDict()
        #: The entities for which a `_remind` task is running.
        self._reminding: set[str] = set()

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
        # The members of the Raft group are configured on every host. Any other host has to announce
        # its endpoint in the view.
        if endpoint is None and self.host.name not in self._members:
            endpoint = getattr(self.life.system.transport, "endpoint", None)
            if str(endpoint).startswith(("0.0.0.0:", "[::]:")):
                raise GaveUpError(
                    f"others cannot reach this host at {endpoint}: give its `address` to "
                    "deploy_entities"
                )
        # A new random id at each start shows the group that the region has restarted. It is
        # negative, because a host of 0.4.0 removes no rows while a member has any other.
        life_id = -1 - self.random("life").getrandbits(63)
        member = Member(self.host.name, life_id, tuple(self._kinds), endpoint)
        system, factory = self.life.system, self._factory
        try:
            self._store = factory() if factory else ReplicatedStore(self._views.group, system)
        except EntityConfigError as error:
            raise GaveUpError(str(error)) from error
        batches = self.batches = BatchedStore(self._store)
        self.ids = self.random("ids")
        self.metrics = Metrics.of(system)
        # The system calls this when a message arrives for a child that does not exist.
        system.receiver.on_demand[REGION] = self._activate
        self._membership.join(member, self._store.name, has_replica=self.host.name in self._members)
        # Two children serve clients: one their subscriptions, one their listings and backups.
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
        """Return those of a client's requests that this host is not working on.

        They have never arrived, or their answers have left. A client asks this about requests that
        take long, to tell a slow handler from a lost message.
        """
        peers = self.life.system.receiver.peers
        return [one for one in request.numbers if not peers.is_under_way(sender.host, one)]

    def check_placement(self, key: str, epoch: int) -> None:
        """Raise `TryAgain`, with this host's view, if the client's view is too old for a request.

        Args:
            epoch: the epoch of the view by which the client has chosen this host.
        """
        view = self._views.placement.view
        # The request was addressed to an earlier life of this region, which may have executed it:
        # a network can duplicate messages.
        if epoch < self._membership.first_epoch:
            raise TryAgain("it has just started", in_doubt=True, view=view)
        # A client with a later view than this host's is trusted.
        if epoch < view.epoch and self.has_moved(key):
            self.stop_child(key)
            raise TryAgain("the entity has moved", view=view)

    def wall_ms(self) -> int:
        """Return the wall time of the host, in milliseconds."""
        return self.life.system.host.clock.wall_ns() // 1_000_000

    def note_commit(self, key: str, version: int, record: Record) -> None:
        """Pass on the posts and the events of a record that the store has confirmed."""
        self.couriers.follow(key, record.outbox)
        if key in self.feeds:
            self.feeds[key].update(version, record)

    def note_use(self, key: str) -> None:
        """Record that an entity was just used, which makes it the last one to be evicted."""
        self._last_used[key] = current_time()
        self._last_used.move_to_end(key)

    def _activate(self, key: str) -> None:
        """Start the activation for which a message has arrived, and make room for it."""
        kind = self._kinds.get(kind_of(key))
        if kind is not None and self.life.is_running and not self.life.refuses_requests:
            activation_class = StoppingActivation if kind.has_on_stop else Activation
            new_activation = partial(activation_class, self, kind, key, factory=kind.factory)
            self.life.call(self.spawn, new_activation, key)
            self.note_use(key)
            if len(self._last_used) > self._active_max:
                self._deactivate(next(iter(self._last_used)))

    def _deactivate(self, key: str) -> None:
        """Stop an entity, unless it is busy."""
        # A cell is the system's entry for an actor; there is none if the activation has ended.
        cell = self.life.system.cells.get(f"{REGION}/{key}")
        if cell is not None:
            if (
                cell.life is None
                or cell.life.requests
                or cell.life.mailbox
                or not cell.life.is_running
            ):
                # It is starting or stopping, or has messages to handle. Look again later.
                self.note_use(key)
                return
            cast("Activation", cell.actor).instance.warn_of_unsaved_changes()
            self.stop_child(key)
        del self._last_used[key]

    def has_moved(self, key: str) -> bool:
        """Return whether the view assigns an entity to another host."""
        return self._views.placement.owner(key) != self.host.name

    async def _deactivate_unneeded(self) -> None:
        """Stop the entities that have long been idle, are too many, or belong to other hosts."""
        checked_placement = self._views.placement
        while True:
            await sleep(_POLL_SECONDS)
            idle_since = current_time() - self._idle_seconds
            excess = len(self._last_used) - self._active_max
            view_has_changed = checked_placement is not self._views.placement
            checked_placement = self._views.placement
            unneeded = []
            for position, (key, used) in enumerate(self._last_used.items()):
                is_evicted = position < excess or used <= idle_since
                if is_evicted or (view_has_changed and self.has_moved(key)):
                    unneeded.append((key, used))
                elif not view_has_changed:
                    break  # all further entities were used more recently
            for position, (key, used) in enumerate(unneeded, 1):
                if self._last_used.get(key) == used:  # it was not used during a pause
                    self._deactivate(key)
                if position % _STOPS_AT_ONCE == 0:
                    await sleep(_PAUSE_SECONDS)  # so that requests and Raft go on

    def _follow_view(self) -> None:
        """Take over the shards of a new view, and wake the subscribers of entities that moved."""
        placement = self._views.placement
        self._shards = placement.shards(self.host.name)
        hosts = ", ".join(member.host for member in placement.view.members if member.kinds)
        self.logger.info("the entities run on %s", hosts or "no host")
        for key, feed in self.feeds.items():
            if self.has_moved(key):
                feed.wake("the entity has moved")

    async def _poll_reminders(self) -> None:
        """Poll the store, and start a task for each entity that has work due."""
        has_failed = False  # an outage of the store is logged only once
        # This task runs for as long as the region, so it is the one that closes the store.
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
                # After a full page, more entities are probably due.
                await sleep(_PAUSE_SECONDS if len(keys) == _REMINDERS_MAX else _POLL_SECONDS)

    async def _remind(self, key: str, now_ms: int) -> None:
        """Send `Remind` to an entity until it has done all the work that was due at ``now_ms``."""
        try:
            has_more = True
            while has_more:
                has_more = await self._caller.repeat(key, lambda _: Remind(now_ms), _REMIND_SECONDS)
        except ClusterUnavailable as error:
            self.logger.warning("a reminder has to wait: %s", error)
        self._reminding.discard(key)
