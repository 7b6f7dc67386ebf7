"""The scheduling cycle of a pod group: enough of its pods get nodes, or none does.

All pods are tried one after the other on one state of the cluster, each beside those before it. So
two groups never hold half of what the other needs, as they would if their pods waited for each
other on their nodes.

Source: kubernetes pkg/scheduler/schedule_one_podgroup.go.
"""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

import attrs

from kactors.api.objects import replaced
from kactors.scheduler.algorithm import FitError
from kactors.scheduler.binding import Binding
from kactors.scheduler.effects import Effect
from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Code, Status
from kactors.scheduler.plugins.default_preemption import DefaultPreemption
from kactors.scheduler.plugins.gang_scheduling import GangScheduling
from kactors.scheduler.plugins.victims import Candidate, best_candidate
from kactors.scheduler.pod_groups import group_of
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.nominator import QueuedPod

if TYPE_CHECKING:
    from kactors.scheduler.schedule_one import ScheduleOne, SchedulingAttempt

Refusal = FitError | CycleError | Status


@attrs.define
class _Trial:
    """A placement of a group's pods, which is in the cache until it is undone.

    Attributes:
        candidates: the victims that make room for a pod, by its uid.
        removed: the victims that were taken out of the cache, each with whether it was assumed.
    """

    bindings: list[Binding] = attrs.field(factory=list)
    refused: dict[str, Refusal] = attrs.field(factory=dict)
    candidates: dict[str, Candidate] = attrs.field(factory=dict)
    removed: list[tuple[PodInfo, bool]] = attrs.field(factory=list)


class GroupCycle:
    """One attempt to schedule the pending pods of a group.

    Args:
        cycles: carries out the steps of an attempt.
        framework: the pods' profile.
        queued: the pods, the most important first.
    """

    def __init__(
        self,
        cycles: "ScheduleOne",
        framework: Framework,
        gangs: GangScheduling,
        queued: Sequence[QueuedPod],
    ) -> None:
        self._cycles = cycles
        self._framework = framework
        self._queued = queued
        self._handle = handle = framework.handle
        pod = queued[0].pod
        self._members = handle.groups.members(pod.namespace, group_of(pod))
        self._placed = [known for known in map(handle.cache.pod, self._members) if known]
        self._minimum = gangs.minimum(pod)
        self._key = gangs.topology_key(pod)
        self._nominations = [
            (member.pod, node)
            for member in queued
            if (node := handle.nominator.node_of(member.pod.uid))
        ]

    def run(self, now_ns: int) -> "list[SchedulingAttempt]":
        """Return the result for each pod."""
        everyone, needed = len(self._queued), max(self._minimum - len(self._placed), 1)
        domains = self._domains()
        best: _Trial | None = None
        # A domain for all pods is better than an earlier one that only has room for the minimum.
        for wanted in (everyone, needed) if self._key and needed < everyone else (needed,):
            for domain in domains:
                trial = self._try(domain, wanted)
                if len(trial.bindings) >= wanted:
                    return list(self._accept(trial, now_ns))
                self._undo(trial)
                best = trial if best is None or len(trial.bindings) > len(best.bindings) else best
        preemption = self._framework.plugins.get(DefaultPreemption.name)
        if isinstance(preemption, DefaultPreemption) and self._has_possible_victims():
            for domain in domains:
                trial = self._try(domain, needed, preemption)
                self._undo(trial)
                if len(trial.bindings) >= needed:
                    return list(self._preempt(trial, preemption, now_ns))
        return list(self._refuse(best or _Trial(), now_ns))

    def _domains(self) -> list[str | None]:
        """Return the values of the topology key that the group may use; None if it has no key."""
        if not self._key:
            return [None]
        snapshot = self._handle.cache.snapshot()
        # Pods that have a node, or have preempted others, commit the group to their domain.
        placed = [snapshot.get(pod.node_name) for pod in self._placed]
        nominated = [snapshot.get(name) for _, name in self._nominations]
        nodes = [node for node in placed or (*nominated, *snapshot.nodes) if node is not None]
        values = dict.fromkeys(node.known.labels.get(self._key) for node in nodes)
        return [value for value in values if value is not None]

    def _has_possible_victims(self) -> bool:
        highest = max(member.pod.priority for member in self._queued)
        return any(priority < highest for priority in self._handle.cache.priorities)

    # -- trials ----------------------------------------------------------------------------

    def _try(
        self, domain: str | None, wanted: int, preemption: DefaultPreemption | None = None
    ) -> _Trial:
        """Place as many pods as possible; with ``preemption``, as if their victims were gone."""
        trial = _Trial()
        for member in self._queued:
            pod = member.pod if domain is None else _confined(member.pod, self._key, domain)
            state = CycleState()
            choice = self._choose(member, pod, state)
            if preemption and isinstance(choice, FitError) and len(trial.bindings) < wanted:
                if self._remove_victims(trial, preemption, state, choice):
                    choice = self._choose(member, pod, CycleState())
                if not isinstance(choice, Binding) and pod.uid in trial.candidates:
                    self._restore(trial, len(trial.candidates.pop(pod.uid).victims.pods))
            if isinstance(choice, Binding):
                trial.bindings.append(choice)
                continue
            trial.refused[pod.uid] = choice
            # The only trial without a domain goes on, so that each pod learns its own reason.
            if (domain or preemption) and len(self._queued) - len(trial.refused) < wanted:
                break
        return trial

    def _choose(self, member: QueuedPod, pod: PodInfo, state: CycleState) -> Binding | Refusal:
        try:
            return self._cycles.choose(self._framework, member, pod, state)
        except (FitError, CycleError) as error:
            return error

    def _remove_victims(
        self, trial: _Trial, preemption: DefaultPreemption, state: CycleState, error: FitError
    ) -> bool:
        """Take the victims for one pod out of the cache; return whether there are any."""
        try:
            result = preemption.find(state, error.pod, error.statuses) if error.may_preempt else ()
        except CycleError:
            return False
        if not isinstance(result, list):
            return False
        candidate, cache = best_candidate(result), self._handle.cache
        if any(victim.uid in self._members for victim in candidate.victims.pods):
            return False
        trial.candidates[error.pod.uid] = candidate
        for victim in candidate.victims.pods:
            is_assumed = cache.is_assumed(victim.uid)
            trial.removed.append((cache.remove_pod(victim.uid) or victim, is_assumed))
        return True

    def _undo(self, trial: _Trial) -> None:
        for binding in reversed(trial.bindings):
            self._cycles.take_back(binding)
        self._restore(trial, len(trial.removed))
        for pod, node in self._nominations:
            self._handle.nominator.nominate(pod, node)

    def _restore(self, trial: _Trial, count: int) -> None:
        """Put the latest victims back into the cache."""
        cache = self._handle.cache
        for _ in range(count):
            victim, was_assumed = trial.removed.pop()
            (cache.assume if was_assumed else cache.add_pod)(victim)

    # -- results ---------------------------------------------------------------------------

    def _accept(self, trial: _Trial, now_ns: int) -> "Iterator[SchedulingAttempt]":
        for binding in trial.bindings:
            yield self._cycles.finish(binding, now_ns)
        for member in self._queued:
            if member.pod.uid in trial.refused:
                yield self._cycles.refuse(member, trial.refused[member.pod.uid], now_ns)

    def _preempt(
        self, trial: _Trial, preemption: DefaultPreemption, now_ns: int
    ) -> "Iterator[SchedulingAttempt]":
        """Evict the victims, and nominate the pods, which wait until all victims are going."""
        victims = tuple(
            victim.uid
            for candidate in trial.candidates.values()
            for victim in candidate.victims.pods
        )
        nodes = {binding.pod.uid: binding.pod.node_name for binding in trial.bindings}
        text = f"the pod group waits for the preemption of {len(victims)} pods"
        status = Status(Code.UNSCHEDULABLE, (text,), DefaultPreemption.name)
        for member in self._queued:
            pod, effects = member.pod, tuple[Effect, ...]()
            if pod.uid in trial.candidates:
                effects = preemption.decide(pod, [trial.candidates[pod.uid]]).effects
            preemption.preemptions.begin(pod.uid, victims)
            yield self._cycles.refuse(member, status, now_ns, nodes.get(pod.uid), effects)

    def _refuse(self, trial: _Trial, now_ns: int) -> "Iterator[SchedulingAttempt]":
        fitting = len(trial.bindings) + len(self._placed)
        text = f"the pod group needs {self._minimum} pods at once, and {fitting} of them fit"
        if self._key:
            text = f"no value of the node label {self._key} has room for the pod group"
        status = Status(Code.UNSCHEDULABLE, (f"{text}: none is scheduled",), GangScheduling.name)
        for member in sorted(self._queued, key=lambda member: member.pod.uid not in trial.refused):
            yield self._cycles.refuse(member, trial.refused.get(member.pod.uid, status), now_ns)


def _confined(pod: PodInfo, key: str, value: str) -> PodInfo:
    """Return a pod that fits only on nodes with a label, so that all plugins see the domain."""
    selector = pod.pod["spec"].get("nodeSelector") or {}
    if selector.get(key, value) != value:
        selector = {**selector, f"{key} in conflict": value}  # no node has this label
    return PodInfo.of(replaced(pod.pod, {**selector, key: value}, "spec", "nodeSelector"))
