"""DefaultPreemption: evicts less important pods from a node to make room for a pod.

Sources: kubernetes pkg/scheduler/framework/preemption/preemption.go,
pkg/scheduler/framework/plugins/defaultpreemption/default_preemption.go.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from kactors.api.features import enabled
from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.scheduler.cache import Cache
from kactors.scheduler.effects import Effect, EvictPod, PatchPodStatus, PodName, RecordEvent
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import (
    Code,
    NodeStatuses,
    PostFilterPlugin,
    PostFilterResult,
    PreEnqueuePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.victims import (
    NO_VICTIMS,
    Candidate,
    Room,
    Victims,
    best_candidate,
    select_victims,
)
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.requirements import Requirements

#: The reason counted for nodes that refuse the pod whatever other pods are there.
NOT_HELPFUL: Final = "Preemption is not helpful for scheduling"
#: The beginning of the error for a node that only an extender has rejected.
_NO_VICTIM_NEEDED: Final = "expected at least one victim pod"


class DefaultPreemption(PreEnqueuePlugin, PostFilterPlugin):
    """Chooses the node where preemption does the least harm.

    The pod is not scheduled again before its victims are gone or terminating.

    Attributes:
        preemptions: the preemptions whose victims are still to go.
        min_percentage, min_absolute: the number of candidates that are enough: the larger of a
            percentage
            of the nodes and a number.
    """

    name = "DefaultPreemption"

    #: Maximum kinds of pods whose preemption results are cached.
    KEPT_MAX: Final = 16

    WAITING: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE,
        ("waiting for the preemption for this pod to be finished",),
        name,
    )

    def __init__(self, args: Object | None, handle: Handle) -> None:
        args = args or {}
        percentage = args.get("minCandidateNodesPercentage")
        absolute = args.get("minCandidateNodesAbsolute")
        self.min_percentage: int = 10 if percentage is None else percentage
        self.min_absolute: int = 100 if absolute is None else absolute
        self.preemptions = Preemptions(handle.cache)
        self._known: dict[Requirements, dict[NodeInfo, tuple[int, Candidate | Status]]] = {}
        self._handle = handle

    def pre_enqueue(self, pod: PodInfo, /) -> Status | None:
        """Reject a pod while its victims are being evicted."""
        return self.WAITING if self.preemptions.goes_on(pod.uid) else None

    def post_filter(
        self, state: CycleState, pod: PodInfo, statuses: NodeStatuses, /
    ) -> PostFilterResult | Status:
        """Choose victims, and nominate the pod to their node."""
        result = self.find(state, pod, statuses)
        return self.decide(pod, result) if isinstance(result, list) else result

    def find(
        self, state: CycleState, pod: PodInfo, statuses: NodeStatuses
    ) -> list[Candidate] | PostFilterResult | Status:
        """Return the nodes where preemption helps; if there are none, return the reason."""
        objection = self._objection(pod, statuses)
        if objection:
            return Status(Code.UNSCHEDULABLE, (f"preemption: {objection}",), self.name)
        candidates = self._search(state, pod, statuses)
        if isinstance(candidates, list) and (own := self._awaited(state, pod, statuses)):
            # It wins ties. Each new nomination retries the waiting pods, so they would never rest.
            return [own, *(other for other in candidates if other.node != own.node)]
        return candidates

    def _awaited(self, state: CycleState, pod: PodInfo, statuses: NodeStatuses) -> Candidate | None:
        """Return the pod's nominated node, if all its victims there are terminating already."""
        name = self._handle.nominator.node_of(pod.uid)
        node = self._handle.snapshot.get(name) if name else None
        if node is None or statuses.get(name).code is not Code.UNSCHEDULABLE:
            return None
        own = self.candidate(state, pod, node, self._handle.view.all_of("PodDisruptionBudget"))
        if isinstance(own, Candidate) and all(victim.terminating for victim in own.victims.pods):
            return own
        return None

    def _search(
        self, state: CycleState, pod: PodInfo, statuses: NodeStatuses
    ) -> list[Candidate] | PostFilterResult:
        nodes = self._handle.snapshot.nodes
        if state.shortcut is not None:
            best = state.shortcut.least_harm(self, state, pod, statuses)
            if isinstance(best, Candidate):
                return [best]
            if best is not None:
                return _no_candidates(len(nodes), best)
        possible: Sequence[NodeInfo] = nodes
        every = len(statuses) == len(nodes)
        if not every or any(count.code is not Code.UNSCHEDULABLE for count in statuses.counts()):
            names = statuses.with_code(Code.UNSCHEDULABLE, [node.name for node in nodes])
            possible = [node for node in nodes if node.name in names] if names else ()
        hopeless = len(nodes) - len(possible)
        failures = {NOT_HELPFUL: hopeless} if hopeless else {}
        candidates = self._find_candidates(state, pod, possible, statuses, failures)
        return candidates or _no_candidates(len(nodes), failures)

    def decide(self, pod: PodInfo, candidates: Sequence[Candidate]) -> PostFilterResult:
        """Choose the best candidate, and return the effects of the preemption."""
        best = best_candidate(candidates)
        self.preemptions.begin(pod.uid, (victim.uid for victim in best.victims.pods))
        message = ""
        if enabled("PreemptionMessage", self._handle.minor):
            message = (
                f"preemption: found a potential placement for pod on node {best.node}, "
                f"preempting {len(best.victims.pods)} victims"
            )
        return PostFilterResult(best.node, tuple(self._effects(pod, best)), message)

    def post_filter_failed(self, uid: str, /) -> None:
        """Allow a pod to be retried whose victims could not be evicted."""
        self.preemptions.end(uid)

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to deleted pods: a pod waits until all of its victims are gone."""
        pod = ClusterEvent(EventResource.POD, Action.DELETE)
        node = ClusterEvent(EventResource.NODE, Action.ADD | Action.UPDATE_NODE_TAINT)
        # The pods of a preempting group wait for no other plugin, so none would report new room.
        events = (pod, node) if self._handle.profile.gangs else (pod,)
        return [PluginEvent(event, self._unless_evicting) for event in events]

    def _unless_evicting(self, pod: PodInfo, _old: object, _new: object) -> Hint:
        return Hint.SKIP if self.preemptions.goes_on(pod.uid) else Hint.QUEUE

    def _objection(self, pod: PodInfo, statuses: NodeStatuses) -> str:
        """Return why a pod must not preempt others now; empty if it may."""
        if not pod.needs.preempts:
            return "not eligible due to preemptionPolicy=Never."
        nominated = self._handle.nominator.node_of(pod.uid) or pod.nominated_node_name
        if not nominated:
            return ""
        if statuses.get(nominated).code is Code.UNSCHEDULABLE_AND_UNRESOLVABLE:
            return ""
        node = self._handle.snapshot.get(nominated)
        if node is not None and any(
            other.priority < pod.priority and _is_terminating_by_preemption(other)
            for other in node.pods.values()
        ):
            return "not eligible due to a terminating pod on the nominated node."
        return ""

    def wanted(self, possible: int) -> int:
        """Return the number of candidates after which the search ends."""
        return min(max(possible * self.min_percentage // 100, self.min_absolute), possible)

    def start(self, possible: int) -> int:
        """Return the index of the node at which the search begins."""
        return self._handle.chance.below(possible)

    def _find_candidates(
        self,
        state: CycleState,
        pod: PodInfo,
        possible: Sequence[NodeInfo],
        statuses: NodeStatuses,
        failures: dict[str, int],
    ) -> list[Candidate]:
        """Search for candidates from a random node on; record why other nodes are unsuitable."""
        count = len(possible)
        if not count:
            return []
        if all(priority >= pod.priority for priority in self._handle.cache.priorities):
            failures[NO_VICTIMS.message] = count  # There are no victims anywhere.
            return []
        budgets = self._handle.view.all_of("PodDisruptionBudget")
        wanted, start = self.wanted(count), self.start(count)
        profile = self._handle.profile
        room = Room.of(profile, state, pod)
        harmless: list[Candidate] = []
        violating: list[Candidate] = []
        # Where only room matters the answer is the same until something changes on the node.
        known = {} if room is None or budgets else self._known_of(pod)
        waited_for = self._handle.nominator.versions
        for offset in range(count):
            node = possible[(start + offset) % count]
            version, candidate = known.get(node, _NOTHING)
            if version != node.version or node.name in waited_for:
                alone = room is not None and room.matters_alone(statuses.get(node.name))
                candidate = self.candidate(state, pod, node, budgets, room if alone else None)
                if room is not None and node.name not in waited_for:
                    known[node] = node.version, candidate
            if isinstance(candidate, Candidate):
                chosen = violating if candidate.victims.violations else harmless
                if len(chosen) < wanted:
                    chosen.append(candidate)
                else:  # matters only if no candidate at all is wanted
                    failures[NOT_HELPFUL] = failures.get(NOT_HELPFUL, 0) + 1
                if harmless and len(harmless) + len(violating) >= wanted:
                    break
            else:
                for reason in candidate.reasons:
                    failures[reason] = failures.get(reason, 0) + 1
        return harmless + violating

    def _known_of(self, pod: PodInfo) -> dict[NodeInfo, tuple[int, Candidate | Status]]:
        """Return the cached results for pods with equal requests, by node and with its version."""
        known = self._known.get(pod.needs)
        if known is None:
            if len(self._known) >= self.KEPT_MAX:
                self._known.clear()
            known = self._known[pod.needs] = {}
        return known

    def candidate(
        self,
        state: CycleState,
        pod: PodInfo,
        node: NodeInfo,
        budgets: Sequence[Object],
        room: Room | None = None,
    ) -> Candidate | Status:
        """Return the victims on a node; if preemption does not help there, return the reason.

        Args:
            state: the state of the pod's cycle.
            pod: the pod that needs room.
            budgets: all ``PodDisruptionBudget`` objects.
            room: the total requests on each node, if only resources are relevant.
        """
        victims: Victims | Status = NO_VICTIMS
        if room is not None:
            victims = room.select_victims(node, budgets)
        elif any(other.priority < pod.priority for other in node.pods.values()):
            profile = self._handle.profile
            victims = select_victims(profile, state.clone(), pod, node.clone(), budgets)
        if isinstance(victims, Status):
            return victims
        if not victims.pods:
            text = f'{_NO_VICTIM_NEEDED} on node "{node.name}"'
            return Status(Code.ERROR, (text,))
        return Candidate(node.name, victims)

    def _effects(self, pod: PodInfo, best: Candidate) -> list[Effect]:
        """Return the effects: remove less important pods' nominations, and evict the victims."""
        is_idle = enabled("SkipTerminatingVictims", self._handle.minor) and all(
            victim.terminating for victim in best.victims.pods
        )
        effects: list[Effect] = [
            PatchPodStatus(
                PodName(other.namespace, other.name, other.uid), "", "", nominated_node=""
            )
            for other in self._handle.nominator.pods_of(best.node)
            if other.priority < pod.priority and not is_idle
        ]
        message = f"Preempted by pod {pod.uid} on node {best.node}"
        for victim in best.victims.pods:
            name = PodName(victim.namespace, victim.name, victim.uid)
            condition = (
                f"{pod.needs.scheduler_name}: preempting to accommodate a higher priority pod"
            )
            effects.append(EvictPod(name, condition, pod.uid))
            effects.append(RecordEvent(name, "Normal", "Preempted", "Preempting", message))
        return effects


_NOTHING: Final = (-1, NO_VICTIMS)


def preemption_of(framework: Framework) -> DefaultPreemption | None:
    """Return the plugin that preempts, unless a profile has disabled it at PostFilter."""
    plugins = framework.plugins.post_filter
    return next((plugin for plugin in plugins if isinstance(plugin, DefaultPreemption)), None)


def _no_candidates(nodes: int, failures: Mapping[str, int]) -> PostFilterResult:
    """Return the result if preemption helps on no node, with the number of nodes by reason."""
    if errors := sorted(reason for reason in failures if reason.startswith(_NO_VICTIM_NEEDED)):
        text = errors[0] if len(errors) == 1 else f"[{', '.join(errors)}]"
        return PostFilterResult(None, message=f"preemption: {text}")
    listed = sorted(f"{count} {reason}" for reason, count in failures.items())
    message = f"preemption: 0/{nodes} nodes are available: {', '.join(listed)}."
    return PostFilterResult("", message=message)


def _is_terminating_by_preemption(pod: PodInfo) -> bool:
    condition = get_condition(pod.pod, "DisruptionTarget")
    return (
        pod.terminating
        and condition is not None
        and condition.get("status") == "True"
        and condition.get("reason") == "PreemptionByScheduler"
    )


class Preemptions:
    """The victims of each preempting pod, until all of them are gone or terminating.

    Upstream records completed writes. Here the watch shows their effect, so only failed writes have
    to be reported.

    A preemption is decided at once, and carried out by many writes. Were the pod that needs the
    room tried again after the first of them, its other victims would not look evicted yet, and it
    would choose further victims on other nodes.

    Sources: KEP-4832, kubernetes pkg/scheduler/framework/preemption/executor.go
    (``IsPodRunningPreemption``).
    """

    def __init__(self, cache: Cache) -> None:
        self._cache = cache
        self._victims: dict[str, tuple[str, ...]] = {}
        self._look_at = 128

    def __len__(self) -> int:
        """Return the number of pods that wait for their victims."""
        return len(self._victims)

    def begin(self, uid: str, victims: Iterable[str]) -> None:
        """Record the victims of a pod."""
        if len(self._victims) >= self._look_at:  # pods may be gone before their victims are
            for victim in tuple(self._victims):
                self.goes_on(victim)
            self._look_at = 128 + 2 * len(self._victims)
        self._victims[uid] = tuple(filter(self._cache.pod, victims))

    def end(self, uid: str) -> None:
        """Remove a pod whose victims are gone; no error if it is unknown."""
        self._victims.pop(uid, None)

    def spare(self, victim: str) -> list[str]:
        """Stop waiting for a victim that goes back to the queue; return who waits for no other."""
        waiting = [uid for uid, victims in self._victims.items() if victim in victims]
        for uid in waiting:
            self._victims[uid] = tuple(other for other in self._victims[uid] if other != victim)
        return [uid for uid in waiting if not self.goes_on(uid)]

    def goes_on(self, uid: str) -> bool:
        """Return whether a victim of this pod still exists and is not terminating."""
        victims = self._victims.get(uid)
        if victims is None:
            return False
        # They are evicted in this order: until it is done, the last of them is still there.
        for victim in reversed(victims):
            known = self._cache.pod(victim)
            if known is not None and not known.terminating:
                return True
        del self._victims[uid]
        return False
