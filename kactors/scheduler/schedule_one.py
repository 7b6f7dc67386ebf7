"""One attempt to schedule a pod: from the queue to its binding, or back to the queue.

The plugins and their extension points (Filter, Reserve, Permit, PreBind and so on) are those of the
Kubernetes scheduling framework. A `Framework` holds the plugins of one profile.

Unlike in Kubernetes, nothing here waits or does I/O. Requests to the API server are returned as
*effects*: plain values such as `PatchPodStatus`, which the caller executes in order. So the
scheduler actor and tools without an API server can use the same code. An attempt has these steps:

1. `ScheduleOne.run` takes a pod from the queue, and lets the algorithm choose a node. If there is
   none, the PostFilter plugins may preempt other pods, and the pod returns to the queue.
2. The pod is *assumed*: the cache counts it on its node before the API server knows, so that the
   next attempt need not wait. The Reserve plugins run.
3. `ScheduleOne.finish` runs the Permit plugins. They may delay the pod until the caller invokes
   `allow`, `reject` or `expire`.
4. The effects of the PreBind and Bind plugins are collected in a `Binding`. The caller executes
   them, and reports the result to `bound` or `binding_failed`.

There are two variants. With extenders (scheduler webhooks), the caller uses `steps` instead of
`run`. The pods of a *group* (gang scheduling) are placed together by a `GroupCycle`, which calls
`choose`, `take_back`, `finish` and `refuse` for each of them.

A pod is *nominated* to a node if room is kept for it there, usually while the victims of its
preemption terminate. Arguments named ``now_ns`` are the scheduler's time in nanoseconds.

Source: kubernetes pkg/scheduler/schedule_one.go.
"""

from collections import deque
from collections.abc import Callable, Generator, Iterator, Mapping
from typing import Any, Final

import attrs

from kactors.api.features import enabled
from kactors.interpreter import classes
from kactors.scheduler.algorithm import Algorithm, ExtendedCycle, FitError
from kactors.scheduler.binding import Binding, WaitingPods
from kactors.scheduler.cache import Cache
from kactors.scheduler.effects import (
    AskExtender,
    Effect,
    EvictPod,
    PatchPodStatus,
    PodName,
    RecordEvent,
)
from kactors.scheduler.errors import CycleError
from kactors.scheduler.extenders import ExtenderRequest
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Code, PostFilterResult, Status
from kactors.scheduler.plugins.default_preemption import DefaultPreemption, preemption_of
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.events import ASSIGNED_POD_DELETE, Happening
from kactors.scheduler.queue.nominator import Nominator, QueuedPod
from kactors.scheduler.queue.scheduling_queue import SchedulingQueue
from kactors.scheduler.record import record
lazy from kactors.scheduler.composite_cycle import CompositeCycle
lazy from kactors.scheduler.group_cycle import GroupCycle
lazy from kactors.scheduler.plugins.gang_scheduling import GangScheduling

#: The maximum length of an Event's message.
NOTE_BYTES_MAX: Final = 1024
#: The status of a victim that waited at Permit, with and without the feature PreemptionInMemory.
_PREEMPTED_AT_PERMIT: Final = Status(Code.ERROR, ("waiting on permit for pod: preempted",))
_REJECTED_AT_PERMIT: Final = Status(Code.UNSCHEDULABLE, ("preempted",), DefaultPreemption.name)

UnschedulableListener = Callable[[Framework, CycleState, FitError], None]


@record
class SchedulingAttempt:
    """The result of one attempt.

    Attributes:
        pod: the pod that was tried.
        binding: the chosen node and the effects that bind the pod there; None if the attempt
            failed. It has no effects yet while Permit plugins delay the pod.
        effects: the effects to execute at once. They report a failure and evict victims, or publish
            the nomination of a pod that Permit plugins delay.
    """

    pod: PodInfo
    binding: Binding | None = None
    effects: tuple[Effect, ...] = ()


@classes.frozen(kw_only=True)
class _Failure:
    """The reason for a failed attempt, for the queue and the pod's status.

    Attributes:
        reason, message: the texts of the pod's condition ``PodScheduled``.
        rejected_by: the plugins that found the pod unschedulable. The queue retries the pod after
            an event that matters to one of them. Without any plugin, it retries after a backoff.
        pending_by: the plugins that answered ``Pending``, because they wait for another component.
        nominated_node: the pod's new nomination. An empty name clears it, and None keeps it.
        effects: the effects of the PostFilter plugins, such as evictions.
    """

    reason: str
    message: str
    rejected_by: frozenset[str] = frozenset()
    pending_by: frozenset[str] = frozenset()
    nominated_node: str | None = ""
    effects: tuple[Effect, ...] = ()


class ScheduleOne:
    """Runs scheduling cycles on a cache and a queue.

    Args:
        cache: the nodes, with their bound and assumed pods.
        queue: the pods that have no node yet.
        nominator: the nominated pods of each node.
        frameworks: the profiles, by ``spec.schedulerName``.
        algorithm: filters and scores the nodes.
        extended: does the same with extenders; None if there are none.

    Attributes:
        waiting: the pods that Permit plugins delay.
        in_pre_bind: the pods whose PreBind effects are being executed, by UID, each with a function
            that cancels them. The caller maintains this table, and calls `pre_bind_cancelled` after
            a cancellation.
        on_unschedulable: callbacks for a pod that fits on no node, with the state of that cycle.
    """

    def __init__(
        self,
        *,
        cache: Cache,
        queue: SchedulingQueue,
        nominator: Nominator,
        frameworks: Mapping[str, Framework],
        algorithm: Algorithm,
        extended: ExtendedCycle | None = None,
    ) -> None:
        self.waiting = WaitingPods()
        self.in_pre_bind: dict[str, Callable[[], None]] = {}
        self.on_unschedulable: list[UnschedulableListener] = []
        self._cache = cache
        self._queue = queue
        self._nominator = nominator
        self._frameworks = frameworks
        self._algorithm = algorithm
        self._extended = extended
        # A group gives a result for each of its pods at once, and `run` returns them one by one.
        self._group_attempts: deque[SchedulingAttempt] = deque()

    @property
    def is_within_group(self) -> bool:
        """Whether `run` has yet to return some results of a group's attempt."""
        return bool(self._group_attempts)

    def run(self, now_ns: int) -> SchedulingAttempt | None:
        """Schedule the next pod; return None if the queue has none."""
        if self._group_attempts:
            return self._group_attempts.popleft()
        queued = self._queue.pop(now_ns)
        if queued is None:
            return None
        pod = queued.pod
        framework = self._frameworks[pod.needs.scheduler_name]
        if pod.terminating:
            return self._skip(pod)
        if framework.gangs is not None and framework.gangs.needs_group_cycle(pod):
            self._group_attempts.extend(self._run_group(framework, framework.gangs, queued, now_ns))
            return self._group_attempts.popleft()
        state = CycleState()  # the data that plugins share during this attempt
        try:
            chosen = self._algorithm.schedule(framework, state, pod, self._cache.snapshot())
            return self._assume_and_finish(framework, state, queued, chosen.node, now_ns)
        except FitError as error:
            failure = self._run_post_filters(framework, state, pod, error)
        except CycleError as error:
            failure = _Failure(reason="SchedulerError", message=str(error))
        return SchedulingAttempt(pod, effects=self._handle_failure(queued, failure, now_ns))

    def steps(self, now_ns: int) -> Generator[ExtenderRequest, Any, SchedulingAttempt | None]:
        """Schedule the next pod as `run` does, and yield the requests to extenders.

        The caller makes each HTTP request, and sends the answer or an `ExtenderFailed` into the
        generator. Nodes and pods must not change before the generator has ended. Unlike `run`, this
        places the pods of a group one by one.
        """
        queued = self._queue.pop(now_ns)
        if queued is None:
            return None
        pod = queued.pod
        framework = self._frameworks[pod.needs.scheduler_name]
        if pod.terminating:
            return self._skip(pod)
        assert self._extended is not None, "there are no extenders"
        state, snapshot = CycleState(), self._cache.snapshot()
        try:
            chosen = yield from self._extended.schedule(framework, state, pod, snapshot)
            return self._assume_and_finish(framework, state, queued, chosen.node, now_ns)
        except FitError as error:
            for listener in self.on_unschedulable:
                listener(framework, state, error)
            result = _without_post_filters(framework, error)
            if result is None:
                try:
                    result = yield from self._extended.make_room(
                        framework, state, pod, error.statuses
                    )
                except CycleError as problem:
                    result = PostFilterResult(None, message=str(problem))
            failure = _failure_of_fit_error(error, result)
        except CycleError as error:
            failure = _Failure(reason="SchedulerError", message=str(error))
        return SchedulingAttempt(pod, effects=self._handle_failure(queued, failure, now_ns))

    # -- groups ----------------------------------------------------------------------------

    def _run_group(
        self, framework: Framework, gangs: "GangScheduling", first: QueuedPod, now_ns: int
    ) -> list[SchedulingAttempt]:
        """Schedule the pods of a group, or of a composite group, together."""
        # A composite group is a tree of groups. A simple group is a tree with a single leaf.
        tree = gangs.tree_of(first.pod)
        cycles: dict[str, GroupCycle] = {}
        for leaf in tree.leaves():
            members = [first] if first.pod.uid in leaf.members else []
            for uid in tuple(leaf.members):
                if uid == first.pod.uid:
                    continue
                member = self._queue.take(uid)
                if member is not None:
                    members.append(member)
            if members:
                cycles[leaf.name] = GroupCycle(self, framework, gangs, members)
        if tree.is_composite:
            return list(CompositeCycle(framework.handle, tree, cycles).run(now_ns))
        return cycles[tree.name].run(now_ns)

    def choose(
        self, framework: Framework, queued: QueuedPod, pod: PodInfo, state: CycleState
    ) -> Binding | Status:
        """Assume a pod of a group on the best node; return its binding, or Reserve's rejection.

        Args:
            queued: the pod's entry in the queue.
            pod: the same pod, possibly with further requirements of its group.

        Raises:
            FitError: the pod fits on no node.
            CycleError: a plugin returned an error.
        """
        chosen = self._algorithm.schedule(framework, state, pod, self._cache.snapshot())
        assumed = queued.pod.assigned_to(chosen.node)
        self._cache.assume(assumed)
        self._nominator.withdraw(pod.uid)
        binding = Binding(assumed, queued, framework, state)
        rejection = framework.run_reserve(state, assumed, chosen.node)
        if rejection is None:
            return binding
        self.take_back(binding)
        return rejection

    def take_back(self, binding: Binding) -> None:
        """Undo the choice of a node, and release its reservations."""
        pod = binding.pod
        binding.framework.run_unreserve(binding.state, pod, pod.node_name)
        self._cache.forget(pod)

    def refuse(
        self,
        queued: QueuedPod,
        cause: FitError | CycleError | Status,
        now_ns: int,
        nominated_node: str | None = None,
        effects: tuple[Effect, ...] = (),
    ) -> SchedulingAttempt:
        """Return a pod of a group to the queue, because it or its group cannot be scheduled.

        Args:
            nominated_node, effects: the result of the group's preemption; see `_Failure`.
        """
        match cause:
            case FitError():
                failure = _Failure(
                    reason="Unschedulable",
                    message=str(cause),
                    rejected_by=cause.rejected_by | {GangScheduling.name},
                    pending_by=cause.pending_by,
                )
            case CycleError():
                failure = _Failure(reason="SchedulerError", message=str(cause))
            case _:
                failure = _failure_of(cause)
        failure = attrs.evolve(failure, nominated_node=nominated_node, effects=effects)
        return SchedulingAttempt(queued.pod, effects=self._handle_failure(queued, failure, now_ns))

    # -- after the choice ------------------------------------------------------------------

    def _assume_and_finish(
        self,
        framework: Framework,
        state: CycleState,
        queued: QueuedPod,
        node: str,
        now_ns: int,
    ) -> SchedulingAttempt:
        """Assume the pod on its node, run the Reserve plugins, and continue with `finish`."""
        pod = queued.pod
        assumed = pod.assigned_to(node)
        self._cache.assume(assumed)
        # Empty unless some pod is nominated. The test saves a call for nearly every pod.
        if self._nominator.highest:
            self._nominator.withdraw(pod.uid)
        binding = Binding(assumed, queued, framework, state)
        return self.finish(binding, now_ns, framework.run_reserve(state, assumed, node))

    def finish(
        self, binding: Binding, now_ns: int, rejection: Status | None = None
    ) -> SchedulingAttempt:
        """Run the Permit plugins for an assumed pod, and collect the effects that bind it.

        If a plugin rejects the pod, it is taken off its node and returns to the queue.

        Args:
            rejection: the status of a Reserve plugin that has already rejected the pod.
        """
        framework, pod = binding.framework, binding.pod
        if rejection is None:
            decision = framework.run_permit(binding.state, pod, pod.node_name)
            rejection = decision.rejected
            if decision.waits and rejection is None:
                # The time at which each of these plugins times out.
                binding.waits_for = {name: now_ns + wait for name, wait in decision.waits}
                self.waiting.add(binding)
                return SchedulingAttempt(binding.queued.pod, binding, _nominate(binding))
        if rejection is None:
            rejection = self._collect_binding_effects(binding)
        if rejection is None:
            return SchedulingAttempt(binding.queued.pod, binding)
        self.take_back(binding)
        effects = self._handle_failure(binding.queued, _failure_of(rejection), now_ns)
        return SchedulingAttempt(binding.queued.pod, effects=effects)

    def _collect_binding_effects(self, binding: Binding) -> Status | None:
        """Collect the effects that bind the pod; return the rejection if there is one."""
        framework, state, pod = binding.framework, binding.state, binding.pod
        # Plugins return either their effects, or a `Status` if they fail. A failure loses the name
        # of its plugin here, so that the pod is retried after a backoff and waits for no event.
        pre_bind = framework.run_pre_bind(state, pod, pod.node_name)
        if isinstance(pre_bind, Status):
            return attrs.evolve(pre_bind, plugin="")
        binder = None if self._extended is None else self._extended.extenders.binder(pod)
        if binder is None:
            bind = framework.run_bind(state, pod, pod.node_name)
        else:
            # An extender binds this pod. If it is ignorable, the Bind plugins are the fallback.
            body = {"PodName": pod.name, "PodNamespace": pod.namespace, "PodUID": pod.uid}
            request = ExtenderRequest(binder, binder.bind_verb, {**body, "Node": pod.node_name})
            fallback = framework.run_bind(state, pod, pod.node_name) if binder.ignorable else ()
            if isinstance(fallback, Status):
                fallback = ()
            bind = (AskExtender(request, fallback),)
        if isinstance(bind, Status):
            return attrs.evolve(bind, plugin="")
        if pre_bind:
            # PreBind may take long, for example to provision a volume.
            pre_bind = (*_nominate(binding), *pre_bind)
            binding.pre_bind_count = len(pre_bind)
        binding.effects = pre_bind + bind
        return None

    def allow(self, uid: str, plugin: str, now_ns: int) -> SchedulingAttempt | None:
        """Record that a Permit plugin approves a delayed pod.

        Returns:
            The continued attempt; None if the pod was not delayed, or waits for another plugin.
        """
        binding = self.waiting.allow(uid, plugin)
        if binding is None:
            return None
        rejection = self._collect_binding_effects(binding)
        if rejection is None:
            return SchedulingAttempt(binding.pod, binding)
        return self._abandon_binding(binding, _failure_of(rejection), now_ns)

    def reject(self, uid: str, plugin: str, message: str, now_ns: int) -> SchedulingAttempt | None:
        """Reject a delayed pod; return None if it was not waiting."""
        binding = self.waiting.reject(uid)
        if binding is None:
            return None
        status = Status(Code.UNSCHEDULABLE, (message,), plugin)
        return self._abandon_binding(binding, _failure_of(status), now_ns)

    def expire(self, now_ns: int) -> list[SchedulingAttempt]:
        """Reject the delayed pods whose maximum waiting time is over."""
        attempts = []
        for binding, plugin in self.waiting.take_expired(now_ns):
            message = f"rejected due to timeout after waiting at plugin {plugin}"
            status = Status(Code.UNSCHEDULABLE, (message,), plugin)
            attempts.append(self._abandon_binding(binding, _failure_of(status), now_ns))
        return attempts

    # -- after the binding -----------------------------------------------------------------

    def bound(self, binding: Binding) -> tuple[Effect, ...]:
        """Record that a pod is bound; return the effect that reports this in an Event."""
        pod = binding.pod
        self._queue.done(pod.uid)
        binding.framework.run_post_bind(binding.state, pod, pod.node_name)
        message = f"Successfully assigned {pod.key} to {pod.node_name}"
        return (RecordEvent(_pod_name_of(pod), "Normal", "Scheduled", "Binding", message),)

    def binding_failed(self, binding: Binding, message: str, now_ns: int) -> tuple[Effect, ...]:
        """Record that binding a pod has failed; it is retried."""
        failure = _Failure(reason="SchedulerError", message=message)
        return self._abandon_binding(binding, failure, now_ns).effects

    def pre_bind_cancelled(self, binding: Binding, now_ns: int) -> tuple[Effect, ...]:
        """Record that a preemption has cancelled the PreBind of a pod, which is retried."""
        self._retry_preemptors_of(binding.pod.uid)
        return self.binding_failed(binding, f"preempted by {DefaultPreemption.name}", now_ns)

    def _abandon_binding(
        self, binding: Binding, failure: _Failure, now_ns: int
    ) -> SchedulingAttempt:
        """Take an assumed pod off its node, queue it again, and retry pods that need its room."""
        pod = binding.pod
        binding.framework.run_unreserve(binding.state, pod, pod.node_name)
        if self._cache.is_assumed(pod.uid):
            self._cache.forget(pod)
        # The queue remembers events that occur during a pod's attempt. So the attempt must end
        # before the event below, or the pod would be retried because of its own removal.
        effects = self._handle_failure(binding.queued, failure, now_ns)
        # If the cache still has the pod, the informer has reported it as bound after all.
        if self._cache.pod(pod.uid) is None:
            happening = Happening(ASSIGNED_POD_DELETE, pod)
            self._queue.move_all(happening, now_ns, lambda other: other.uid != pod.uid)
        return SchedulingAttempt(pod, effects=effects)

    # -- failures --------------------------------------------------------------------------

    def _run_post_filters(
        self, framework: Framework, state: CycleState, pod: PodInfo, error: FitError
    ) -> _Failure:
        """Run the PostFilter plugins for a pod without a feasible node."""
        for listener in self.on_unschedulable:
            listener(framework, state, error)
        result = _without_post_filters(framework, error)
        if result is None:
            try:
                result = framework.run_post_filters(state, pod, error.statuses)
            except CycleError as problem:
                result = PostFilterResult(None, message=str(problem))
        return _failure_of_fit_error(error, result)

    def _skip(self, pod: PodInfo) -> SchedulingAttempt:
        """Skip a pod that is being deleted; source: ``skipPodSchedule``."""
        self._queue.done(pod.uid)
        note = f"skip schedule deleting pod: {pod.namespace}/{pod.name}"
        event = RecordEvent(_pod_name_of(pod), "Warning", "FailedScheduling", "Scheduling", note)
        return SchedulingAttempt(pod, effects=(event,))

    def _handle_failure(
        self, queued: QueuedPod, failure: _Failure, now_ns: int
    ) -> tuple[Effect, ...]:
        """Return a pod to the queue; return the effects that preempt and report the failure."""
        pod = queued.pod
        name = _pod_name_of(pod)
        event = RecordEvent(
            name, "Warning", "FailedScheduling", "Scheduling", _truncate_message(failure.message)
        )
        if pod.uid not in self._queue:
            return (event,)  # The pod was deleted or bound during the attempt.
        queued.rejected_by = failure.rejected_by
        queued.pending_by = failure.pending_by
        self._queue.requeue(queued, now_ns)
        if failure.nominated_node is not None:
            self._nominator.nominate(pod, failure.nominated_node)
        effects = failure.effects
        if self.waiting or self.in_pre_bind:  # Otherwise every victim is bound.
            effects = tuple(self._requeue_unbound_victims(effects, now_ns))
        return (
            *effects,
            event,
            PatchPodStatus(name, failure.reason, failure.message, failure.nominated_node),
        )

    def _requeue_unbound_victims(
        self, effects: tuple[Effect, ...], now_ns: int
    ) -> Iterator[Effect]:
        """Yield the effects of a preemption, without the evictions of pods that are not bound yet.

        A victim that waits at Permit only returns to the queue. With the feature
        PreemptionInMemory, so does one whose PreBind is running.

        Source: kubernetes pkg/scheduler/framework/preemption/executor.go (``PreemptPod``).
        """
        # The release of Kubernetes is the same in all profiles.
        minor = next(iter(self._frameworks.values())).handle.minor
        in_memory = enabled("PreemptionInMemory", minor)
        spared: set[PodName] = set()
        for effect in effects:
            match effect:
                case EvictPod(victim) if binding := self.waiting.reject(victim.uid):
                    spared.add(victim)
                    self._retry_preemptors_of(victim.uid)
                    status = _PREEMPTED_AT_PERMIT if in_memory else _REJECTED_AT_PERMIT
                    yield from self._abandon_binding(binding, _failure_of(status), now_ns).effects
                case EvictPod(victim) if in_memory and victim.uid in self.in_pre_bind:
                    spared.add(victim)
                    self.in_pre_bind[victim.uid]()
                case RecordEvent(victim, message=text) if in_memory and victim in spared:
                    yield attrs.evolve(effect, message=f"{text} (in kube-scheduler memory).")
                case _:
                    yield effect

    def _retry_preemptors_of(self, victim: str) -> None:
        """Retry the pods that wait only for the deletion of this victim, which will not come."""
        for framework in self._frameworks.values():
            plugin = preemption_of(framework)
            if plugin is not None:
                for uid in plugin.preemptions.spare(victim):
                    self._queue.activate(uid)


def _without_post_filters(framework: Framework, error: FitError) -> PostFilterResult | None:
    """Return the result for a pod that no PostFilter plugin can help; None for other pods."""
    if not framework.plugins.post_filter or not error.node_count:
        return PostFilterResult(nominated_node="")
    if error.may_preempt:
        return None
    # Preemption cannot help, so the plugins are not called. The result is that of
    # DefaultPreemption, which clears the nomination unless the pod's policy forbids preemption.
    if error.pod.needs.preempts:
        return PostFilterResult(nominated_node="")
    return PostFilterResult(nominated_node=None)


def _nominate(binding: Binding) -> tuple[Effect, ...]:
    """Return the effect that announces a slow binding in the pod's status, unless that is done.

    An autoscaler then leaves the node alone, and a restarted scheduler keeps the room (KEP-5278).
    """
    minor = binding.framework.handle.minor
    if binding.nominated or not enabled("NominatedNodeNameForExpectation", minor):
        return ()
    binding.nominated = True
    # With an empty reason and message, the pod's conditions stay as they are.
    return (PatchPodStatus(_pod_name_of(binding.pod), "", "", binding.pod.node_name),)


def _failure_of_fit_error(error: FitError, result: PostFilterResult) -> _Failure:
    return _Failure(
        reason="Unschedulable",
        message=f"{error} {result.message}".rstrip(),
        rejected_by=error.rejected_by,
        pending_by=error.pending_by,
        nominated_node=result.nominated_node,
        effects=result.effects,
    )


def _truncate_message(message: str) -> str:
    """Return a message, cut to the maximum length in Events.

    Source: ``truncateMessage``.
    """
    if len(message.encode()) <= NOTE_BYTES_MAX:
        return message
    cut = message.encode()[: NOTE_BYTES_MAX - len(" ...")].decode(errors="ignore")
    return f"{cut} ..."


def _failure_of(status: Status) -> _Failure:
    if not status.rejected:
        return _Failure(reason="SchedulerError", message=status.message)
    plugins = frozenset([status.plugin] if status.plugin else [])
    if status.code is Code.PENDING:
        return _Failure(reason="Unschedulable", message=status.message, pending_by=plugins)
    return _Failure(reason="Unschedulable", message=status.message, rejected_by=plugins)


def _pod_name_of(pod: PodInfo) -> PodName:
    return PodName(pod.namespace, pod.name, pod.uid)
