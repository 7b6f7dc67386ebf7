"""Both forms of the algorithm side by side, in a cluster in which anything may happen."""

import copy

import pytest

from kactors.api.objects import Object
from kactors.runtime.random import Random, stream
from kactors.scheduler.algorithm import FitError, ScalarAlgorithm, Suggestion
from kactors.scheduler.config import Profile
from kactors.scheduler.effects import EvictPod
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework, Registry
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.algorithm import VectorAlgorithm
from tests.scheduler.making import Surroundings
from tests.scheduler.vector import storage_shapes
from tests.scheduler.vector.shapes import APPS, some_node, some_pod, some_pod_info

STEPS = ("schedule", "schedule", "schedule", "add node", "update node", "remove node",
         "remove pod", "terminate pod", "nominate", "service", "namespace",
         "budget", "restart pod")  # fmt: skip
#: The same, with volumes and devices.
ALL_STEPS = (*STEPS, "storage", "storage")


class Twins:
    """Both algorithms over one cache; every pod is shown to both.

    Attributes:
        storage: pods have volumes and devices, too.
        thorough: a third algorithm, which remembers nothing, sees every pod as well.
        decisions: how many pods were shown.
        preempted: for how many of them others had to go.
    """

    def __init__(
        self,
        seed: int,
        *,
        nodes: int,
        ties: bool = True,
        percentage: int = 0,
        profile: Profile | None = None,
        registry: Registry | None = None,
        storage: bool = False,
        thorough: bool = False,
    ) -> None:
        self.storage, self.thorough, self.decisions = storage, thorough, 0
        self.chance = stream(seed, "world")
        self.around = Surroundings()
        self.framework: Framework = self.around.framework(profile, registry)
        self.names: list[str] = []
        self.gone: list[str] = []
        self.placed: list[PodInfo] = []
        self.templates = [some_pod("template", self.chance) for _ in range(6)]
        self.number = 0
        self.failed = self.preempted = 0
        self.percentage = percentage
        if storage:
            storage_shapes.begin(self.around.view)
        for _ in range(nodes):
            self.step("add node")
        draws: list[Random | None] = [stream(seed, "ties") if ties else None for _ in range(2)]
        self.plain = ScalarAlgorithm(percentage, draws[0])
        self.vector = VectorAlgorithm(self.around.cache, percentage, draws[1])

    def step(self, what: str) -> None:  # noqa: PLR0912 - one branch for each thing
        """Do one thing."""
        self.number += 1
        chance, cache = self.chance, self.around.cache
        match what:
            case "add node":
                name = f"node-{self.number}"
                if self.gone and chance.chance(0.5):
                    name = self.gone.pop()  # Its pods were there all the time.
                self.names.append(name)
                cache.add_node(NodeFacts.of(some_node(name, chance)))
            case "update node" if self.names:
                name = chance.choice(self.names)
                cache.update_node(NodeFacts.of(some_node(name, chance)))
            case "remove node" if self.names:
                self.gone.append(self.names.pop(chance.below(len(self.names))))
                cache.remove_node(self.gone[-1])
            case "remove pod" if self.placed:
                cache.remove_pod(self.placed.pop(chance.below(len(self.placed))).uid)
            case "terminate pod" if self.placed:
                self.terminate(chance.below(len(self.placed)))
            case "nominate" if self.names:
                pod = some_pod_info(f"nominated-{self.number}", chance)
                self.around.nominator.nominate(pod, chance.choice(self.names))
                self.schedule(pod)
                if chance.chance(0.5):
                    self.around.nominator.withdraw(pod.uid)
            case "budget":
                self.around.view.put("PodDisruptionBudget", self.some_budget())
            case "restart pod" if self.placed:
                self.restart(chance.below(len(self.placed)))
            case "service":
                app = chance.choice(APPS)
                service = {"metadata": {"name": app, "namespace": "default"},
                           "spec": {"selector": {"app": app}}}  # fmt: skip
                self.around.view.put("Service", service)
            case "namespace":
                team = {"team": chance.choice(["x", "y"])}
                self.around.view.put("Namespace", {"metadata": {"name": "other", "labels": team}})
            case "storage":
                storage_shapes.change_something(self.around.view, self.names, chance)
            case "schedule":
                self.schedule(self.next_pod())

    def next_pod(self) -> PodInfo:
        """Draw a pod: mostly another one of a template, so that much is remembered of it."""
        name = f"pod-{self.number}"
        if self.chance.chance(0.2):
            return some_pod_info(name, self.chance)
        template = self.chance.choice(self.templates)
        metadata = {**template["metadata"], "name": name, "uid": name}
        made = {**template, "metadata": metadata}
        if self.storage and self.chance.chance(0.6):
            made = copy.deepcopy(made)
            storage_shapes.add_demands(made, self.chance)
        return PodInfo.of(made)

    def some_budget(self) -> Object:
        """Draw a disruption budget, perhaps with pods whose eviction has begun."""
        chance = self.chance
        gone = {pod.name: "" for pod in self.placed if chance.chance(0.1)}
        labels = {"app": chance.choice(APPS)} if chance.chance(0.8) else {"v": "1"}
        namespace = chance.choice(["default", "other"])
        return {
            "metadata": {"name": f"b{chance.below(3)}", "namespace": namespace},
            "spec": {"selector": {"matchLabels": labels}},
            "status": {"disruptionsAllowed": chance.below(3), "disruptedPods": gone},
        }

    def restart(self, index: int) -> None:
        """Let a pod on a node have another start time."""
        old = self.placed[index]
        status = {"startTime": f"2026-01-01T00:00:0{self.chance.below(10)}Z"}
        new = PodInfo.of({**old.pod, "status": status}, old).assigned_to(old.node_name)
        self.placed[index] = new
        self.around.cache.add_pod(new)

    def terminate(self, index: int) -> None:
        """Let a pod on a node begin to end."""
        old = self.placed[index]
        metadata = {**old.pod["metadata"], "deletionTimestamp": "2026-01-01T00:00:00Z"}
        new = PodInfo.of({**old.pod, "metadata": metadata}).assigned_to(old.node_name)
        self.placed[index] = new
        self.around.cache.add_pod(new)

    def schedule(self, pod: PodInfo) -> None:
        """Show a pod to both, compare, and place it."""
        start = self.plain.next_start
        self.decisions += 1
        ranking = self.ranking(self.plain, pod)
        assert self.ranking(self.vector, pod) == ranking, pod.pod
        if self.thorough:
            fresh = VectorAlgorithm(self.around.cache, self.percentage)
            fresh.scalar.next_start = start
            assert self.ranking(fresh, pod) == ranking, pod.pod
        assert self.vector.scalar.next_start == self.plain.next_start
        self.vector.scalar.next_start = self.plain.next_start = start
        expected = self.answer(self.plain, pod)
        found = self.answer(self.vector, pod)
        assert found == expected, f"{pod.key}: the vector form says {found}, not {expected}"
        if isinstance(expected, Suggestion) and self.reserves(pod, expected.node):
            placed = pod.assigned_to(expected.node)
            self.around.cache.assume(placed)
            self.around.nominator.withdraw(pod.uid)
            self.placed.append(placed)
        else:
            self.failed += 1
            if not isinstance(expected, Suggestion):
                self.preempt(pod)

    def preempt(self, pod: PodInfo) -> None:
        """Let both make room for a pod that fits nowhere, compare, and let the victims go."""
        results = []
        for algorithm in (self.plain, self.vector):
            state, snapshot = CycleState(), self.around.cache.snapshot()
            self.framework.handle.chance = stream(self.number, "preemption")
            with pytest.raises(FitError) as failure:
                algorithm.rank(self.framework, state, pod, snapshot)
            statuses = failure.value.statuses
            results.append(self.framework.run_post_filters(state, pod, statuses))
        plain, vector = results
        assert vector == plain, f"{pod.key}: the vector form preempts {vector}, not {plain}"
        if plain.nominated_node:
            self.preempted += 1
            self.around.nominator.nominate(pod, plain.nominated_node)
            victims = {effect.pod.uid for effect in plain.effects if isinstance(effect, EvictPod)}
            for victim in [pod for pod in self.placed if pod.uid in victims]:
                self.placed.remove(victim)
                self.around.cache.remove_pod(victim.uid)

    def reserves(self, pod: PodInfo, node: str) -> bool:
        """Assume the pod's volumes and devices there; return whether that is possible."""
        state = CycleState()
        if not self.storage:
            return True
        self.framework.run_pre_filter(state, pod, self.around.cache.snapshot().nodes)
        if self.framework.run_reserve(state, pod.assigned_to(node), node) is None:
            return True
        self.framework.run_unreserve(state, pod, node)
        return False

    def ranking(
        self, algorithm: ScalarAlgorithm | VectorAlgorithm, pod: PodInfo
    ) -> tuple[list[tuple[str, int]], str]:
        """Return what one of the two thinks of the nodes: which in which order, and why not."""
        snapshot = self.around.cache.snapshot()
        try:
            ranking = algorithm.rank(self.framework, CycleState(), pod, snapshot)
        except FitError as error:
            return [], str(error)
        return list(ranking.totals.items()), f"{ranking.evaluated} nodes"

    def answer(
        self, algorithm: ScalarAlgorithm | VectorAlgorithm, pod: PodInfo
    ) -> Suggestion | tuple[str, frozenset[str]]:
        """Return where one of the two would put a pod, or what it says against it."""
        snapshot = self.around.cache.snapshot()
        try:
            return algorithm.schedule(self.framework, CycleState(), pod, snapshot)
        except FitError as error:
            return str(error), error.rejected_by
