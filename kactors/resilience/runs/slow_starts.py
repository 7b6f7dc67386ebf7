"""Decides the race between drains and the start of replacements, in favour of the drains.

In a real cluster a replacement may wait minutes for a node or an image, and only a
PodDisruptionBudget makes a drain wait for it. If the simulation left this to its own timing, a
workload without one would survive or not depending on its neighbours and on the seed.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence

from kactors.api.meta import annotations_of, is_being_deleted, name_of
from kactors.api.objects import Object, field
from kactors.resilience.inputs.release import Release, Workload
from kactors.resilience.runs.installation import WORKLOAD
from kactors.scenario.runner.run_environment import RunEnvironment


class SlowStarts:
    """Keeps the new pods of a workload from starting while drains can take more of its old ones.

    That ends when the workload is down, so an outage lasts as long as a start does.
    """

    def __init__(self, environment: RunEnvironment, release: Release) -> None:
        self._environment = environment
        self._budgets = {workload: release.budgets_of(workload) for workload in release.workloads}
        self._held = {workload.label for workload in release.workloads}
        self._were_down: set[str] = set()
        for _, life in environment.cluster.observer.lives():
            life.runtime.is_held = lambda pod: annotations_of(pod).get(WORKLOAD) in self._held

    def update(self, pods: Mapping[str, Sequence[Object]], down: Iterable[Workload]) -> None:
        """Decide whose pods may start now, given the pods of each workload by its label."""
        self._were_down.update(workload.label for workload in down)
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
