"""Decisions of the StatefulSet controller: the pods to create and delete, and the status.

Theory of operation
===================

With the policy OrderedReady, one pod is created or deleted at a time. Pods are created from the
lowest ordinal on, each when all below it are running and available. Then surplus pods are deleted,
from the highest ordinal on. Then, if all pods are available, those of an older revision are
deleted, again from the highest ordinal down to the partition, and created again. With the policy
Parallel, no pod waits for others, except that an old pod is only deleted if all above it are
available.

With ``maxUnavailable``, that many pods may be unavailable during an update. A parallel set then
first replaces all old pods that are unavailable anyway.

A pod is created again only after the old pod with its name is gone.

Source: kubernetes pkg/controller/statefulset/stateful_set_control.go, updateStatefulSet,
updateStatefulSetAfterInvariantEstablished.
"""

from collections.abc import Iterable, Sequence

from kactors.api.features import MINOR, enabled
from kactors.api.meta import generation_of, is_being_deleted, name_of
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.controllers.fields import scaled_value
from kactors.controllers.history import is_made_of
from kactors.controllers.pods import available_at, is_available, is_ready, phase_of
from kactors.controllers.statefulset.identity import first_ordinal, ordinal_of
from kactors.interpreter import classes


@classes.frozen
class Plan:
    """The next actions for a StatefulSet.

    Attributes:
        create: the ordinal of each pod to be created, with its revision.
        pending: the pods whose missing claims are created again.
        verify: the pods whose labels, volumes and claims' owners are corrected. In an ordered set,
            these are only the pods below the first unavailable one.
        surplus: the pods beyond the replicas, whose claims get their owners before any is deleted.
        status: as it should be.
        check_in: seconds after which a pod becomes available by staying ready.
    """

    status: Object
    create: tuple[tuple[int, Object], ...] = ()
    delete: tuple[Object, ...] = ()
    pending: tuple[Object, ...] = ()
    verify: tuple[Object, ...] = ()
    surplus: tuple[Object, ...] = ()
    check_in: float | None = None


def plan(
    stateful_set: Object,
    current: Object,
    update: Object,
    pods: Sequence[Object],
    now_ns: int,
    minor: int = MINOR,
) -> Plan:
    """Return the next actions.

    Args:
        stateful_set: the StatefulSet, with defaults.
        current: the revision before the present update; the same as ``update`` if there is none.
        update: the revision of the present template.
        pods: the pods that it controls.
        now_ns: nanoseconds since 1970.
        minor: the second number of the cluster's release.
    """
    step = _Step(stateful_set, current, update, pods, now_ns, minor)
    if not is_being_deleted(stateful_set):
        step.run()
    return Plan(
        step.status(),
        tuple(step.create),
        tuple(step.delete),
        tuple(step.pending),
        tuple(step.verify),
        tuple(step.surplus),
        step.check_in(),
    )


class _Step:
    def __init__(
        self,
        stateful_set: Object,
        current: Object,
        update: Object,
        pods: Sequence[Object],
        now_ns: int,
        minor: int,
    ) -> None:
        self.set = stateful_set
        self.spec: Object = stateful_set["spec"]
        self.current, self.update = current, update
        self.now_ns, self.minor = now_ns, minor
        self.pods = list(pods)
        self.min_ready: int = self.spec.get("minReadySeconds") or 0
        self.start = first_ordinal(stateful_set)
        self.end = self.start + self.spec.get("replicas", 1)
        self.in_order = self.spec.get("podManagementPolicy") != "Parallel"
        self.strategy: Object = self.spec.get("updateStrategy") or {}
        by_ordinal = {ordinal_of(stateful_set, pod): pod for pod in pods}
        self.by_ordinal = {key: pod for key, pod in by_ordinal.items() if key is not None}
        self.create: list[tuple[int, Object]] = []
        self.delete: list[Object] = []
        self.pending: list[Object] = []
        self.verify: list[Object] = []
        self.surplus: list[Object] = []
        self.replaced = 0

    # -- steps -----------------------------------------------------------------------------------

    def run(self) -> None:
        """Create missing pods, delete surplus ones, then update outdated ones."""
        if self._fill() and self._shrink():
            self._roll()

    def _fill(self) -> bool:
        """Create missing pods; return whether to continue."""
        for ordinal in range(self.start, self.end):
            pod = self.by_ordinal.get(ordinal)
            if pod is not None and phase_of(pod) == "Pending":
                self.pending.append(pod)
            if pod is None:
                self.create.append((ordinal, self._revision_for(ordinal)))
            elif is_terminal(pod):
                if not is_being_deleted(pod):
                    self.delete.append(pod)  # it will not run again under this name otherwise
            elif not self.in_order or self._is_healthy(pod):
                self.verify.append(pod)
                continue
            if self.in_order:
                return False
        return True

    def _shrink(self) -> bool:
        """Delete surplus pods, highest ordinal first; return whether to continue."""
        condemned = [
            self.by_ordinal[ordinal]
            for ordinal in sorted(self.by_ordinal, reverse=True)
            if not self.start <= ordinal < self.end
        ]
        self.surplus = condemned
        unwell = [pod for pod in condemned if not self._is_healthy(pod)]
        first_unwell = unwell[-1] if unwell else None
        for pod in condemned:
            if not is_being_deleted(pod):
                if self.in_order and not self._is_healthy(pod) and pod is not first_unwell:
                    return False
                self.delete.append(pod)
            if self.in_order:
                return False
        return not (condemned and self.in_order)

    def _roll(self) -> None:
        """Delete outdated pods, highest ordinal first, within the limit of unavailable ones."""
        if not self._rolls:
            return
        rolling = self.strategy.get("rollingUpdate") or {}
        lowest = self.start + (rolling.get("partition") or 0)
        highest_first = [
            self.by_ordinal.get(ordinal) for ordinal in range(self.end - 1, lowest - 1, -1)
        ]
        # The field has no default if the manifest names the type without `rollingUpdate`.
        most = rolling.get("maxUnavailable")
        if most is None and not enabled("MaxUnavailableStatefulSet", self.minor):
            self._replace_highest(highest_first)
            return
        replicas = [self.by_ordinal.get(ordinal) for ordinal in range(self.start, self.end)]
        left = max(1, scaled_value(most or 1, len(replicas), round_up=False))
        left -= sum(replica is None or not self._is_healthy(replica) for replica in replicas)
        old = [
            pod
            for pod in highest_first
            if pod is not None and not self._is_new(pod) and not is_being_deleted(pod)
        ]
        if not self.in_order:
            self._plan_replacement(pod for pod in old if not self._is_healthy(pod))
        self._plan_replacement([pod for pod in old if self._is_healthy(pod)][: max(0, left)])

    def _replace_highest(self, highest_first: Sequence[Object | None]) -> None:
        """Delete the highest outdated pod, unless a higher one is unavailable."""
        for pod in highest_first:
            if pod is None:
                return
            if not self._is_new(pod) and not is_being_deleted(pod):
                self._plan_replacement([pod])
                return
            if not self._is_healthy(pod):
                return

    def _plan_replacement(self, pods: Iterable[Object]) -> None:
        leaving = {*map(name_of, self.delete)}  # those that have ended
        outdated = [pod for pod in pods if name_of(pod) not in leaving]
        self.delete += outdated
        self.replaced += len(outdated)

    # -- what pods are ---------------------------------------------------------------------------

    @property
    def _rolls(self) -> bool:
        """Return whether outdated pods are replaced automatically."""
        kind: str = self.strategy.get("type", "RollingUpdate")
        return kind == "RollingUpdate"

    def _revision_for(self, ordinal: int) -> Object:
        """Return the revision for a new pod; source: ``newVersionedStatefulSetPod``."""
        if not self._rolls:
            return self.update
        if (rolling := self.strategy.get("rollingUpdate")) is None:
            partition = field(self.set, "status", "currentReplicas", default=0)
        else:
            partition = rolling.get("partition") or 0
        return self.current if ordinal < self.start + partition else self.update

    def _is_new(self, pod: Object) -> bool:
        return is_made_of(pod, self.update)

    def _is_healthy(self, pod: Object) -> bool:
        return (
            phase_of(pod) == "Running"
            and not is_being_deleted(pod)
            and is_available(pod, self.min_ready, self.now_ns)
        )

    # -- the status ------------------------------------------------------------------------------

    def status(self) -> Object:
        """Return the status; after a complete update, the current revision is the new one.

        Source: ``completeUpdate``.
        """
        old: Object = self.set.get("status") or {}
        running = [pod for pod in self.pods if phase_of(pod) == "Running" and is_ready(pod)]
        present = [pod for pod in self.pods if not is_being_deleted(pod)]
        updated = sum(map(self._is_new, present))
        current = sum(is_made_of(pod, self.current) for pod in present)
        status: Object = {
            "observedGeneration": generation_of(self.set),
            "replicas": len(self.pods),
            "readyReplicas": len(running),
            "availableReplicas": sum(
                is_available(pod, self.min_ready, self.now_ns) for pod in running
            ),
            # A replaced pod may be gone by the next step, when `_revision_for` needs this count.
            "currentReplicas": max(0, current - self.replaced),
            "updatedReplicas": updated,
            "currentRevision": name_of(self.current),
            "updateRevision": name_of(self.update),
            "collisionCount": old.get("collisionCount") or 0,
        }
        everywhere = updated == status["replicas"] == status["readyReplicas"]
        completes = self._rolls or enabled("OnDeleteCompletesUpdates", self.minor)
        if completes and everywhere and updated == self.end - self.start:
            status["currentRevision"] = name_of(self.update)
            status["currentReplicas"] = updated
        return status

    def check_in(self) -> float | None:
        """Return the seconds until a pod becomes available, if it stays ready.

        Releases up to 1.34 look again a whole ``minReadySeconds`` after a pod was deleted, which is
        too soon for its successor, so that each pod takes twice as long
        (https://github.com/kubernetes/kubernetes/issues/119352).
        """
        if self.min_ready and not enabled("TimelyStatefulSetAvailability", self.minor):
            available = sum(is_available(pod, self.min_ready, self.now_ns) for pod in self.pods)
            return None if available == self.end - self.start else self.min_ready
        times = (available_at(pod, self.min_ready) for pod in self.pods)
        waits = [at - self.now_ns for at in times if at is not None and at > self.now_ns]
        return min(waits) / 1e9 if waits else None
