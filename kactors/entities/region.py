"""The region: the actor that runs the entities of one host, and its deployment."""

from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping
from contextlib import closing, suppress
from functools import partial
from math import inf
from typing import Any, Final, cast

from kactors.actors.actor import Actor
from kactors.actors.errors import GaveUpError, RequestError, text_of
from kactors.actors.handlers import serves
from kactors.actors.world_host import WorldHost
from kactors.entities.activation import Activation, StoppingActivation
from kactors.entities.client import EntityClient
from kactors.entities.entity import Entity, Kind
from kactors.entities.messages import (
    GROUP,
    REGION,
    EntityConfigError,
    FindLost,
    Member,
    Remind,
    TryAgain,
    View,
)
from kactors.entities.placement import NOBODY, Placement, address_of, kind_of
from kactors.entities.replicated_store import (
    EntityTables,
    Heartbeat,
    Leave,
    OtherStore,
    ReplicatedStore,
)
from kactors.entities.store import CALL_SECONDS, BatchedStore, EntityStore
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
        self.client = EntityClient(self, members)
        try:
            self._store = ReplicatedStore(self._group) if factory is None else factory()
        except EntityConfigError as error:
            raise GaveUpError(str(error)) from error
        self.batches = BatchedStore(self._store)
        self._placement = Placement(NOBODY)
        self._shards: list[str] = []
        self._first_epoch = inf
        #: The active entities, each with the time of its last message, the idlest first.
        self._used: OrderedDict[str, float] = OrderedDict()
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
        self.life.system.receiver.on_demand[REGION] = self._activate
        self.start_soon(self._send_heartbeats, name="heartbeats")
        self.start_soon(self._poll_reminders, name="reminders")
        self.start_soon(self._deactivate_unneeded, name="deactivation")
        for batches in (self.batches.loads, self.batches.versions, self.batches.saves):
            self.start_soon(batches.run, name="store")

    async def on_stop(self) -> None:
        """Leave the view, so that the others take over at once."""
        self._heartbeats.cancel()
        self._shards = []
        del self.life.system.receiver.on_demand[REGION]
        with suppress(ClusterUnavailable, OutcomeUnknown):  # they notice the missing heartbeats
            await self._group.apply(Leave(self._member), timeout=_LEAVE_SECONDS)

    @serves
    def find_lost(self, request: FindLost, sender: Address) -> list[int]:
        """Return the requests that have not arrived, or were answered."""
        peers = self.life.system.receiver.peers
        return [one for one in request.numbers if not peers.is_under_way(sender.host, one)]

    def check_placement(self, key: str, epoch: int) -> None:
        """Raise `TryAgain` if a client with a view of an epoch has to ask another host."""
        view = self._placement.view
        # A network may duplicate a request that an earlier life has executed, or refused.
        if epoch < self._first_epoch:
            raise TryAgain("it has just started", in_doubt=True, view=view)
        # A client with a later view knows better; either way, the store prevents any harm.
        if epoch < view.epoch and self._has_moved(key):
            self.stop_child(key)
            raise TryAgain("the entity has moved", view=view)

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
            cast("Activation", cell.actor).warn_of_unsaved_changes()
            self.stop_child(key)
        del self._used[key]

    def _has_moved(self, key: str) -> bool:
        return self._placement.owner(key) != self.host.name

    async def _deactivate_unneeded(self) -> None:
        """Stop the entities that have long been idle, are too many, or belong to other hosts."""
        checked = self._placement
        while True:
            await sleep(_POLL_SECONDS)
            since, excess = current_time() - self._idle_seconds, len(self._used) - self._active_max
            has_changed, checked = checked is not self._placement, self._placement
            unneeded = []
            for position, (key, used) in enumerate(self._used.items()):
                if position < excess or used <= since or (has_changed and self._has_moved(key)):
                    unneeded.append((key, used))
                elif not has_changed:
                    break
            for position, (key, used) in enumerate(unneeded, 1):
                if self._used.get(key) == used:
                    self._deactivate(key)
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
            while await self.request(address_of(self.host.name, key), Remind(now_ms), timeout=inf):
                pass
        except (TryAgain, RequestError) as error:
            self.logger.info("a reminder of %s has to wait: %s", key, error)
            await sleep(_POLL_SECONDS)
        self._reminding.discard(key)
