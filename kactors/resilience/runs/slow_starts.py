"""Decides the race between the end of old pods and the start of new ones, against the new ones.

In a real cluster a new pod may wait minutes for a node or an image, and only a PodDisruptionBudget
or a rollout's strategy keeps the old ones that long. If the simulation left this to its own timing,
a workload would survive or not depending on its neighbours and on the seed.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from itertools import chain

from kactors.api.meta import annotations_of, is_being_deleted, is_true, name_of, uid_of
from kactors.api.objects import Object, field
from kactors.resilience.inputs.release import Release, Workload
from kactors.resilience.runs.installation import WORKLOAD
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.runner.run_environment import RunEnvironment


def _hold_starts(environment: RunEnvironment, is_held: Callable[[str], bool]) -> None:
    """Let a pod start only while a function of its workload's label returns False."""
    for _, life in environment.cluster.observer.lives():
        life.runtime.is_held = lambda pod: is_held(annotations_of(pod).get(WORKLOAD, ""))


class StartsInDrains:
    """Keeps the new pods of a workload from starting while drains can take more of its old ones.

    That ends when the workload is down. The drains then leave it alone, as it would be luck how
    often they meet it again. So an outage lasts as long as a start does.
    """

    def __init__(self, environment: RunEnvironment, release: Release) -> None:
        self._environment = environment
        self._budgets = {workload: release.budgets_of(workload) for workload in release.workloads}
        self._held = {workload.label for workload in release.workloads}
        self._were_down: set[str] = set()
        _hold_starts(environment, lambda label: label in self._held)

    def update(self, pods: Mapping[str, Sequence[Object]], down: Iterable[Workload]) -> None:
        """Decide whose pods may start now, given the pods of each workload by its label."""
        self._were_down.update(workload.label for workload in down)
        for label in self._were_down:
            new = (pod for pod in pods.get(label, ()) if not is_true(pod, "Ready"))
            self._environment.admin.spared.update(map(uid_of, new))
        self._held = {
            workload.label
            for workload in self._budgets
            if self._environment.admin.pending and workload.label not in self._were_down
            if not self._is_awaited(workload, pods.get(workload.label, ()))
        }

    def _is_awaited(self, workload: Workload, pods: Collection[Object]) -> bool:
        """Return whether a workload has lost all the pods that its budget lets go."""
        stored = (
            self._environment.truth.get("poddisruptionbudgets", workload.namespace, name_of(budget))
            for budget in self._budgets[workload]
        )
        is_used_up = any(one and not field(one, "status", "disruptionsAllowed") for one in stored)
        return is_used_up and not any(map(is_being_deleted, pods))


class StartsInRollouts:
    """Keeps the new pods of a workload from starting while it lives on pods that are stopping.

    Args:
        pods: those of each workload, by its label.
        needed: how many of them must serve.
    """

    def __init__(
        self,
        environment: RunEnvironment,
        pods: Mapping[str, Sequence[Object]],
        needed: Mapping[str, int],
    ) -> None:
        self._needed = needed
        #: The uids of the ready pods of each workload, and of those among them that are deleted.
        self._ready: dict[str, set[str]] = defaultdict(set)
        self._stopping: dict[str, set[str]] = defaultdict(set)
        for pod in chain(*pods.values()):
            self._note(pod, exists=True)
        environment.truth.on_change.append(self._note_change)
        _hold_starts(environment, self._is_held)

    def _note_change(self, change: Change) -> None:
        if change.resource == "pods":
            self._note(change.after or change.before or {}, exists=bool(change.after))

    def _note(self, pod: Object, *, exists: bool) -> None:
        label, uid = annotations_of(pod).get(WORKLOAD, ""), uid_of(pod)
        self._ready[label].discard(uid)
        self._stopping[label].discard(uid)
        if exists and is_true(pod, "Ready"):
            self._ready[label].add(uid)
            if is_being_deleted(pod):
                self._stopping[label].add(uid)

    def _is_held(self, label: str) -> bool:
        ready, stopping = len(self._ready[label]), len(self._stopping[label])
        return ready - stopping < self._needed.get(label, 0) <= ready
