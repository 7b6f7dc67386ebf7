"""One attempt to schedule a pod: from the queue to its binding, or back to the queue.

Nothing here waits or uses I/O: requests to the apiservers are returned as effects. The calling code
executes them and reports to `ScheduleOne.bound` or `ScheduleOne.binding_failed`.

Source: kubernetes pkg/scheduler/schedule_one.go.
"""

from collections import deque
from collections.abc import Callable, Generator, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Final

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

if TYPE_CHECKING:
    from kactors.scheduler.plugins.gang_scheduling import GangScheduling


#: Maximum bytes of an event's message.
NOTE_BYTES_MAX: Final = 1024
_PREEMPTED_AT_PERMIT: Final = Status(Code.ERROR, ("waiting on permit for pod: preempted",))
_REJECTED_AT_PERMIT: Final = Status(Code.UNSCHEDULABLE, ("preempted",), DefaultPreemption.name)

UnschedulableListener = Callable[[Framework, CycleState, FitError], None]


@record
class SchedulingAttempt:
    """The result of one attempt.

    Attributes:
        binding: the binding to the chosen node; None if there is none.
        effects: the steps after a failed attempt, or the nomination of a pod that Permit plugins
            delay. The steps that bind a pod are in the binding.
    """

    pod: PodInfo
    binding: Binding | None = None
    effects: tuple[Effect, ...] = ()


@classes.frozen(kw_only=True)
class _Failure:
    """The reason for a failed attempt, for the queue and the pod's status.

    Attributes:
        nominated_node: None keeps the pod's nomination.
    """

    reason: str
    message: str
    rejected_by: frozenset[str] = frozenset()
    pending_by: frozenset[str] = frozenset()
    nominated_node: str | None = ""
    effects: tuple[Effect, ...] = ()


class ScheduleOne:
    """Runs scheduling cycles on a cache and a queue.

    Attributes:
        waiting: pods that Permit plugins let wait.
        in_pre_bind: by UID, a function that cancels the effects of a pod's PreBind plugins. The
            code that executes them keeps it here meanwhile, and reports to `pre_bind_cancelled`.
        on_unschedulable: called when no node takes a pod, with the state of that cycle.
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
        self._of_groups: deque[SchedulingAttempt] = deque()

    @property
    def is_within_group(self) -> bool:
        """Whether `run` has yet to return some results of a group's attempt."""
        return bool(self._of_groups)

    def run(self, now_ns: int) -> SchedulingAttempt | None:
        """Schedule the next pod; return None if the queue has none."""
        if self._of_groups:
            return self._of_groups.popleft()
        queued = self._queue.pop(now_ns)
        if queued is None:
            return None
        pod = queued.pod
        framework = self._frameworks[pod.needs.scheduler_name]
        if pod.terminating:
            return self._skip(pod)
        if framework.gangs is not None and framework.gangs.needs_group_cycle(pod):
            self._of_groups.extend(self._run_group(framework, framework.gangs, queued, now_ns))
            return self._of_groups.popleft()
        state = CycleState()
        try:
            chosen = self._algorithm.schedule(framework, state, pod, self._cache.snapshot())
            return self._keep(framework, state, queued, chosen.node, now_ns)
        except FitError as error:
            failure = self._make_room(framework, state, pod, error)
        except CycleError as error:
            failure = _Failure(reason="SchedulerError", message=str(error))
        return SchedulingAttempt(pod, effects=self._fail(queued, failure, now_ns))

    def steps(self, now_ns: int) -> Generator[ExtenderRequest, Any, SchedulingAttempt | None]:
        """Schedule the next pod as `run` does, and yield the requests to extenders.

        The caller sends each answer, or an `ExtenderFailed`. Nodes and pods must not change before
        the generator has ended.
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
            return self._keep(framework, state, queued, chosen.node, now_ns)
        except FitError as error:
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
        return SchedulingAttempt(pod, effects=self._fail(queued, failure, now_ns))

    # -- groups ----------------------------------------------------------------------------

    def _run_group(
        self, framework: Framework, gangs: "GangScheduling", first: QueuedPod, now_ns: int
    ) -> list[SchedulingAttempt]:
        """Schedule the pods of a group, or of a composite group, together."""
        from kactors.scheduler.composite_cycle import CompositeCycle
        from kactors.scheduler.group_cycle import GroupCycle

        tree, cycles = gangs.tree_of(first.pod), {}
        for leaf in tree.leaves():
            others = (self._queue.take(uid) for uid in tuple(leaf.members) if uid != first.pod.uid)
            queued = [first] if first.pod.uid in leaf.members else []
            if queued := [*queued, *(other for other in others if other is not None)]:
                cycles[leaf.name] = GroupCycle(self, framework, gangs, queued)
        if tree.is_composite:
            return list(CompositeCycle(framework.handle, tree, cycles).run(now_ns))
        return cycles[tree.name].run(now_ns)

    def choose(
        self, framework: Framework, queued: QueuedPod, pod: PodInfo, state: CycleState
    ) -> Binding | Status:
        """Choose a node, and assume the pod there; return the rejection if that fails.

        Args:
            pod: the queued pod, possibly with further requirements of its group.

        Raises:
            FitError: no node will do.
            CycleError: a plugin answered with an error.
        """
        chosen = self._algorithm.schedule(framework, state, pod, self._cache.snapshot())
        assumed = queued.pod.assigned_to(chosen.node)
        self._cache.assume(assumed)
        self._nominator.withdraw(pod.uid)
        binding = Binding(assumed, queued, framework, state)
        objection = framework.run_reserve(state, assumed, chosen.node)
        if objection is None:
            return binding
        self.take_back(binding)
        return objection

    def take_back(self, binding: Binding) -> None:
        """Undo the choice of a node, and release its reservations."""
        pod = binding.pod
        binding.framework.run_unreserve(binding.state, pod, pod.node_name)
        self._cache.forget(pod)

    def refuse(
        self,
        queued: QueuedPod,
        why: FitError | CycleError | Status,
        now_ns: int,
        nominated_node: str | None = None,
        effects: tuple[Effect, ...] = (),
    ) -> SchedulingAttempt:
        """End the attempt for a pod that is not scheduled now, but may have preempted others."""
        from kactors.scheduler.plugins.gang_scheduling import GangScheduling

        match why:
            case FitError():
                failure = _Failure(
                    reason="Unschedulable",
                    message=str(why),
                    rejected_by=why.rejected_by | {GangScheduling.name},
                    pending_by=why.pending_by,
                )
            case CycleError():
                failure = _Failure(reason="SchedulerError", message=str(why))
            case _:
                failure = _failure_of(why)
        failure = attrs.evolve(failure, nominated_node=nominated_node, effects=effects)
        return SchedulingAttempt(queued.pod, effects=self._fail(queued, failure, now_ns))

    # -- after the choice ------------------------------------------------------------------

    def _keep(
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
        if self._nominator.highest:
            self._nominator.withdraw(pod.uid)
        binding = Binding(assumed, queued, framework, state)
        return self.finish(binding, now_ns, framework.run_reserve(state, assumed, node))

    def finish(
        self, binding: Binding, now_ns: int, objection: Status | None = None
    ) -> SchedulingAttempt:
        """Run the Permit plugins, and return the effects that bind the pod."""
        framework, pod = binding.framework, binding.pod
        if objection is None:
            decision = framework.run_permit(binding.state, pod, pod.node_name)
            objection = decision.rejected
            if decision.waits and objection is None:
                binding.waits_for = {name: now_ns + wait for name, wait in decision.waits}
                self.waiting.add(binding)
                return SchedulingAttempt(binding.queued.pod, binding, _nominate(binding))
        if objection is None:
            objection = self._prepare(binding)
        if objection is None:
            return SchedulingAttempt(binding.queued.pod, binding)
        self.take_back(binding)
        effects = self._fail(binding.queued, _failure_of(objection), now_ns)
        return SchedulingAttempt(binding.queued.pod, effects=effects)

    def _prepare(self, binding: Binding) -> Status | None:
        """Collect the effects that bind the pod; return the rejection if there is one."""
        framework, state, pod = binding.framework, binding.state, binding.pod
        before = framework.run_pre_bind(state, pod, pod.node_name)
        if isinstance(before, Status):
            return attrs.evolve(before, plugin="")  # The pod backs off, and waits for no event.
        binder = None if self._extended is None else self._extended.extenders.binder(pod)
        if binder is None:
            bind = framework.run_bind(state, pod, pod.node_name)
        else:
            body = {"PodName": pod.name, "PodNamespace": pod.namespace, "PodUID": pod.uid}
            question = ExtenderRequest(binder, binder.bind_verb, {**body, "Node": pod.node_name})
            own = framework.run_bind(state, pod, pod.node_name) if binder.ignorable else ()
            bind = (AskExtender(question, () if isinstance(own, Status) else own),)
        if isinstance(bind, Status):
            return attrs.evolve(bind, plugin="")
        if before:
            before = (*_nominate(binding), *before)
            binding.pre_bind_count = len(before)
        binding.effects = before + bind
        return None

    def allow(self, uid: str, plugin: str, now_ns: int) -> SchedulingAttempt | None:
        """Record the approval of a delayed pod by a plugin; return the attempt if it continues."""
        binding = self.waiting.allow(uid, plugin)
        if binding is None:
            return None
        objection = self._prepare(binding)
        if objection is None:
            return SchedulingAttempt(binding.pod, binding)
        return self._abandon_binding(binding, _failure_of(objection), now_ns)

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
        """Record that a pod is bound."""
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
        """Record that a victim of preemption has left PreBind; it is retried."""
        self._spare(binding.pod.uid)
        return self.binding_failed(binding, f"preempted by {DefaultPreemption.name}", now_ns)

    def _abandon_binding(
        self, binding: Binding, failure: _Failure, now_ns: int
    ) -> SchedulingAttempt:
        """Remove the pod from its node again, which may help other pods, and queue it."""
        pod = binding.pod
        binding.framework.run_unreserve(binding.state, pod, pod.node_name)
        if self._cache.is_assumed(pod.uid):
            self._cache.forget(pod)
        # The attempt ends first, because an event during it would wake the pod itself.
        effects = self._fail(binding.queued, failure, now_ns)
        if self._cache.pod(pod.uid) is None:  # Otherwise the watch knew better: it is bound.
            happening = Happening(ASSIGNED_POD_DELETE, pod)
            self._queue.move_all(happening, now_ns, lambda other: other.uid != pod.uid)
        return SchedulingAttempt(pod, effects=effects)

    # -- failures --------------------------------------------------------------------------

    def _make_room(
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

    def _fail(self, queued: QueuedPod, failure: _Failure, now_ns: int) -> tuple[Effect, ...]:
        """Return a pod to the queue; the effects report the reason."""
        pod = queued.pod
        name = _pod_name_of(pod)
        event = RecordEvent(
            name, "Warning", "FailedScheduling", "Scheduling", _note(failure.message)
        )
        if pod.uid not in self._queue:
            return (event,)  # It was deleted, or bound by another, while it was tried.
        queued.rejected_by = failure.rejected_by
        queued.pending_by = failure.pending_by
        self._queue.requeue(queued, now_ns)
        if failure.nominated_node is not None:
            self._nominator.nominate(pod, failure.nominated_node)
        any_unbound = self.waiting or self.in_pre_bind
        return (
            *(self._spare_unbound(failure.effects, now_ns) if any_unbound else failure.effects),
            event,
            PatchPodStatus(name, failure.reason, failure.message, failure.nominated_node),
        )

    def _spare_unbound(self, effects: tuple[Effect, ...], now_ns: int) -> Iterator[Effect]:
        """Return the victims that are at Permit or PreBind to the queue, instead of deleting them.

        Source: kubernetes pkg/scheduler/framework/preemption/executor.go (``PreemptPod``).
        """
        minor = next(iter(self._frameworks.values())).handle.minor
        in_memory = enabled("PreemptionInMemory", minor)
        spared: set[PodName] = set()
        for effect in effects:
            match effect:
                case EvictPod(victim) if binding := self.waiting.reject(victim.uid):
                    spared.add(victim)
                    self._spare(victim.uid)
                    status = _PREEMPTED_AT_PERMIT if in_memory else _REJECTED_AT_PERMIT
                    yield from self._abandon_binding(binding, _failure_of(status), now_ns).effects
                case EvictPod(victim) if in_memory and victim.uid in self.in_pre_bind:
                    spared.add(victim)
                    self.in_pre_bind[victim.uid]()
                case RecordEvent(victim, message=text) if in_memory and victim in spared:
                    yield attrs.evolve(effect, message=f"{text} (in kube-scheduler memory).")
                case _:
                    yield effect

    def _spare(self, victim: str) -> None:
        """Retry the pods whose last victim stays, since no deletion will wake them."""
        for preemption in filter(None, map(preemption_of, self._frameworks.values())):
            for uid in preemption.preemptions.spare(victim):
                self._queue.activate(uid)


def _without_post_filters(framework: Framework, error: FitError) -> PostFilterResult | None:
    """Return the result for a pod that no PostFilter plugin can help; None for other pods."""
    if not framework.plugins.post_filter or not error.node_count:
        return PostFilterResult("")
    # DefaultPreemption would find no candidate, and end the nomination of a pod that may preempt.
    return None if error.may_preempt else PostFilterResult("" if error.pod.needs.preempts else None)


def _nominate(binding: Binding) -> tuple[Effect, ...]:
    """Return the effect that announces a slow binding in the pod's status, unless that is done.

    An autoscaler then leaves the node alone, and a restarted scheduler keeps the room (KEP-5278).
    """
    minor = binding.framework.handle.minor
    if binding.nominated or not enabled("NominatedNodeNameForExpectation", minor):
        return ()
    binding.nominated = True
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


def _note(message: str) -> str:
    """Return a message, cut to the maximum length in Events.

    Source: ``truncateMessage``.
    """
    if len(message.encode()) <= NOTE_BYTES_MAX:
        return message
    cut = message.encode()[: NOTE_BYTES_MAX - 4].decode(errors="ignore")
    return f"{cut} ..."


def _failure_of(status: Status) -> _Failure:
    if not status.rejected:
        return _Failure(reason="SchedulerError", message=status.message)
    pending = status.code is Code.PENDING
    plugins = frozenset((status.plugin,)) - {""}
    return _Failure(
        reason="Unschedulable",
        message=status.message,
        rejected_by=frozenset() if pending else plugins,
        pending_by=plugins if pending else frozenset(),
    )


def _pod_name_of(pod: PodInfo) -> PodName:
    return PodName(pod.namespace, pod.name, pod.uid)
