"""The plan for a Deployment: the next step of its rollout.

A plan changes each ReplicaSet at most once, based on its observed version. If it has changed since,
the apiserver refuses the write, and a new plan is computed.

Source: kubernetes pkg/controller/deployment/deployment_controller.go (syncDeployment), sync.go,
rolling.go, recreate.go.
"""

from collections.abc import Mapping, Sequence

from kactors.api.meta import (
    annotations_of,
    creation_time_of,
    generation_of,
    is_being_deleted,
    name_of,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.controllers.deployment import revisions, rolling, status
from kactors.controllers.deployment.rolling import Limits, limits_of
from kactors.controllers.object_controller import without_empty_counts
from kactors.interpreter import classes


@classes.frozen
class Plan:
    """The actions, in this order.

    Attributes:
        create: the ReplicaSet to create; if another one has its name, the collision count of the
            Deployment is increased.
        update: ReplicaSets as they should be.
        delete: ReplicaSets beyond the history limit.
        deployment: the Deployment with its status, and the number of its template, as they should
            be; ``None`` if they are.
        check_in: seconds after which to look again, even if nothing happens.
    """

    create: Object | None = None
    update: tuple[Object, ...] = ()
    delete: tuple[Object, ...] = ()
    deployment: Object | None = None
    check_in: float | None = None


def plan(
    deployment: Object,
    sets: Sequence[Object],
    pods: Mapping[str, Sequence[Object]],
    now_ns: int,
) -> Plan:
    """Return the next step.

    Args:
        deployment: the Deployment, with defaults.
        sets: the ReplicaSets that it controls.
        pods: the pods by the uid of their ReplicaSet, which may be deleted.
        now_ns: nanoseconds since 1970.

    Raises:
        MalformedPercentage: of maxSurge or maxUnavailable.
    """
    return _Step(deployment, sets, pods, now_ns).plan()


class _Step:
    def __init__(
        self,
        deployment: Object,
        sets: Sequence[Object],
        pods: Mapping[str, Sequence[Object]],
        now_ns: int,
    ) -> None:
        self.deployment = deployment
        self.limits: Limits = limits_of(deployment)
        self.now_ns = now_ns
        self.pods = pods
        self.new = revisions.find_new_set(deployment, sets)
        self.olds = [replica_set for replica_set in sets if replica_set is not self.new]
        self.create: Object | None = None
        self.updates: dict[str, Object] = {}

    def plan(self) -> Plan:
        """Return the next step of scaling or rolling out the Deployment."""
        deployment = self.deployment
        self._set_new_revision()
        if is_being_deleted(deployment):
            return self._build_plan(rollout=False)
        if (conditions := status.paused_conditions(deployment, self.now_ns)) is not None:
            self.deployment = replaced(deployment, conditions, "status", "conditions")
        if field(deployment, "spec", "paused") or self._was_scaled():
            self._scale()
            return self._build_plan(rollout=False)
        if field(deployment, "spec", "strategy", "type") == "Recreate":
            moved = self._recreate()
        else:
            moved = self._roll()
        return self._build_plan(rollout=True, clean=not moved)

    # -- the ReplicaSets -------------------------------------------------------------------------

    @property
    def revision(self) -> int:
        """The revision number of the present template."""
        return revisions.max_revision(self.olds) + 1

    def _set_new_revision(self) -> None:
        if self.new is None:
            return
        numbered = revisions.with_revision(self.deployment, self.new, self.revision)
        if numbered is not self.new:
            self._plan_update(numbered)
            self.new = numbered

    def _plan_update(self, replica_set: Object) -> None:
        self.updates[name_of(replica_set)] = replica_set

    def _resize(self, replica_set: Object, replicas: int) -> Object:
        if field(replica_set, "spec", "replicas", default=1) == replicas:
            return replica_set
        resized = revisions.with_counts(replica_set, self.limits, replicas)
        self._plan_update(resized)
        return resized

    def _resize_olds(self, sizes: Mapping[str, int]) -> bool:
        self.olds = [
            self._resize(old, sizes[name_of(old)]) if name_of(old) in sizes else old
            for old in self.olds
        ]
        return bool(sizes)

    def _plan_new_replica_set(self, replicas: int) -> None:
        self.create = revisions.new_replica_set(
            self.deployment, self.revision, self.limits, replicas
        )

    def _was_scaled(self) -> bool:
        """Return whether the Deployment was scaled, by an annotation of its ReplicaSets."""
        active = [
            replica_set
            for replica_set in self._all_replica_sets()
            if revisions.count_of(replica_set).replicas > 0
        ]
        wanted = (annotations_of(replica_set).get(revisions.DESIRED) for replica_set in active)
        return any(
            desired is not None and desired != str(self.limits.desired) for desired in wanted
        )

    def _all_replica_sets(self) -> list[Object]:
        return [*self.olds, *([self.new] if self.new else [])]

    # -- strategies ------------------------------------------------------------------------------

    def _roll(self) -> bool:
        """Continue a rolling update; return whether any ReplicaSet was scaled."""
        olds = [revisions.count_of(replica_set) for replica_set in self.olds]
        if self.new is None:
            none = rolling.SetCount("", 0, 0, 0)
            self._plan_new_replica_set(rolling.new_set_replicas(self.limits, none, olds))
            return True
        new = revisions.count_of(self.new)
        size = rolling.new_set_replicas(self.limits, new, olds)
        if size != new.replicas:
            self.new = self._resize(self.new, size)
            return True
        return self._resize_olds(rolling.old_sets_replicas(self.limits, new, olds))

    def _recreate(self) -> bool:
        """Scale down all old ReplicaSets before the new one; return whether any was scaled."""
        active = {
            name_of(replica_set): 0
            for replica_set in self.olds
            if revisions.count_of(replica_set).replicas
        }
        if active:
            return self._resize_olds(active)
        if any(field(old, "status", "replicas") for old in self.olds):
            return True
        new_uid = uid_of(self.new) if self.new else None
        if any(
            not is_terminal(pod)
            for uid, pods in self.pods.items()
            if uid != new_uid
            for pod in pods
        ):
            return True
        if self.new is None:
            self._plan_new_replica_set(self.limits.desired)
            return True
        before = self.new
        self.new = self._resize(before, self.limits.desired)
        return self.new is not before

    def _scale(self) -> None:
        """Distribute the Deployment's new size proportionally among its ReplicaSets.

        Source: ``scale`` in sync.go.
        """
        active = [
            replica_set
            for replica_set in self._all_replica_sets()
            if revisions.count_of(replica_set).replicas > 0
        ]
        if len(active) <= 1:
            latest = max(self.olds, key=creation_time_of, default=None)
            only_set = active[0] if active else self.new or latest
            if only_set is not None:
                # If it has that size already, its annotation stays outdated, so that the Deployment
                # still counts as just scaled, and its rollout stalls. Upstream's does too.
                self._resize(only_set, self.limits.desired)
            return
        if self.new is not None and self._is_saturated(self.new):
            for old_set in self.olds:
                self._resize(old_set, 0)
            return
        if field(self.deployment, "spec", "strategy", "type") != "Recreate":
            counts = [revisions.count_of(replica_set) for replica_set in active]
            known = field(self.deployment, "status", "replicas", default=0)
            self._apply_sizes(rolling.proportional_replicas(self.limits, counts, known))

    def _apply_sizes(self, sizes: Mapping[str, int]) -> None:
        for replica_set in self._all_replica_sets():
            if name_of(replica_set) not in sizes:
                continue
            noted = revisions.with_counts(replica_set, self.limits, sizes[name_of(replica_set)])
            if noted != replica_set:
                self._plan_update(noted)

    def _is_saturated(self, new: Object) -> bool:
        desired = self.limits.desired
        count = revisions.count_of(new)
        noted = annotations_of(new).get(revisions.DESIRED) == str(desired)
        return noted and count.replicas == desired and count.available == desired

    # -- the end ---------------------------------------------------------------------------------

    def _build_plan(self, *, rollout: bool, clean: bool = False) -> Plan:
        deployment, now_ns = self.deployment, self.now_ns
        conditions = field(deployment, "status", "conditions", default=())
        if self.create is not None:
            conditions = status.set_created(deployment, conditions, self.create, now_ns)
        elif self.new is not None:
            conditions = status.set_found(deployment, conditions, self.new, now_ns)
        deployment = replaced(deployment, conditions, "status", "conditions")
        new_status = status.calculate_status(
            deployment, self._all_replica_sets(), self.new, self.limits, now_ns
        )
        settled = clean and status.is_complete(deployment, new_status)
        cleans = settled or field(deployment, "spec", "paused")
        if rollout and self.create is None:  # what it creates, it looks at next time
            new_status = status.rollout_status(
                deployment, self._all_replica_sets(), self.new, new_status, now_ns
            )
        wanted = replaced(deployment, without_empty_counts("deployments", new_status), "status")
        if (numbered := self.create or self.new) is not None:
            number = str(revisions.revision_of_set(numbered))
            wanted = replaced(wanted, number, "metadata", "annotations", revisions.REVISION)
        return Plan(
            create=self.create,
            update=tuple(self.updates.values()),
            delete=tuple(self._forgotten()) if cleans and not is_being_deleted(deployment) else (),
            deployment=wanted,
            check_in=status.progress_check_in(deployment, new_status, now_ns) if rollout else None,
        )

    def _forgotten(self) -> list[Object]:
        """Return the old ReplicaSets beyond ``revisionHistoryLimit``.

        Source: ``cleanupDeployment``.
        """
        limit = field(self.deployment, "spec", "revisionHistoryLimit")
        if limit is None:
            return []
        alive = [replica_set for replica_set in self.olds if not is_being_deleted(replica_set)]
        alive.sort(
            key=lambda replica_set: (
                revisions.revision_of_set(replica_set),
                creation_time_of(replica_set),
            )
        )
        surplus = alive[: max(0, len(alive) - limit)]
        return [replica_set for replica_set in surplus if _is_empty(replica_set)]


def _is_empty(replica_set: Object) -> bool:
    set_status: Object = replica_set.get("status") or {}
    return (
        field(replica_set, "spec", "replicas", default=1) == 0
        and (set_status.get("replicas") or 0) == 0
        and generation_of(replica_set) <= (set_status.get("observedGeneration") or 0)
    )
