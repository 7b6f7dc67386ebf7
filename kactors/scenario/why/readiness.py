"""Follows the ready pods of a workload through time, to find the losses that still matter."""

from collections.abc import Iterable, Sequence
from math import inf
from typing import Final

from kactors.api.meta import (
    annotations_of,
    is_being_deleted,
    is_true,
    kind_of,
    labels_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.interpreter import classes
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.why.lives import PodLife
from kactors.scenario.why.objects import key_of, marks
from kactors.scenario.why.records import Records

#: What was made up for this long ago is not the cause of a failure.
_RECOVERED_S: Final = 2.0


def is_ready(pod: Object) -> bool:
    """Return whether a pod gets new calls."""
    return is_true(pod, "Ready") and not is_being_deleted(pod)


def keeps_old_pods(workload: Object) -> bool:
    """Return whether the strategy of a StatefulSet or a DaemonSet leaves pods out of a rollout."""
    update = field(workload, "spec", "updateStrategy", default={})
    return update.get("type") == "OnDelete" or bool(field(update, "rollingUpdate", "partition"))


def _template_of(owner: Object) -> object:
    """Return a template of pods, in a form that is equal for a Deployment and its ReplicaSet."""
    template = field(owner, "spec", "template", default={})
    labels = {**labels_of(template), "pod-template-hash": ""}
    return labels, annotations_of(template), template.get("spec")


@classes.frozen
class _Loss:
    """A pod that has gone out of service.

    Attributes:
        level: the number of ready pods that makes up for it.
    """

    uid: str
    level: int


class Readiness:
    """The history of a workload's ready pods until a time.

    A workload is whole while it has the wanted number of ready pods of its present template. A Job
    is never whole, as it cannot make up for a failed pod.

    Args:
        lives: the pods that the workload has had.
        wanted: the number of pods that it needs; by default its replicas at each time.
        counts_old: whether old pods will do while the workload holds its rollout back on purpose.

    Attributes:
        onset: the change with which it has last ceased to be whole, or else its first one.
        rollout: the latest change of its template, unless it has been whole since.
    """

    def __init__(
        self,
        records: Records,
        workload: Object,
        lives: Sequence[PodLife],
        at_s: float,
        wanted: int | None,
        *,
        counts_old: bool,
    ) -> None:
        self.onset: Change | None = None
        self.rollout: Change | None = None
        self._records, self._at_s, self._wanted = records, at_s, wanted
        self._is_job, self._counts_old = kind_of(workload) == "Job", counts_old
        self._replicas, self._whole_since_s = 1, inf
        self._templates = {uid_of(life.last): self._first_template(life) for life in lives}
        self._losses: list[_Loss] = []
        # The uids of the pods that have not ended, are ready, and are of the present template.
        self._active: set[str] = set()
        self._ready: set[str] = set()
        self._updated = set(self._templates)
        own = () if kind_of(workload) == "Pod" else records.past(*key_of(workload), at_s)
        self._follow([*own, *(change for life in lives for change in life.changes)])

    @property
    def has_recovered(self) -> bool:
        """True if the workload has been whole for a while."""
        return self._at_s - self._whole_since_s > _RECOVERED_S

    @property
    def lost(self) -> set[str]:
        """The uids of the pods whose loss the workload has not made up for."""
        return set() if self.has_recovered else {loss.uid for loss in self._losses}

    def is_outdated(self, pod: Object) -> bool:
        """Return whether a pod was made from another template than the present one."""
        return uid_of(pod) not in self._updated

    def _first_template(self, life: PodLife) -> object:
        """Return the template from which a pod was made."""
        reference = owner_of_controller(life.last)
        if reference is None:
            return None
        key = key_of(reference, namespace_of(life.last))
        owner = self._records.last_state(key, self._records.seconds(life.changes[0].at_ns))
        return _template_of(owner or self._records.last_state(key, self._at_s))

    @property
    def _needed(self) -> int:
        return max(1, self._wanted or self._replicas)

    def _follow(self, changes: Iterable[Change]) -> None:
        for change in sorted(changes, key=lambda change: change.revision):
            at_s, earlier = self._records.seconds(change.at_ns), len(self._losses)
            if change.resource == "pods":
                self._follow_pod(change)
            elif change.after is not None:
                self._follow_workload(change, change.after)
            if len(self._ready & self._updated) >= self._needed and not self._is_job:
                self._whole_since_s, self.rollout = min(self._whole_since_s, at_s), None
            elif self._whole_since_s < inf or self.onset is None:
                self.onset, self._whole_since_s = change, inf
                del self._losses[:earlier]
            if self._at_s - at_s > _RECOVERED_S and not self._is_job:
                ready = len(self._ready)
                self._losses = [loss for loss in self._losses if loss.level > ready]

    def _follow_workload(self, change: Change, workload: Object) -> None:
        self._replicas = field(workload, "spec", "replicas", default=1)
        if field(workload, "spec", "template") is None:  # a CronJob, which updates no pods
            return
        template = _template_of(workload)
        if self._counts_old and (workload["spec"].get("paused") or keeps_old_pods(workload)):
            self._updated = set(self._templates)
        else:
            self._updated = {uid for uid, own in self._templates.items() if own == template}
        if change.before and _template_of(change.before) != template:
            self.rollout = change

    def _follow_pod(self, change: Change) -> None:
        pod, uid = change.after or {}, uid_of(change.after or change.before or {})
        was_ready, was_active = uid in self._ready, uid in self._active
        self._ready.discard(uid)
        self._active.discard(uid)
        if is_ready(pod):
            self._ready.add(uid)
        if pod and not is_being_deleted(pod) and not is_terminal(pod):
            self._active.add(uid)
        is_surplus = marks(change) and not was_ready and len(self._active) >= self._needed
        if is_surplus and not self._is_job:
            self._losses = [loss for loss in self._losses if loss.uid != uid]
        elif (was_ready and uid not in self._ready) or (was_active and is_terminal(pod)):
            self._losses.append(_Loss(uid, min(len(self._ready) + 1, self._needed)))
