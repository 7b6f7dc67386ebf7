"""The scheduling cycle of a pod group: enough of its pods get nodes, or none does.

All pods are tried one after the other on one state of the cluster, each beside those before it. So
two groups never hold half of what the other needs, as they would if their pods waited for each
other on their nodes.

Source: kubernetes pkg/scheduler/schedule_one_podgroup.go.
"""

from collections.abc import Container, Iterator, Mapping, Sequence

import attrs

from kactors.api.objects import replaced
from kactors.scheduler.algorithm import FitError
from kactors.scheduler.binding import Binding
from kactors.scheduler.effects import Effect
from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Code, Status
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.default_preemption import DefaultPreemption, preemption_of
from kactors.scheduler.plugins.gang_scheduling import GangScheduling
from kactors.scheduler.plugins.resource_scores import most_allocated
from kactors.scheduler.plugins.victims import Candidate, best_candidate
from kactors.scheduler.pod_groups import group_of
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.nominator import QueuedPod
lazy from kactors.scheduler.schedule_one import ScheduleOne, SchedulingAttempt

Refusal = FitError | CycleError | Status


@attrs.define
class Trial:
    """A placement of a group's pods, which is in the cache until it is undone.

    Attributes:
        candidates: the victims that make room for a pod, by its uid.
        removed: the victims that were taken out of the cache, each with whether it was assumed.
    """

    bindings: list[Binding] = attrs.field(factory=list)
    refused: dict[str, Refusal] = attrs.field(factory=dict)
    candidates: dict[str, Candidate] = attrs.field(factory=dict)
    removed: list[tuple[PodInfo, bool]] = attrs.field(factory=list)

    @property
    def victims(self) -> tuple[str, ...]:
        """The UIDs of all victims."""
        candidates = self.candidates.values()
        return tuple(victim.uid for candidate in candidates for victim in candidate.victims.pods)


class GroupCycle:
    """One attempt to schedule the pending pods of a group.

    Args:
        cycles: carries out the steps of an attempt.
        framework: the pods' profile.
        queued: the pods, the most important first.

    Attributes:
        pods: the pending pods.
    """

    def __init__(
        self,
        cycles: "ScheduleOne",
        framework: Framework,
        gangs: GangScheduling,
        queued: Sequence[QueuedPod],
    ) -> None:
        self._cycles = cycles
        self.framework = framework
        self._queued = queued
        self.pods = [member.pod for member in queued]
        self._best = Trial()  # of the trials that have failed, for their reasons
        self._rejected_by: set[str] = set()  # in any domain, since each may get room
        self._may_preempt = True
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
        if trial := self.place({}, None, self._members):
            return list(self.accept(trial, now_ns))
        if (preemption := preemption_for(self.framework, self.pods)) and (
            trial := self.place({}, preemption, self._members)
        ):
            self.undo(trial)
            return list(self.preempt(trial, preemption, trial.victims, now_ns))
        fitting = len(self._best.bindings) + len(self._placed)
        text = f"the pod group needs {self._minimum} pods at once, and {fitting} of them fit"
        if self._key:
            text = f"no value of the node label {self._key} has room for the pod group"
        return list(self.refuse(f"{text}: none is scheduled", self.awaits_victims(), now_ns))

    def awaits_victims(self) -> bool:
        """Return whether a less important pod is terminating on a nominated node."""
        return any(
            other.terminating and other.priority < pod.priority
            for pod, name in self._nominations
            if (node := self._handle.snapshot.get(name)) is not None
            for other in node.pods.values()
        )

    def place(
        self,
        within: Mapping[str, str],
        preemption: DefaultPreemption | None,
        spared: Container[str],
    ) -> Trial | None:
        """Put enough pods into the cache; return None, and change nothing, if too few fit.

        Args:
            within: labels that the nodes must have, from the groups above this one.
            preemption: if given, victims are taken out of the cache to make room.
            spared: the UIDs of pods that must not be victims.
        """
        everyone, needed = len(self._queued), max(self._minimum - len(self._placed), 1)
        domains = domains_of(self._handle, self._key, within, self._placed, self.pods)
        # A domain for all pods is better than an earlier one that only has room for the minimum.
        tries_all = self._key and needed < everyone and preemption is None
        for wanted in (everyone, needed) if tries_all else (needed,):
            for domain in domains:
                trial = self._try(domain, wanted, preemption, spared)
                if len(trial.bindings) >= wanted:
                    return trial
                self.undo(trial)
                is_better = len(trial.bindings) > len(self._best.bindings) or not self._best.refused
                if preemption is None and is_better:
                    self._best = trial
        return None

    # -- trials ----------------------------------------------------------------------------

    def _try(
        self,
        domain: Mapping[str, str],
        wanted: int,
        preemption: DefaultPreemption | None,
        spared: Container[str],
    ) -> Trial:
        """Place as many pods as possible; with ``preemption``, as if their victims were gone."""
        trial = Trial()
        for member in self._queued:
            pod = _confined(member.pod, domain) if domain else member.pod
            state = CycleState()
            choice = self._choose(member, pod, state)
            if preemption and isinstance(choice, FitError) and len(trial.bindings) < wanted:
                if self._remove_victims(trial, preemption, state, choice, spared):
                    choice = self._choose(member, pod, CycleState())
                if not isinstance(choice, Binding) and pod.uid in trial.candidates:
                    self._restore(trial, len(trial.candidates.pop(pod.uid).victims.pods))
            if isinstance(choice, Binding):
                trial.bindings.append(choice)
                continue
            trial.refused[pod.uid] = choice
            if domain and isinstance(choice, FitError):
                self._rejected_by |= choice.rejected_by
            # The only trial without a domain goes on, so that each pod learns its own reason.
            if (domain or preemption) and len(self._queued) - len(trial.refused) < wanted:
                break
        return trial

    def _choose(self, member: QueuedPod, pod: PodInfo, state: CycleState) -> Binding | Refusal:
        try:
            return self._cycles.choose(self.framework, member, pod, state)
        except (FitError, CycleError) as error:
            return error

    def _remove_victims(
        self,
        trial: Trial,
        preemption: DefaultPreemption,
        state: CycleState,
        error: FitError,
        spared: Container[str],
    ) -> bool:
        """Take the victims for one pod out of the cache; return whether there are any."""
        if not self._may_preempt:
            return False
        try:
            result = preemption.find(state, error.pod, error.statuses) if error.may_preempt else ()
        except CycleError:
            return False
        if isinstance(result, Status) and error.pod.needs.preempts:
            # Its victims are still terminating, so no pod may evict more, in any domain.
            self._may_preempt = False
        if not isinstance(result, list):
            return False
        candidate, cache = best_candidate(result), self._handle.cache
        if any(victim.uid in spared for victim in candidate.victims.pods):
            return False
        trial.candidates[error.pod.uid] = candidate
        for victim in candidate.victims.pods:
            is_assumed = cache.is_assumed(victim.uid)
            trial.removed.append((cache.remove_pod(victim.uid) or victim, is_assumed))
        return True

    def undo(self, trial: Trial) -> None:
        """Take a trial's pods out of the cache, and put its victims back."""
        for binding in reversed(trial.bindings):
            self._cycles.take_back(binding)
        self._restore(trial, len(trial.removed))
        for pod, node in self._nominations:
            self._handle.nominator.nominate(pod, node)

    def _restore(self, trial: Trial, count: int) -> None:
        """Put the latest victims back into the cache."""
        cache = self._handle.cache
        for _ in range(count):
            victim, was_assumed = trial.removed.pop()
            (cache.assume if was_assumed else cache.add_pod)(victim)

    # -- results ---------------------------------------------------------------------------

    def accept(self, trial: Trial, now_ns: int) -> "Iterator[SchedulingAttempt]":
        """Bind the pods that a trial has placed, and refuse the others."""
        for binding in trial.bindings:
            yield self._cycles.finish(binding, now_ns)
        for member in self._queued:
            if member.pod.uid in trial.refused:
                yield self._cycles.refuse(member, trial.refused[member.pod.uid], now_ns)

    def preempt(
        self, trial: Trial, preemption: DefaultPreemption, victims: tuple[str, ...], now_ns: int
    ) -> "Iterator[SchedulingAttempt]":
        """Evict a trial's victims, and nominate the pods, which wait for all of ``victims``."""
        nodes = {binding.pod.uid: binding.pod.node_name for binding in trial.bindings}
        text = f"the pod group waits for the preemption of {len(victims)} pods"
        status = Status(Code.UNSCHEDULABLE, (text,), DefaultPreemption.name)
        for member in self._queued:
            pod, effects = member.pod, tuple[Effect, ...]()
            if pod.uid in trial.candidates:
                effects = preemption.decide(pod, [trial.candidates[pod.uid]]).effects
            preemption.preemptions.begin(pod.uid, victims)
            yield self._cycles.refuse(member, status, now_ns, nodes.get(pod.uid), effects)

    def refuse(self, text: str, keeps_nodes: bool, now_ns: int) -> "Iterator[SchedulingAttempt]":
        """Refuse all pods for a reason of the group, unless they have their own."""
        refused = self._best.refused
        status = Status(Code.UNSCHEDULABLE, (text,), GangScheduling.name)
        nominated = None if keeps_nodes or not self._nominations else ""
        for member in sorted(self._queued, key=lambda member: member.pod.uid not in refused):
            why = refused.get(member.pod.uid, status)
            if self._rejected_by and isinstance(why, FitError):
                why.rejected_by |= self._rejected_by
            yield self._cycles.refuse(member, why, now_ns, nominated)


def preemption_for(framework: Framework, pods: Sequence[PodInfo]) -> DefaultPreemption | None:
    """Return the plugin that preempts, if a profile has it and some pod could be a victim."""
    highest = max(pod.priority for pod in pods)
    has_victims = any(priority < highest for priority in framework.handle.cache.priorities)
    return preemption_of(framework) if has_victims else None


def domains_of(
    handle: Handle,
    key: str,
    within: Mapping[str, str],
    running: Sequence[PodInfo],
    pending: Sequence[PodInfo],
) -> list[Mapping[str, str]]:
    """Return the labels of each topology domain that a group may use, the best first.

    As upstream's placement score of NodeResourcesFit, this prefers the domain that is fullest with
    the group, so that empty domains remain for larger groups.

    Args:
        key: the group's topology key; without one, ``within`` is the only domain.
        within: labels that the nodes must have.
    """
    if not key:
        return [within]
    snapshot = handle.cache.snapshot()
    # Pods that have a node, or have preempted others, commit the group to their domain.
    names = [pod.node_name for pod in running] or [
        handle.nominator.node_of(pod.uid) for pod in pending
    ]
    nodes = [node for node in map(snapshot.get, dict.fromkeys(names)) if node is not None]
    values = dict.fromkeys(node.known.labels.get(key) for node in nodes)
    if not running:
        values |= dict.fromkeys(_fullest_first(snapshot.nodes, key, within, pending))
    return [
        {**within, key: value}
        for value in values
        if value is not None and within.get(key, value) == value
    ]


def _fullest_first(
    nodes: Sequence[NodeInfo], key: str, within: Mapping[str, str], pods: Sequence[PodInfo]
) -> list[str]:
    """Return the values of a label by the requested share of CPU and memory, with some pods."""
    cpu = sum(pod.needs.requests.cpu_milli for pod in pods)
    memory = sum(pod.needs.requests.memory_bytes for pod in pods)
    totals: dict[str, list[int]] = {}
    for node in nodes:
        labels, allocatable = node.known.labels, node.known.allocatable
        if key in labels and (not within or within.items() <= labels.items()):
            total = totals.setdefault(labels[key], [cpu, 0, memory, 0])
            total[0] += node.cpu_milli
            total[1] += allocatable.cpu_milli
            total[2] += node.memory_bytes
            total[3] += allocatable.memory_bytes

    def rank(value: str) -> tuple[bool, int]:
        used_cpu, all_cpu, used_memory, all_memory = totals[value]
        score = most_allocated(used_cpu, all_cpu) + most_allocated(used_memory, all_memory)
        return used_cpu > all_cpu or used_memory > all_memory, -(score // 2)

    return sorted(totals, key=rank)


def _confined(pod: PodInfo, domain: Mapping[str, str]) -> PodInfo:
    """Return a pod that fits only on nodes with some labels, so that all plugins see the domain."""
    selector = dict(pod.pod["spec"].get("nodeSelector") or {})
    for key, value in domain.items():
        if selector.setdefault(key, value) != value:
            selector[f"{key} in conflict"] = value  # no node has this label
    return PodInfo.of(replaced(pod.pod, selector, "spec", "nodeSelector"))
