"""The controllers of ReplicaSets and ReplicationControllers: they keep a number of pods.

Source: kubernetes pkg/controller/replicaset/replica_set.go, replica_set_utils.go.
"""

from collections.abc import Sequence
from typing import ClassVar, Final

from kactors.api.errors import ApiError
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    generation_of,
    is_being_deleted,
    labels_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.api.times import format_time
from kactors.client.control import (
    EXPECTATIONS_TIMEOUT,
    PodControl,
    UIDTrackingControllerExpectations,
)
from kactors.client.errors import ClientError, StaleCache
from kactors.client.indexer import BY_CONTROLLER, index_by_controller
from kactors.controllers.fields import set_condition, without_condition
from kactors.controllers.object_controller import ObjectController, OwnWrites, adopters
from kactors.controllers.pods import (
    SECOND,
    KnownPods,
    PodExpectations,
    PodFacts,
    available_at,
    is_active,
    pods_to_delete,
)
from kactors.interpreter import classes


class ReplicaSetController(ObjectController):
    """Creates and deletes pods until a ReplicaSet has its desired number.

    Attributes:
        kind, resource: of the objects; a ReplicationController is kept in the same way.

    Source: kubernetes pkg/controller/replicaset/replica_set.go, syncReplicaSet.
    """

    component: ClassVar[str] = "replicaset-controller"
    kind: ClassVar[str] = "ReplicaSet"
    resource: ClassVar[str] = "replicasets"

    def selector_of(self, replica_set: Object) -> LabelSelector:
        """Return the selector of the pods."""
        return LabelSelector.from_object(replica_set["spec"]["selector"])

    def setup(self) -> None:
        """Watch ReplicaSets, their pods, and orphans that match."""
        self.expectations = UIDTrackingControllerExpectations()
        self.known: dict[str, KnownPods] = {}
        self.pod_control = PodControl(self.client, self.recorder, self.random("pod names"))
        sets = self.reconciles(self.resource)
        sets.indexer.add_index(BY_CONTROLLER, index_by_controller)
        self.sets = sets.lister
        self.own_writes = OwnWrites(sets)
        pods = self.owns("pods", self.kind)
        self.observes("pods", self._keys_of_adopters)
        self.listen(pods, PodExpectations(lambda: self.expectations, self.kind))
        self.pods = pods.lister

    def _keys_of_adopters(self, pod: Object) -> list[str]:
        return adopters(self.sets, pod, selector_of=self.selector_of)

    def on_leading(self) -> None:
        """Clear the expectations: writes of an earlier term are visible, or never will be."""
        self.expectations = UIDTrackingControllerExpectations()

    async def reconcile(self, key: str) -> float | None:
        """Create or delete pods, and write the counts into the status."""
        replica_set = self.sets.get_by_key(key)
        if replica_set is None:
            self.expectations.delete_expectations(key)
            self.known.pop(key, None)
            return None
        if self.own_writes.behind(key):
            raise StaleCache(key)
        # This comes first, because the list lacks the pods that appear during an adoption.
        satisfied = self.expectations.satisfied_expectations(key)
        pods = await self._claim_pods(key, replica_set)
        active = [facts for facts in pods if facts.active]
        terminating = sum(facts.leaving for facts in pods)
        problem: ApiError | ClientError | None = None
        if satisfied and not is_being_deleted(replica_set):
            problem = await self._manage(key, replica_set, [facts.pod for facts in active])
        failure = (
            None
            if problem is None
            else ReplicaSetFailure(
                "FailedCreate" if len(active) < replicas_of(replica_set) else "FailedDelete",
                str(problem),
            )
        )
        now_ns = self.now_ns()
        status = calculate_status(replica_set, active, terminating, failure, now_ns)
        if self.kind != "ReplicaSet":
            del status["terminatingReplicas"]
        written = await self.write_status(self.resource, replica_set, status, over_changes=True)
        self.own_writes.note(key, written)
        if problem is not None:
            raise problem
        min_ready: int = field(replica_set, "spec", "minReadySeconds", default=0)
        wait = next_check([facts.pod for facts in active], min_ready, now_ns)
        return wait if satisfied or wait is not None else EXPECTATIONS_TIMEOUT

    async def _claim_pods(self, key: str, replica_set: Object) -> list[PodFacts]:
        selector = self.selector_of(replica_set)
        known = self.known.get(key)
        if known is None or known.selector != selector:
            known = self.known[key] = KnownPods(selector)
        namespace = namespace_of(replica_set)
        controlled = self.pods.controlled_by(uid_of(replica_set))
        orphans = [
            pod
            for pod in self.pods.controlled_by("")
            if namespace_of(pod) == namespace and is_active(pod)
        ]
        changed = known.unknown(controlled)
        news = [*filter(is_active, changed), *orphans]  # other pods are never released
        ending = [pod for pod in changed if not is_active(pod) and selector.matches(labels_of(pod))]
        owned = await self.claim(self.resource, "pods", replica_set, selector, news) if news else ()
        return known.note(controlled, [*owned, *ending])

    async def _manage(
        self, key: str, replica_set: Object, active: list[Object]
    ) -> ApiError | ClientError | None:
        """Create or delete pods to reach the desired number; return the first error."""
        related = self._related(replica_set) if len(active) > replicas_of(replica_set) else []
        step = plan(replica_set, active, related, self.now_ns())
        control, expectations = self.pod_control, self.expectations
        try:
            if step.create:
                template = replica_set["spec"]["template"]
                await control.create_pods(key, expectations, template, replica_set, step.create)
            elif step.delete:
                await control.delete_pods(key, expectations, replica_set, step.delete)
        except (ApiError, ClientError) as problem:
            return problem
        return None

    def _related(self, replica_set: Object) -> list[Object]:
        """Return the active pods of all ReplicaSets that have the same controller.

        A ReplicaSet without a controller has none, so it does not thin out crowded nodes first.

        Source: ``getIndirectlyRelatedPods``.
        """
        owner = owner_of_controller(replica_set)
        sets = () if owner is None else self.sets.controlled_by(owner["uid"])
        return [
            pod
            for replica_set in sets
            for pod in self.pods.controlled_by(uid_of(replica_set))
            if is_active(pod)
        ]


# ReplicationController controller: keeps the desired number of pods of each.
#
# Source: kubernetes pkg/controller/replication/replication_controller.go, which wraps the
# controller of ReplicaSets in the same way.
class ReplicationControllerController(ReplicaSetController):
    """Creates and deletes the pods of ReplicationControllers."""

    component: ClassVar[str] = "replication-controller"
    kind: ClassVar[str] = "ReplicationController"
    resource: ClassVar[str] = "replicationcontrollers"

    def selector_of(self, replica_set: Object) -> LabelSelector:
        """Return the selector of the pods, which is a map of labels."""
        return LabelSelector.from_labels(replica_set["spec"]["selector"])


BURST_REPLICAS: Final = 500
"""Maximum pods created or deleted in one sync."""


@classes.frozen
class Plan:
    """The number of pods to create, or the pods to delete; never both."""

    create: int = 0
    delete: tuple[Object, ...] = ()


@classes.frozen
class ReplicaSetFailure:
    """The error of a failed creation or deletion of pods."""

    reason: str
    message: str


def replicas_of(obj: Object) -> int:
    """Return the desired replicas in the object's spec."""
    count: int = field(obj, "spec", "replicas", default=1)
    return count


def plan(
    replica_set: Object, active: Sequence[Object], related: Sequence[Object], now_ns: int
) -> Plan:
    """Return the creations and deletions that lead to the desired number of pods.

    Args:
        replica_set: the ReplicaSet, which is not being deleted.
        active: the active pods of the ReplicaSet.
        related: the active pods of all ReplicaSets with the same controller, including its own.
        now_ns: nanoseconds since 1970.
    """
    missing = replicas_of(replica_set) - len(active)
    if missing > 0:
        return Plan(create=min(missing, BURST_REPLICAS))
    if missing < 0:
        count = min(-missing, BURST_REPLICAS)
        return Plan(delete=tuple(pods_to_delete(active, related, count, now_ns)))
    return Plan()


def calculate_status(
    replica_set: Object,
    active: Sequence[PodFacts],
    terminating: int,
    failure: ReplicaSetFailure | None,
    now_ns: int,
) -> Object:
    """Return the status that the ReplicaSet should have.

    Args:
        active: the active pods of the ReplicaSet.
        failure: the error of the last creation or deletion, if any.
        now_ns: nanoseconds since 1970.
    """
    min_ready: int = field(replica_set, "spec", "minReadySeconds", default=0)
    full = labels_of(field(replica_set, "spec", "template", default={})).items()
    ready = [facts.ready_ns for facts in active if facts.ready_ns is not None]
    available_from = now_ns - min_ready * SECOND
    status: Object = {
        "replicas": len(active),
        "fullyLabeledReplicas": sum([full <= facts.labels.items() for facts in active]),
        "readyReplicas": len(ready),
        "availableReplicas": (
            sum([ready_ns <= available_from for ready_ns in ready]) if min_ready else len(ready)
        ),
        "terminatingReplicas": terminating,
        "observedGeneration": generation_of(replica_set),
    }
    conditions: list[Object] = list(field(replica_set, "status", "conditions", default=()))
    if failure is None:
        conditions = without_condition(conditions, "ReplicaFailure")
    else:
        condition = {
            "type": "ReplicaFailure",
            "status": "True",
            "reason": failure.reason,
            "message": failure.message,
            "lastTransitionTime": format_time(now_ns),
        }
        conditions = set_condition(conditions, condition)
    if conditions:
        status["conditions"] = conditions
    return status


def next_check(pods: Sequence[Object], min_ready_seconds: int, now_ns: int) -> float | None:
    """Return the seconds until the next pod becomes available, if it stays ready.

    ``None`` if no such pod exists.
    """
    if not min_ready_seconds:
        return None
    times = (available_at(pod, min_ready_seconds) for pod in pods)
    waits = [at - now_ns for at in times if at is not None and at > now_ns]
    return min(waits) / 1e9 if waits else None
