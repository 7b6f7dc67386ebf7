"""The disruption controller: computes how many pods of an application may be evicted now.

Source: kubernetes pkg/controller/disruption/disruption.go.
"""

from collections.abc import Callable, Sequence
from typing import ClassVar, Final

from kactors.api.errors import ApiError, NotFound
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    generation_of,
    get_condition,
    is_being_deleted,
    key_of,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    uid_of,
    with_condition,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.api.times import format_time, parse_time
from kactors.client.events import NORMAL, WARNING
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.controllers.fields import scaled_value, selector_text
from kactors.controllers.kinds import DEFINITIONS, Kinds
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import DISRUPTION_TARGET, SECOND, is_ready
from kactors.interpreter import classes

DELETION_TIMEOUT: Final = 120.0
"""Seconds within which an evicted pod must begin to go; then it counts as healthy again."""

STALE_SECONDS: Final = 120.0
"""Seconds after which a pod that still exists loses the condition DisruptionTarget."""

_POD: Final = "pod:"
"""The prefix of pods' keys in the queue, whose other keys are those of budgets."""

Scale = tuple[str, int]
"""The uid of a pod's controller, and its desired replicas."""
ScaleOf = Callable[[Object], Scale | str]
"""Returns the scale of a pod's controller, or why it is unknown."""


@classes.frozen
class BudgetStatus:
    """The status of a PodDisruptionBudget, as it should be.

    Attributes:
        status: see above. If it could not be found out, only the allowed number and the condition
            have changed.
        check_in: seconds after which an evicted pod should have begun to go.
        problem: the reason if the budget cannot be computed, so that no disruption is allowed;
            otherwise empty.
        unmanaged: names of pods that no controller counts, where that matters.
        overdue: pods that were evicted, and have not begun to go.
    """

    status: Object
    check_in: float | None = None
    problem: str = ""
    unmanaged: tuple[str, ...] = ()
    overdue: tuple[Object, ...] = ()


def rule_of(pdb: Object) -> str:
    """Return the condition of a budget, as in its manifest."""
    spec = pdb["spec"]
    for name in ("minAvailable", "maxUnavailable"):
        if spec.get(name) is not None:
            return f"{name}: {spec[name]}"
    return "neither minAvailable nor maxUnavailable"


def budget(pdb: Object, pods: Sequence[Object], scale_of: ScaleOf, now_ns: int) -> BudgetStatus:
    """Return the status of a disruption budget.

    Args:
        pdb: the PodDisruptionBudget.
        pods: the pods that it selects.
        scale_of: returns the scale of a pod's controller, or an error message.
        now_ns: nanoseconds since 1970.

    Raises:
        MalformedPercentage: of minAvailable or maxUnavailable.
    """
    expected, desired, problem = _expected(pdb, pods, scale_of)
    if problem:
        return BudgetStatus(_unknown(pdb, problem, now_ns), problem=problem)
    disrupted, check_in, overdue = _disrupted(pdb, pods, now_ns)
    healthy = sum(
        is_ready(pod) and not is_being_deleted(pod) and name_of(pod) not in disrupted
        for pod in pods
    )
    allowed = 0 if expected <= 0 else max(0, healthy - desired)
    condition = {
        "type": "DisruptionAllowed",
        "status": "True" if allowed else "False",
        "reason": "SufficientPods" if allowed else "InsufficientPods",
        "message": "",
        "observedGeneration": generation_of(pdb),
        "lastTransitionTime": format_time(now_ns),
    }
    conditions = field(pdb, "status", "conditions", default=())
    status: Object = {
        "observedGeneration": generation_of(pdb),
        "disruptionsAllowed": allowed,
        "currentHealthy": healthy,
        "desiredHealthy": desired,
        "expectedPods": expected,
        "conditions": with_condition(conditions, condition),
    }
    if disrupted:
        status["disruptedPods"] = disrupted
    alone = [name_of(pod) for pod in pods if owner_of_controller(pod) is None]
    unmanaged = tuple(alone) if _is_relative(pdb) else ()
    return BudgetStatus(status, check_in, unmanaged=unmanaged, overdue=overdue)


def _unknown(pdb: Object, problem: str, now_ns: int) -> Object:
    """Return the status of a budget that cannot be calculated; source: ``failSafe``."""
    before: Object = pdb.get("status") or {}
    condition = {
        "type": "DisruptionAllowed",
        "status": "False",
        "reason": "SyncFailed",
        "message": problem,
        "lastTransitionTime": format_time(now_ns),
    }
    if observed := before.get("observedGeneration"):
        condition["observedGeneration"] = observed
    return {
        "currentHealthy": 0,
        "desiredHealthy": 0,
        "expectedPods": 0,
        **before,
        "disruptionsAllowed": 0,
        "conditions": with_condition(before.get("conditions") or (), condition),
    }


def _is_relative(pdb: Object) -> bool:
    """Return whether a budget depends on the expected number of pods."""
    least = field(pdb, "spec", "minAvailable", default=0)
    return field(pdb, "spec", "maxUnavailable") is not None or not isinstance(least, int)


def _expected(pdb: Object, pods: Sequence[Object], scale_of: ScaleOf) -> tuple[int, int, str]:
    """Return the expected number of pods, the minimum of healthy ones, and an error message."""
    most = field(pdb, "spec", "maxUnavailable")
    least = field(pdb, "spec", "minAvailable")
    if most is None and least is None:
        return 0, 0, ""  # which allows no eviction
    if not _is_relative(pdb):
        return len(pods), least, ""
    scales: dict[str, int] = {}
    for pod in pods:
        if owner_of_controller(pod) is None:
            continue  # the desired number of its kind is unknown
        scale = scale_of(pod)
        if isinstance(scale, str):
            return 0, 0, scale
        uid, replicas = scale
        scales[uid] = replicas
    expected = sum(scales.values())
    if most is not None:
        return expected, max(0, expected - scaled_value(most, expected, round_up=True)), ""
    return expected, scaled_value(least, expected, round_up=True), ""


def _disrupted(
    pdb: Object, pods: Sequence[Object], now_ns: int
) -> tuple[dict[str, str], float | None, tuple[Object, ...]]:
    """Return granted evictions that are still pending, the seconds to wait, and overdue pods.

    Source: ``buildDisruptedPodMap``.
    """
    granted: dict[str, str] = field(pdb, "status", "disruptedPods", default={})
    disrupted: dict[str, str] = {}
    waits: list[float] = []
    overdue: list[Object] = []
    for pod in pods:
        at = granted.get(name_of(pod))
        if at is None or is_being_deleted(pod):
            continue
        left = DELETION_TIMEOUT - (now_ns - parse_time(at)) / SECOND
        if left > 0:
            disrupted[name_of(pod)] = at
            waits.append(left)
        else:
            overdue.append(pod)
    return disrupted, min(waits, default=None), tuple(overdue)


def stale_in(pod: Object, now_ns: int) -> float | None:
    """Return the seconds until an outdated condition DisruptionTarget is removed from a pod.

    ``None`` for pods without the condition, for those that are being deleted or have ended, and for
    those that the kubelet terminates.

    Source: ``nonTerminatingPodHasStaleDisruptionCondition``.
    """
    condition = get_condition(pod, DISRUPTION_TARGET) or {}
    if (
        condition.get("status") != "True"
        or condition.get("reason") == "TerminationByKubelet"
        or is_being_deleted(pod)
        or is_terminal(pod)
    ):
        return None
    since = condition.get("lastTransitionTime")
    return max(0.0, STALE_SECONDS - (now_ns - parse_time(since)) / SECOND) if since else 0.0


class DisruptionController(ObjectController):
    """Updates the status of each budget, on which the apiserver bases evictions."""

    workers: ClassVar[int] = 1
    component: ClassVar[str] = "controllermanager"

    def setup(self) -> None:
        """Watch budgets, pods, and the objects with the expected number of pods."""
        self.budgets = self.reconciles("poddisruptionbudgets").lister
        # As upstream, a budget does not notice that an owner is scaled, or that a pod loses its
        # labels, until one of its pods changes.
        handler = ResourceEventHandlerFuncs(
            add=self._on_pod, delete=self._on_pod, update=lambda _, new: self._on_pod(new)
        )
        self.pods = self.follows("pods", handler).lister
        self.owners = {
            names: self.observes(resource, lambda _: ()).lister
            for names, resource in (
                (("v1", "ReplicationController"), "replicationcontrollers"),
                (("apps/v1", "ReplicaSet"), "replicasets"),
                (("apps/v1", "Deployment"), "deployments"),
                (("apps/v1", "StatefulSet"), "statefulsets"),
            )
        }
        self.kinds = Kinds(self.observes(DEFINITIONS, lambda _: ()))

    def _on_pod(self, pod: Object) -> None:
        """Queue the budgets that select a pod, and the pod if it has ``DisruptionTarget``."""
        for pdb in self.budgets.list(namespace_of(pod)):
            if _selector_of(pdb).matches(labels_of(pod)):
                self.queue.add(key_of(pdb))
        if stale_in(pod, self.now_ns()) is not None:
            self.queue.add(_POD + key_of(pod))

    async def reconcile(self, key: str) -> float | None:
        """Update the status of a budget."""
        if key.startswith(_POD):
            return await self._withdraw_target(key.removeprefix(_POD))
        pdb = self.budgets.get_by_key(key)
        if pdb is None:
            return None
        pods = self.pods.list(namespace_of(pdb), _selector_of(pdb))
        scales = await self._scales(pods) if _is_relative(pdb) else {}
        computed = budget(pdb, pods, lambda pod: scales[_controller_uid(pod)], self.now_ns())
        if not pods:
            self.recorder.event(pdb, NORMAL, "NoPods", "No matching pods found")
        if computed.unmanaged:
            self.recorder.event(pdb, WARNING, "UnmanagedPods", _unmanaged_message(pdb))
        if computed.problem:
            message = f"Failed to calculate the number of expected pods: {computed.problem}"
            self.recorder.event(pdb, WARNING, "CalculateExpectedPodCountFailed", message)
        for pod in computed.overdue:
            namespace = namespace_of(pdb)  # twice: upstream's message does not name the budget
            message = f"Pod was expected by PDB {namespace}/{namespace} to be deleted but it wasn't"
            self.recorder.event(pod, WARNING, "NotDeleted", message)
        self._report_overlaps(pdb, pods)
        await self.write_status("poddisruptionbudgets", pdb, computed.status)
        return computed.check_in

    def _report_overlaps(self, pdb: Object, pods: Sequence[Object]) -> None:
        """Record an event for pods that several budgets select, which cannot be evicted.

        Source: ``getPdbForPod``.
        """
        budget_name = name_of(pdb)
        others = [
            other for other in self.budgets.list(namespace_of(pdb)) if name_of(other) != budget_name
        ]
        for pod in pods if others else ():
            further = [
                name_of(other) for other in others if _selector_of(other).matches(labels_of(pod))
            ]
            if further and budget_name < min(further):
                message = (
                    f'Pod "{namespace_of(pod)}"/"{name_of(pod)}" matches multiple '
                    f'PodDisruptionBudgets.  Chose "{budget_name}" arbitrarily.'
                )
                self.recorder.event(pod, WARNING, "MultiplePodDisruptionBudgets", message)

    async def _withdraw_target(self, key: str) -> float | None:
        """Set the condition DisruptionTarget of a pod to false if the pod still exists.

        Source: ``syncStalePodDisruption``.
        """
        pod = self.pods.get_by_key(key)
        left = stale_in(pod, self.now_ns()) if pod is not None else None
        if pod is None or left is None or left > 0:
            return left
        condition = {
            "type": DISRUPTION_TARGET,
            "status": "False",
            "observedGeneration": generation_of(pod),
            "lastTransitionTime": format_time(self.now_ns()),
        }
        conditions = with_condition(field(pod, "status", "conditions", default=()), condition)
        changed = replaced(pod, conditions, "status", "conditions")
        await self.client.resource("pods").update_status(changed)
        return None

    async def _scales(self, pods: Sequence[Object]) -> dict[str, Scale | str]:
        """Return the scales of the controllers of these pods, by uid."""
        scales: dict[str, Scale | str] = {}
        for pod in pods:
            reference = owner_of_controller(pod)
            if reference is not None and reference["uid"] not in scales:
                known = self._known_scale(reference, namespace_of(pod))
                scales[reference["uid"]] = known or await self._ask_scale(reference, pod)
        return scales

    def _known_scale(self, reference: Object, namespace: str) -> Scale | None:
        """Return the scale of a built-in owner; for a ReplicaSet that of its Deployment, if any.

        Source: ``finders``.
        """
        lister = self.owners.get((reference["apiVersion"], reference["kind"]))
        owner = lister.get(reference["name"], namespace) if lister else None
        if owner is None or uid_of(owner) != reference["uid"]:
            return None
        above = owner_of_controller(owner)
        if above and (reference["kind"], above["kind"]) == ("ReplicaSet", "Deployment"):
            return self._known_scale(above, namespace)
        return uid_of(owner), field(owner, "spec", "replicas", default=1)

    async def _ask_scale(self, reference: Object, pod: Object) -> Scale | str:
        """Return the scale of an owner of any kind; source: ``getScaleController``."""
        version, kind = reference["apiVersion"], reference["kind"]
        resource = self.kinds.find(version, kind)
        if resource is None:
            return f'no matches for kind "{kind}" in version "{version}"'
        if not resource.scalable:
            return f"{resource.names} does not implement the scale subresource"
        client = self.client.resource(resource.names)
        try:
            scale = await client.get_scale(reference["name"], namespace_of(pod))
        except NotFound:
            scale = {}
        except ApiError as problem:
            return str(problem)
        if not scale or uid_of(scale) != reference["uid"]:
            return f'found no controllers for pod "{name_of(pod)}"'
        return uid_of(scale), field(scale, "spec", "replicas", default=0)


def _controller_uid(pod: Object) -> str:
    reference = owner_of_controller(pod)
    return reference["uid"] if reference else ""


def _selector_of(pdb: Object) -> LabelSelector:
    return LabelSelector.from_object(field(pdb, "spec", "selector"))


def _unmanaged_message(pdb: Object) -> str:
    selector = selector_text(field(pdb, "spec", "selector", default={}))
    return (
        f"Pods selected by this PodDisruptionBudget (selector: {selector}) were found to be "
        "unmanaged. As a result, the status of the PDB cannot be calculated correctly, which may "
        'result in undefined behavior. To account for these pods please set ".spec.minAvailable" '
        "field of the PDB to an integer value."
    )
