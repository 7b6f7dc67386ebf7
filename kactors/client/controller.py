"""The base class of Kubernetes controllers: informers, a work queue of keys and a few workers.

A controller is written as one function, `Controller.reconcile`. It gets the *key* of an object
(``namespace/name``, or ``name`` without a namespace) and makes the cluster match the object's spec.
It reads caches and writes through a client, and never sees events. So missed, repeated or late
events cannot change its decisions, but its writes must be correct even if they are repeated or
late.

The parts work together as in client-go. `Controller.setup` declares the resources to watch. Their
informers put the keys of changed objects into the queue. Once the caches have synced, and the
controller has won its leader election if it has one, the workers take keys from the queue and
reconcile them. A key that fails is queued again with a backoff.

A controller is an *actor*, kactors' unit of concurrency. It has a name on a *host* (a real or
simulated machine), and its supervisor restarts it if it crashes. The base class calls ``on_start``
at each start, and cancels the tasks from ``start_soon`` when the actor stops. A method marked with
``@serves`` answers the requests of other actors that have the type of its argument.

Sources: controller-runtime ``pkg/internal/controller/controller.go``; for the older style with
explicit event handlers, kubernetes ``pkg/controller/replicaset/replica_set.go``.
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
"""The shortest delay before a key is retried after `StaleCache`.

This is only a fallback: usually the watch event that updates the cache queues the key sooner.
"""

KeysOf = Callable[[Object], Iterable[str]]
"""Returns the keys to reconcile when an object has changed."""


@classes.frozen(kw_only=True)
class ControllerContext:
    """The context of a controller, given to it at its start.

    Attributes:
        config: the addresses of the apiservers and this controller's credentials.
        election: the settings of the leader election; None if the controller is always active.
        informers: informers that are shared with other controllers in the same process; by default
            the controller has its own.
        guard: a function that is called before each write and can forbid it. A controller manager
            that runs one leader election for all its controllers passes it.
        minor: the minor version of the cluster's Kubernetes release, such as 33 for 1.33.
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
        queued: the number of keys that wait for a worker.
        delayed: the number of keys that will be queued after a delay.
        processing: the number of keys that are being reconciled.
        retries: the number of times that a key was queued again with a backoff.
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
    """The base class of all controllers.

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
        #: The informers whose caches must have synced before the workers start.
        self._observed: list[SharedInformer] = []
        #: Those among them from `reconciles`, in which `owns` looks for owners.
        self._reconciled: list[SharedInformer] = []
        #: The event handlers to remove from the informers when the controller stops.
        self._registrations: list[Registration] = []
        #: The error of each key whose latest attempt has failed, for `inspect`.
        self._failing: dict[str, str] = {}

    # -- Methods to override -----------------------------------------------------------------

    def setup(self) -> None:
        """Declare the resources to watch: call `reconciles`, `owns` and `observes`."""

    async def reconcile(self, key: str) -> float | None:
        """Bring the actual state nearer to the desired state of the object with this key.

        Returns:
            The seconds after which to reconcile the key again, even if nothing changes; or ``None``
            to wait for the next change.

        Raises:
            TerminalError: retries are useless.
            ApiError, ClientError: retry later. Any other error is a bug, and ends the controller.
        """
        raise AssertionError(f"{type(self).__name__} cannot reconcile {key!r}: override reconcile")

    def on_leading(self) -> None:
        """Discard the state of an earlier term as leader, such as expectations.

        This is called each time before the workers start.
        """

    def rate_limiter(self) -> RateLimiter[str]:
        """Return the rate limiter for keys that have failed."""
        return default_controller_rate_limiter()

    # -- Declaring the resources to watch, in `setup` ----------------------------------------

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
        """Reconcile an object's controlling owner when the object changes; return the informer.

        Args:
            resource: the resource of the owned objects.
            owner_kind: the kind of the owner; objects with other owners are ignored.
            namespace: empty for all.
            batch_seconds: see `observes`.
        """

        def owner_keys(obj: Object) -> Iterable[str]:
            owner = owner_of_controller(obj)
            if owner is None or owner["kind"] != owner_kind:
                return ()
            # An ownerReference does not say whether the owner is cluster-scoped. It is if a cache
            # has it under its bare name. Otherwise it is in the namespace of the owned object.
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

    # -- Running the workers -----------------------------------------------------------------

    async def on_start(self) -> None:
        """Start the informers and the workers, without waiting for them."""
        context = self._context
        shared = context.informers
        # Sharing with the informers' client keeps direct reads from being older than the caches.
        beside = None if shared is None else shared.client
        client = Client.connect(self, context.config, beside=beside)
        self.informers = shared or SharedInformerFactory(client, self.start_soon)
        self.recorder = EventRecorder(client, self.component or self.name)
        self.queue = WorkQueue(self.rate_limiter(), name=self.name)
        self.client = client if context.guard is None else client.guarded(context.guard)
        if context.election is not None:
            # The numbers count the starts of the host and of the actor, so a restarted controller
            # does not mistake the Lease of its predecessor for its own.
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
                # The loop repeats when the elector returns, which means that the Lease was lost.
                for informer in self._observed:
                    await informer.wait_for_sync()
                if self.elector is None:
                    await self._work()
                else:
                    self._state = "waiting to lead"
                    await self.elector.run(self._work)
        finally:
            for registration in self._registrations:
                registration.remove()  # shared informers outlive this controller

    async def _work(self) -> None:
        """Run the workers."""
        self._state = "working"
        self.on_leading()
        async with open_nursery() as nursery:
            for number in range(self.workers):
                nursery.start_soon(self._worker, name=f"worker {number}")

    async def _worker(self) -> None:
        """Reconcile keys from the queue, one at a time."""
        # A simulated host accounts for CPU time by process. The name of a controller in a manager
        # is MANAGER/CONTROLLER, and its work is charged to the manager's process.
        process = self.host.hardware.process(self.name.partition("/")[0])
        while True:
            key = await self.queue.get()
            try:
                # Charge the CPU time of one reconciliation, and wait only if it causes a noticeable
                # delay.
                if not process.try_work(costs.RECONCILE, "controllers"):
                    await process.work(costs.RECONCILE, "controllers")
                await self._reconcile(key)
            except cancelled_class():
                self.queue.add(key)  # it may be half done, so the next term must repeat it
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
            # The cache does not show the controller's own last write yet. Kubernetes releases with
            # this feature gate count that as a failure, which doubles the next backoff.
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
        statistics = self.queue.statistics
        return ControllerReport(
            state=self._state,
            unsynced=self.informers.unsynced(),
            leader="" if self.elector is None else self.elector.leader,
            queued=statistics.depth,
            delayed=statistics.delayed,
            processing=statistics.processing,
            retries=statistics.retries,
            failing=dict(self._failing),
        )


@classes.frozen
class _Enqueue:
    """An event handler that adds the keys of changed objects to a queue."""

    queue: WorkQueue[str]
    keys: KeysOf
    batch_seconds: float

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Add the keys for the new object."""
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
