"""The scheduler as an actor, with informers and leader election.

All replicas watch, but only the leader schedules. Pods are scheduled one after the other without
waiting; separate tasks write the bindings and everything that results from failures.

Source: kubernetes pkg/scheduler/scheduler.go, pkg/scheduler/eventhandlers.go,
cmd/kube-scheduler/app/server.go.
"""

from collections.abc import Callable
from typing import ClassVar, Final

import attrs

from kactors.actors import Actor, serves
from kactors.actors.request import Request
from kactors.api import costs
from kactors.api.errors import ApiError, MalformedQuantity, MalformedSelector
from kactors.api.features import enabled
from kactors.api.objects import Object
from kactors.client.config import ClientConfig
from kactors.client.errors import ClientError
from kactors.client.events import EventRecorder
from kactors.client.indexer import Lister
from kactors.client.informer import SharedInformer, SharedInformerFactory
from kactors.client.leader_election import LeaderElectionConfig, LeaderElector
from kactors.client.rest import Client
from kactors.evidence.notice import Notice
from kactors.interpreter import classes
from kactors.runtime import (
    CancelScope,
    Event,
    Nursery,
    Semaphore,
    cancel_scope,
    checkpoint,
    current_time_ns,
    move_on_after,
    open_nursery,
)
from kactors.runtime.probes import declare, sometimes
from kactors.scheduler.algorithm import feasible_wanted
from kactors.scheduler.binding import Binding
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.effect_runner import EffectRunner, Turn, Turns
from kactors.scheduler.effects import Effect, EvictPod
from kactors.scheduler.errors import NotReady
from kactors.scheduler.extenders import ExtenderClient, ExtenderFailed
from kactors.scheduler.schedule_one import SchedulingAttempt, UnschedulableListener
from kactors.scheduler.watched_kinds import LIVE_PODS, POD_GROUPS, STORAGE, VIEWED, needs_storage
from kactors.transport.streams import network_of
from kactors.wire import message


@message("scheduler.report")
class SchedulerReport:
    """The state of a scheduler.

    Attributes:
        state: ``waiting for caches``, ``waiting to lead`` or ``working``.
        leader: the identity of the leader, if there is an election.
        nodes, pods: the numbers of nodes and pods in the cache, including assumed pods.
        active, backoff, unschedulable, gated, in_flight: pods without a node, by where they are.
        scheduled, failed: attempts of this life that found a node, and that did not.
        bound, binding_errors: the numbers of successful and failed bindings.
        unreadable: pods and nodes of this life that could not be understood.
    """

    state: str
    leader: str
    nodes: int
    pods: int
    active: int
    backoff: int
    unschedulable: int
    gated: int
    in_flight: int
    scheduled: int
    failed: int
    bound: int
    binding_errors: int
    unreadable: int


@message("scheduler.inspect")
class InspectScheduler(Request[SchedulerReport]):
    """Asks a scheduler for a report on its state."""


#: Pods that are scheduled before other tasks get their turn.
TURN: Final = 64
#: A scheduler on standby never reads its cache's changes, which keep old versions of pods alive.
STANDBY_CHANGES_MAX: Final = 200


_REFUSED = "scheduler: a binding failed"
_PREEMPTED = "scheduler: room was made for a pod"
_FITS_NOWHERE = "scheduler: a pod fits nowhere"
declare(_REFUSED, _PREEMPTED, _FITS_NOWHERE)


@classes.frozen(kw_only=True)
class SchedulerContext:
    """The context of a scheduler, given to it at its start.

    Attributes:
        config: the addresses of the apiservers and this scheduler's credentials.
        election: the settings of the leader election; None to start immediately.
        bindings_max: the number of bindings that are written at the same time.
        new_core: makes the core of each term, of the configuration and a seed.
        exits: whether the scheduler stops when it loses its Lease, as upstream's process does, to
            be restarted by its supervisor.
    """

    config: ClientConfig
    scheduler: SchedulerConfig = attrs.field(factory=SchedulerConfig)
    election: LeaderElectionConfig | None = None
    bindings_max: int = 64
    new_core: Callable[[SchedulerConfig, int], SchedulerCore] = SchedulerCore.with_seed
    exits: bool = False


@classes.define
class _Tally:
    scheduled: int = 0
    failed: int = 0
    bound: int = 0
    binding_errors: int = 0
    unreadable: int = 0


@classes.frozen
class _Handler:
    """An event handler for one kind, which calls ``changed(kind, old, new)``."""

    kind: str
    changed: Callable[[str, Object | None, Object | None], None]

    def on_add(self, obj: Object, *, is_in_initial_list: bool) -> None:
        """Forward a new object."""
        del is_in_initial_list
        self.changed(self.kind, None, obj)

    def on_update(self, old: Object, new: Object) -> None:
        """Pass a changed object to the scheduler's core."""
        if old is not new:  # a new list repeats objects, which must not undo what is assumed
            self.changed(self.kind, old, new)

    def on_delete(self, obj: Object, *, final_state_unknown: bool) -> None:
        """Pass a deleted object to the scheduler's core."""
        del final_state_unknown
        self.changed(self.kind, obj, None)


class Scheduler(Actor):
    """One replica of kube-scheduler.

    Attributes:
        core: the cache, the queue and the scheduling cycle; a new one after each term.
        informers: feed the core with objects.
        on_unschedulable: as in `ScheduleOne`, for the cores of all terms.
        recorder: writes the events, beside the bindings.
    """

    #: Maximum queued events: all pods of a cluster may be scheduled in a moment.
    EVENTS_MAX: ClassVar[int] = 200_000
    #: Upstream's scheduler writes each event in a goroutine of its own.
    EVENT_WRITERS: ClassVar[int] = 16

    core: SchedulerCore
    informers: SharedInformerFactory
    recorder: EventRecorder

    def __init__(self, context: SchedulerContext) -> None:
        self.on_unschedulable: list[UnschedulableListener] = []
        self._context = context
        self._state = "waiting for caches"
        self._tally = _Tally()
        self._terms = 0
        self._elector: LeaderElector | None = None
        self._informers: dict[str, SharedInformer] = {}
        self._awaited: list[SharedInformer] = []
        self._extenders: ExtenderClient | None = None
        self._held: list[tuple[str, Object | None, Object | None]] | None = None
        self._woken = Event()
        self._turns = Turns()

    async def on_start(self) -> None:
        """Assemble the scheduler and start its tasks, without waiting."""
        context = self._context
        self._process = self.host.hardware.start_process(self.name)
        self._process.resize(costs.SCHEDULER_BYTES, "the program")
        client = Client.connect(self, context.config)
        self.recorder = recorder = EventRecorder(
            client,
            "default-scheduler",
            writers=self.EVENT_WRITERS,
            waiting_max=self.EVENTS_MAX,
        )
        self.informers = informers = SharedInformerFactory(client, self.start_soon)
        if context.election is not None:
            identity = f"{self.host.name}_{self.name}_{self.host.incarnation}.{self.life.number}"
            self._elector = LeaderElector(client, context.election, identity, recorder=recorder)
            # Only writes go through the elector's client. Informers and events also run while
            # another replica leads.
            client = self._elector.client
        self.core = self._new_core()
        self._add_informer_handlers(informers)
        self._storage: dict[str, Lister] = {}
        pods, nodes = self._informers["pods"].lister, self._informers["nodes"].lister
        self._extenders = None
        if context.scheduler.extenders:
            self._extenders = ExtenderClient(network_of(self.host))
        self._runner = EffectRunner(
            client, recorder, pods, self._storage, self._extenders, context.scheduler.minor, nodes
        )
        self.start_soon(recorder.run, name="events")
        self.start_soon(self._run, name="scheduler")

    @property
    def leading(self) -> bool:
        """Return whether this replica is the leader and schedules pods."""
        return self._state == "working"

    @property
    def awaits_renewal(self) -> bool:
        """See `LeaderElector.awaits_renewal`."""
        return self._elector is not None and self._elector.awaits_renewal(self.life.system.now())

    # -- informers -------------------------------------------------------------------------

    def _add_informer_handlers(self, informers: SharedInformerFactory) -> None:
        pods = informers.informer("pods", field_selector=LIVE_PODS)
        nodes = informers.informer("nodes")
        self._informers = {"pods": pods, "nodes": nodes}
        for kind, resource in VIEWED.items():
            self._informers[kind] = informers.informer(resource)
        if any(framework.gangs is not None for framework in self.core.frameworks.values()):
            self._informers["PodGroup"] = informers.informer(POD_GROUPS)
        for kind, informer in self._informers.items():
            informer.add_handler(_Handler(kind, self._changed))

    def _observe_storage(self) -> None:
        """Start to watch volumes and devices, and wait for their lists."""
        has_rules = enabled("DRADeviceTaintRules", self._context.scheduler.minor)
        kinds = [kind for kind in STORAGE if has_rules or kind != "DeviceTaintRule"]
        for kind in kinds:
            informer = self.informers.informer(STORAGE[kind])
            self._informers[kind] = informer
            self._storage[kind] = informer.lister
            self._awaited.append(informer)
        for kind in kinds:
            self._informers[kind].add_handler(_Handler(kind, self._changed))

    def _changed(self, kind: str, old: Object | None, new: Object | None) -> None:
        """Pass a change to the scheduler's core, and wake the scheduling loop."""
        if self._held is not None:
            self._held.append((kind, old, new))
            return
        now_ns = current_time_ns()
        appeared = new if old is None and kind == "pods" else None
        if appeared is not None and not self._storage and needs_storage(appeared):
            self._observe_storage()
        try:
            match kind:
                case "pods":
                    # What a pod that waits for permission leaves behind needs no writing.
                    self.core.pod_changed(old, new, now_ns)
                case "nodes":
                    self.core.node_changed(old, new, now_ns)
                case _:
                    self.core.object_changed(kind, old, new, now_ns)
        except MalformedSelector, MalformedQuantity:
            # The apiserver's validation should never have let it in; it is as if it were not there.
            self._tally.unreadable += 1
        if len(self.core.cache.changes) > STANDBY_CHANGES_MAX and not self.leading:
            self.core.cache.forget_changes()
        self._woken.set()

    def _new_core(self) -> SchedulerCore:
        self._terms += 1
        seed = self.random("scheduler", self._terms).getrandbits(63)
        core = self._context.new_core(self._context.scheduler, seed)
        core.cycles.on_unschedulable = self.on_unschedulable
        return core

    def _begin_anew(self) -> None:
        """Read all objects again, to discard the assumptions of an earlier term as leader."""
        self.core = self._new_core()
        kinds = [kind for kind in self._informers if kind not in {"nodes", "pods"}]
        for kind in (*kinds, "nodes", "pods"):
            for obj in self._informers[kind].lister.list():
                self._changed(kind, None, obj)

    # -- scheduling ------------------------------------------------------------------------

    async def _run(self) -> None:
        """Wait for the caches, then schedule pods, while leading if there is an elector."""
        if self._context.exits and self.life.number > 1:
            # Upstream waits for all its informers. After an outage of the apiservers each backs
            # off by itself, and the slowest of the many decides when the scheduler can lead.
            self._observe_storage()
        for kind, informer in tuple(self._informers.items()):  # a pod with volumes adds more
            if kind != "PodGroup":  # a custom kind, which may not be installed
                await informer.wait_for_sync()
        while True:
            if self._elector is None:
                await self._work()
            else:
                self._state = "waiting to lead"
                await self._elector.run(self._lead)
                if self._context.exits:
                    self.stop()
                    return
                self._begin_anew()

    async def _lead(self) -> None:
        """Schedule pods until this replica is no longer the leader, or the actor stops."""
        try:
            await self._work()
        finally:
            self._state = "waiting to lead"

    async def _work(self) -> None:
        """Schedule pods from the queue, and wait when it is empty."""
        self._state = "working"
        self._turns = (
            Turns()
        )  # Tasks of an earlier term were cancelled, perhaps without ending their turn.
        slots = Semaphore(self._context.bindings_max)
        async with open_nursery() as nursery:
            while True:
                while self._awaited:
                    await self._awaited[-1].wait_for_sync()
                    self._awaited.pop()
                woken = self._woken = Event()
                for attempt in self.core.cycles.expire(current_time_ns()):
                    self._follow(attempt, nursery, slots)
                attempts_before = self._tally.scheduled + self._tally.failed
                if self.core.extended is not None:
                    more = await self._schedule_one_with_extenders(nursery, slots)
                else:
                    more = self._schedule_some(nursery, slots)
                if attempts := self._tally.scheduled + self._tally.failed - attempts_before:
                    await self._charge(attempts)
                if more:
                    await checkpoint()
                else:
                    await self._wait(woken)

    async def _charge(self, attempts: int) -> None:
        """Charge the CPU time of some attempts, and the memory of the cache."""
        cache = self.core.cache
        scored = feasible_wanted(
            cache.node_count, self._context.scheduler.percentage_of_nodes_to_score
        )
        self._process.resize(cache.pod_count * costs.SCHEDULER_POD_BYTES, "the cache of pods")
        seconds = attempts * (costs.SCHEDULE + scored * costs.SCORE_NODE)
        await self._process.work(seconds, "scheduling")

    def _schedule_some(self, nursery: Nursery, slots: Semaphore) -> bool:
        """Schedule some pods; return whether there may be more."""
        for _ in range(TURN):
            attempt = self.core.schedule_one(current_time_ns())
            if attempt is None:
                return False
            self._follow(attempt, nursery, slots)
        return True

    async def _schedule_one_with_extenders(self, nursery: Nursery, slots: Semaphore) -> bool:
        """Schedule one pod; return whether there may be more.

        Changes of the cluster during a request to an extender are processed afterwards.
        """
        assert self._extenders is not None, "there are extenders, and there is no client"
        steps = self.core.steps(current_time_ns())
        answer: object = None
        self._held = []
        try:
            while True:
                question = steps.send(answer)
                try:
                    answer = await self._extenders.ask(question)
                except ExtenderFailed as failure:
                    answer = failure
        except StopIteration as end:
            attempt: SchedulingAttempt | None = end.value
        finally:
            held, self._held = self._held, None
            for kind, old, new in held:
                self._changed(kind, old, new)
        if attempt is not None:
            self._follow(attempt, nursery, slots)
        return attempt is not None

    async def _wait(self, woken: Event) -> None:
        """Wait until something has changed, or a pod's waiting time is over."""
        until_ns = self.core.next_wake_ns()
        if until_ns is None:
            await woken.wait()
            return
        with move_on_after(max(until_ns - current_time_ns(), 0) / 1e9):
            await woken.wait()

    def _follow(self, attempt: SchedulingAttempt, nursery: Nursery, slots: Semaphore) -> None:
        """Start the tasks that carry out the effects of an attempt."""
        binding = attempt.binding
        if binding is not None:
            self._tally.scheduled += 1
            turn = self._turns.take(attempt.pod.uid)
            if binding.waits_for:
                text = (
                    "a Permit plugin has delayed a pod, but nothing can approve it in a "
                    "simulated cluster, so it is rejected when its time is over. Make the plugin "
                    "approve or reject pods at once"
                )
                self.host.report_limit(Notice("not-simulated", text, feature="permit-wait"))
                nursery.start_soon(self._tell, attempt.effects, turn, self.core)
            else:
                # The very next attempt may preempt the pod, before this task has begun.
                scope = cancel_scope() if binding.pre_bind_count else None
                if scope is not None:
                    self.core.cycles.in_pre_bind[attempt.pod.uid] = scope.cancel
                nursery.start_soon(self._bind, binding, turn, slots, self.core, scope)
        elif attempt.effects:
            self._tally.failed += 1
            evicts = any(isinstance(effect, EvictPod) for effect in attempt.effects)
            sometimes(_PREEMPTED if evicts else _FITS_NOWHERE)
            turn = self._turns.take(attempt.pod.uid)
            nursery.start_soon(self._tell, attempt.effects, turn, self.core)

    async def _tell(self, effects: tuple[Effect, ...], turn: Turn, core: SchedulerCore) -> None:
        """Write the effects of a failed attempt."""
        async with turn:
            failed = await self._runner.attempt(effects)
        for uid in {effect.for_pod: None for effect in failed if isinstance(effect, EvictPod)}:
            core.preemption_failed(uid, current_time_ns())
            self._woken.set()

    async def _bind(
        self,
        binding: Binding,
        turn: Turn,
        slots: Semaphore,
        core: SchedulerCore,
        pre_bind: CancelScope | None,
    ) -> None:
        """Write a binding; if that fails, or its PreBind is cancelled, the pod is retried."""
        async with turn:
            try:
                if pre_bind and not await self._pre_bind(binding, slots, core, pre_bind):
                    return
                await self._runner.bind(binding.effects[binding.pre_bind_count :], slots)
            except (ApiError, ClientError, ExtenderFailed, NotReady) as problem:
                sometimes(_REFUSED)
                self._tally.binding_errors += 1
                message = f"binding rejected: {problem}"
                effects = core.cycles.binding_failed(binding, message, current_time_ns())
                self._woken.set()
            else:
                self._tally.bound += 1
                effects = core.cycles.bound(binding)
            await self._runner.attempt(effects)

    async def _pre_bind(
        self, binding: Binding, slots: Semaphore, core: SchedulerCore, scope: CancelScope
    ) -> bool:
        """Execute the effects of the PreBind plugins; return False if the pod is preempted."""
        try:
            with scope:
                await self._runner.bind(binding.effects[: binding.pre_bind_count], slots)
        except ApiError, ClientError, NotReady:
            if not scope.cancel_called:
                raise
        finally:
            del core.cycles.in_pre_bind[binding.pod.uid]
        if not scope.cancel_called:
            return True
        effects = core.cycles.pre_bind_cancelled(binding, current_time_ns())
        self._woken.set()
        await self._runner.attempt(effects)
        return False

    @serves
    def inspect(self, request: InspectScheduler) -> SchedulerReport:
        """Return the scheduler's state."""
        del request
        pending = self.core.queue.pending()
        return SchedulerReport(
            state=self._state,
            leader="" if self._elector is None else self._elector.leader,
            nodes=self.core.cache.node_count,
            pods=self.core.cache.pod_count,
            **attrs.asdict(pending),
            **attrs.asdict(self._tally),
        )
