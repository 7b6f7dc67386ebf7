"""The base of controllers: an actor with informers, a queue of keys and a few workers.

A controller is written as one function, which gets the key of an object and makes the cluster match
the object's spec. It reads caches and writes through a client, and never sees events. So missed,
repeated or late events cannot change its decisions, but its writes must be correct even if they are
repeated or late.

Source: controller-runtime ``pkg/internal/controller/controller.go``; kubernetes
``pkg/controller/replicaset/replica_set.go`` for the shape that is older.
"""

from collections.abc import Callable, Iterable
from typing import ClassVar, Final

from kactors.actors import Actor, serves
from kactors.actors.request import Request
from kactors.api import costs
from kactors.api.errors import ApiError
from kactors.api.features import MINOR, enabled
from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import key_of, namespace_of, owner_of_controller, uid_of
from kactors.api.objects import Object
from kactors.client.config import ClientConfig
from kactors.client.errors import ClientError, StaleCache, TerminalError
from kactors.client.events import EventRecorder
from kactors.client.indexer import BY_CONTROLLER, IndexFunction, index_by_controller
from kactors.client.informer import (
    Registration,
    ResourceEventHandler,
    SharedInformer,
    SharedInformerFactory,
)
from kactors.client.leader_election import LeaderElectionConfig, LeaderElector
from kactors.client.rate_limiter import RateLimiter, default_controller_rate_limiter
from kactors.client.resources import GroupVersionResource
from kactors.client.rest import Client
from kactors.client.session import Guard
from kactors.client.workqueue import WorkQueue
from kactors.interpreter import classes
from kactors.runtime import cancelled_class, open_nursery
from kactors.wire import message

STALE_SECONDS: Final = 1.0
"""The shortest pause after `StaleCache`; nearly always the awaited event ends it."""

KeysOf = Callable[[Object], Iterable[str]]
"""Returns the keys that have to be looked at when an object has changed."""


@classes.frozen(kw_only=True)
class ControllerContext:
    """The context of a controller, given to it at its start.

    Attributes:
        config: the addresses of the apiservers and this controller's credentials.
        election: the settings of the leader election; None if the controller is always active.
        informers: informers that are shared with other controllers in the same process; by default
            the controller has its own.
        guard: checked before each write, if an enclosing manager runs the leader election.
        minor: the second number of the cluster's release.
    """

    config: ClientConfig
    election: LeaderElectionConfig | None = None
    informers: SharedInformerFactory | None = None
    guard: Guard | None = None
    minor: int = MINOR


@message("client.controller-report")
class ControllerReport:
    """The state of a controller, for diagnosis.

    Attributes:
        state: ``waiting for caches``, ``waiting to lead`` or ``working``.
        unsynced: the resources without an initial list, each with the latest error.
        leader: the identity of the leader, if there is an election.
        failing: the keys whose latest attempt has failed, each with the error.
    """

    state: str
    unsynced: dict[str, str]
    leader: str
    queued: int
    delayed: int
    processing: int
    retries: int
    failing: dict[str, str]


@message("client.inspect-controller")
class InspectController(Request[ControllerReport]):
    """A request for a `ControllerReport`."""


class Controller(Actor):
    """Base of all controllers; see the guide.

    Subclasses override `setup` and `reconcile`.

    Attributes:
        workers: the number of keys that are processed at the same time.
        max_retries: how often a key that fails is tried again before it is dropped, until something
            changes; ``None`` for ever.
        component: the source of its Events; by default the name of the actor.
        client: the client to write with; while another replica is the leader, its writes are
            refused with `NotLeading`.
        informers: the informers to read from.
        recorder: writes Events.
        queue: the keys to process.
        elector: `None` if there is no election.
    """

    workers: ClassVar[int] = 5
    max_retries: ClassVar[int | None] = None
    component: ClassVar[str] = ""

    client: Client
    informers: SharedInformerFactory
    recorder: EventRecorder
    queue: WorkQueue[str]
    elector: LeaderElector | None = None

    def __init__(self, context: ControllerContext) -> None:
        self._context = context
        self._state = "waiting for caches"
        self._observed: list[SharedInformer] = []
        self._reconciled: list[SharedInformer] = []
        self._registrations: list[Registration] = []
        self._failing: dict[str, str] = {}

    # -- to be overridden --------------------------------------------------------------------

    def setup(self) -> None:
        """Declare the resources to watch: call `reconciles`, `owns` and `observes`."""

    async def reconcile(self, key: str) -> float | None:
        """Bring the actual state nearer to the desired state of the object with this key.

        Returns:
            In how many seconds to look again, even if nothing changes; ``None`` if that is enough.

        Raises:
            TerminalError: retries are useless.
            ApiError, ClientError: retry later. Any other error is a bug, and ends the controller.
        """
        raise AssertionError(f"{type(self).__name__} does not say what is to be done for {key!r}")

    def on_leading(self) -> None:
        """Discard the state of an earlier term as leader, such as expectations."""

    def rate_limiter(self) -> RateLimiter[str]:
        """Return the rate limiter for keys that have failed."""
        return default_controller_rate_limiter()

    # -- what is looked at -------------------------------------------------------------------

    def reconciles(
        self, resource: GroupVersionResource | str, namespace: str = ""
    ) -> SharedInformer:
        """Reconcile each object of a resource whenever it changes; return the informer."""
        informer = self.observes(resource, lambda obj: (key_of(obj),), namespace)
        self._reconciled.append(informer)
        return informer

    def owns(
        self,
        resource: GroupVersionResource | str,
        owner_kind: str,
        namespace: str = "",
        *,
        batch_seconds: float = 0.0,
    ) -> SharedInformer:
        """Reconcile the controller of an object whenever the object changes; return the informer.

        Args:
            resource: the resource of what is owned.
            owner_kind: the kind of the owner; objects with other owners are ignored.
            namespace: empty for all.
            batch_seconds: see `observes`.
        """

        def owner_keys(obj: Object) -> Iterable[str]:
            owner = owner_of_controller(obj)
            if owner is None or owner["kind"] != owner_kind:
                return ()
            # A reference does not say whether its object has a namespace, but the caches do.
            for informer in self._reconciled:
                cached_owner = informer.indexer.get(owner["name"])
                if cached_owner is not None and uid_of(cached_owner) == owner.get("uid"):
                    return (owner["name"],)
            owner_namespace = namespace_of(obj)
            return (f"{owner_namespace}/{owner['name']}" if owner_namespace else owner["name"],)

        return self.observes(
            resource,
            owner_keys,
            namespace,
            {BY_CONTROLLER: index_by_controller},
            batch_seconds=batch_seconds,
        )

    def observes(
        self,
        resource: GroupVersionResource | str,
        keys: KeysOf,
        namespace: str = "",
        indexes: dict[str, IndexFunction] | None = None,
        *,
        label_selector: LabelSelector | str = "",
        field_selector: FieldSelector | str = "",
        batch_seconds: float = 0.0,
    ) -> SharedInformer:
        """Reconcile ``keys(object)`` whenever an object changes, for its old and its new state.

        With ``batch_seconds`` the key is processed after that delay, once for all events in
        between.
        """
        informer = self.informers.informer(
            resource,
            namespace,
            label_selector=label_selector,
            field_selector=field_selector,
            indexes=indexes,
        )
        self._observed.append(informer)
        self.listen(informer, _Enqueue(self.queue, keys, batch_seconds))
        return informer

    def follows(
        self, resource: GroupVersionResource | str, handler: ResourceEventHandler
    ) -> SharedInformer:
        """Pass each change of a resource to an event handler, and wait for its cache."""
        informer = self.informers.informer(resource)
        self._observed.append(informer)
        self.listen(informer, handler)
        return informer

    def listen(
        self,
        informer: SharedInformer,
        handler: ResourceEventHandler,
        *,
        resync_period: float = 0.0,
    ) -> None:
        """Register an event handler with an informer, until this actor stops."""
        registration = informer.add_handler(handler, resync_period=resync_period)
        self._registrations.append(registration)

    # -- the works ---------------------------------------------------------------------------

    async def on_start(self) -> None:
        """Start the informers and the workers, without waiting for them."""
        context = self._context
        shared = context.informers
        beside = None if shared is None else shared.client
        client = Client.connect(self, context.config, beside=beside)
        self.informers = shared or SharedInformerFactory(client, self.start_soon)
        self.recorder = EventRecorder(client, self.component or self.name)
        self.queue = WorkQueue(self.rate_limiter(), name=self.name)
        self.client = client if context.guard is None else client.guarded(context.guard)
        if context.election is not None:
            identity = f"{self.host.name}_{self.name}_{self.host.incarnation}.{self.life.number}"
            self.elector = LeaderElector(client, context.election, identity)
            self.client = self.elector.client
        self.setup()
        self.start_soon(self.recorder.run, name="events")
        self.start_soon(self._run, name="controller")

    async def _run(self) -> None:
        """Wait for the caches, then run the workers, while leading if there is an elector."""
        try:
            while True:
                for informer in self._observed:
                    await informer.wait_for_sync()
                if self.elector is None:
                    await self._work()
                else:
                    self._state = "waiting to lead"
                    await self.elector.run(self._work)
        finally:
            for registration in self._registrations:
                registration.remove()  # the informers may be others' and live on

    async def _work(self) -> None:
        """Run the workers."""
        self._state = "working"
        self.on_leading()
        async with open_nursery() as nursery:
            for number in range(self.workers):
                nursery.start_soon(self._worker, name=f"worker {number}")

    async def _worker(self) -> None:
        """Reconcile keys from the queue, one at a time."""
        # A controller belongs to the process of its manager, whose child it is.
        process = self.host.hardware.process(self.name.partition("/")[0])
        while True:
            key = await self.queue.get()
            try:
                if not process.try_work(costs.RECONCILE, "controllers"):
                    await process.work(costs.RECONCILE, "controllers")
                await self._reconcile(key)
            except cancelled_class():
                self.queue.add(key)  # the next worker reads what was done
                raise
            finally:
                self.queue.done(key)

    async def _reconcile(self, key: str) -> None:
        """Reconcile one key, and requeue it after an error or on request."""
        queue = self.queue
        try:
            seconds = await self.reconcile(key)
        except TerminalError as problem:
            self._failing[key] = str(problem)
            queue.forget(key)
        except StaleCache:
            # The event of that write has the key looked at again. In releases that have this check,
            # it counts as a failure, and so doubles the next pause.
            if enabled("StaleControllerConsistency", self._context.minor):
                queue.add_rate_limited(key, at_least=STALE_SECONDS)
            else:
                queue.add_after(key, STALE_SECONDS)
        except (ApiError, ClientError) as problem:
            self._failing[key] = str(problem)
            if self.max_retries is None or queue.num_requeues(key) < self.max_retries:
                queue.add_rate_limited(key)
            else:
                queue.forget(key)
        else:
            self._failing.pop(key, None)
            queue.forget(key)
            if seconds is not None:
                queue.add_after(key, seconds)

    @serves
    def inspect(self, request: InspectController) -> ControllerReport:
        """Return the controller's state."""
        del request
        seen = self.queue.statistics
        return ControllerReport(
            state=self._state,
            unsynced=self.informers.unsynced(),
            leader="" if self.elector is None else self.elector.leader,
            queued=seen.depth,
            delayed=seen.delayed,
            processing=seen.processing,
            retries=seen.retries,
            failing=dict(self._failing),
        )


@classes.frozen
class _Enqueue:
    """An event handler that adds the keys of changed objects to a queue."""

    queue: WorkQueue[str]
    keys: KeysOf
    batch_seconds: float

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Add the object's key to the queue."""
        del is_in_initial_list
        for key in self.keys(obj):
            self.queue.add_after(key, self.batch_seconds)

    def on_update(self, old: Object, new: Object) -> None:
        """Add the keys for the old and for the new state."""
        for key in (*self.keys(old), *self.keys(new)):
            self.queue.add_after(key, self.batch_seconds)

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Add the keys for the deleted object."""
        del final_state_unknown
        for key in self.keys(obj):
            self.queue.add_after(key, self.batch_seconds)
