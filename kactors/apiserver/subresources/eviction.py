"""The subresource ``eviction`` of pods: a deletion that respects PodDisruptionBudgets.

Source: ``pkg/registry/core/pod/storage/eviction.go`` of Kubernetes.
"""

from collections.abc import Sequence
from typing import Final

import attrs

from kactors.api.codec import decode
from kactors.api.errors import (
    ApiError,
    BadRequest,
    Cause,
    Conflict,
    Forbidden,
    Invalid,
    TooManyRequests,
)
from kactors.api.features import enabled
from kactors.api.field_errors import invalid
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    generation_of,
    get_condition,
    is_being_deleted,
    is_true,
    labels_of,
    name_of,
    resource_version_of,
    with_condition,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.apiserver.admission.plugin import Operation
from kactors.apiserver.authentication.user import LOOPBACK
from kactors.apiserver.handlers.get import read, read_page
from kactors.apiserver.options import ONLY_IF_CORRUPT, DeleteOptions, ListOptions
from kactors.apiserver.registry.deletion import check_preconditions, delete
from kactors.apiserver.registry.guaranteed_update import WriteDecision
from kactors.apiserver.registry.object_store import ObjectStore, encode_checked
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import Stored

#: Maximum evictions that the disruption controller has not processed yet.
DISRUPTED_PODS_MAX: Final = 2000
_ATTEMPTS: Final = 20
_WOULD_VIOLATE: Final = "Cannot evict pod as it would violate the pod's disruption budget."
_CAUSE: Final = "DisruptionBudget"
_REFUSES: Final = "does not allow evicting pods currently"
_NEGATIVE: Final = "pdb disruptions allowed is negative"
_UNCONFIRMED: Final = "not confirmed by PDB controller"


async def evict(store: ObjectStore, write: Write, eviction: Object) -> None:
    """Delete a pod if its PodDisruptionBudget allows it.

    Raises:
        TooManyRequests: the budget does not allow a disruption at present.
        NotFound: the pod does not exist.
        Conflict: a precondition failed.
    """
    request = write.admission(Operation.CREATE, eviction, None)
    await store.admission.admit(request)
    options = _options_of(write, eviction)
    await store.admission.validate(request)
    deletion = attrs.evolve(write, subresource="", dry_run=write.dry_run or options.dry_run)
    for attempt in range(_ATTEMPTS):
        pod = (await read(store.backend, write.resource, write.namespace, write.name)).object
        if not _budget_does_not_matter(pod):
            break
        pinned = options
        if not is_terminal(pod) and not is_being_deleted(pod):
            pinned = _with_version_precondition(options, pod)  # it must not become ready meanwhile
        try:
            await _mark_and_delete(store, deletion, pinned)
        except Conflict:
            if options.resource_version or attempt == _ATTEMPTS - 1:
                raise
        else:
            return
    budgets = await _matching_budgets(store, pod)
    if len(budgets) > 1:
        raise ApiError(
            "This pod has more than one PodDisruptionBudget, which the eviction subresource does "
            "not support."
        )
    if not budgets:
        await _mark_and_delete(store, deletion, options)
        return
    budget = budgets[0]
    if is_exempt_from_budget(pod, budget):
        try:
            await _mark_and_delete(store, deletion, _with_version_precondition(options, pod))
        except Conflict:
            if options.resource_version:
                raise
            raise _still_processed_error(budget) from None
        return
    await _take_from(store, deletion, name_of(budget))
    await _mark_and_delete(store, deletion, options)


def _options_of(write: Write, eviction: Object) -> DeleteOptions:
    if name_of(eviction) not in {"", write.name}:
        raise BadRequest("name in URL does not match name in Eviction object")
    options = DeleteOptions.parse({}, eviction.get("deleteOptions") or {}, write.resource.minor)
    if options.only_if_corrupt:
        detail = "can not be set for pod eviction, try after removing the option"
        fault = invalid(f"deleteOptions.{ONLY_IF_CORRUPT}", True, detail)
        raise Invalid("Eviction", write.name, [fault], group="policy")
    return options


async def _mark_and_delete(store: ObjectStore, write: Write, options: DeleteOptions) -> None:
    """Set the condition ``DisruptionTarget`` of a pod, and delete it.

    Source: ``addConditionAndDeletePod``.
    """
    status_write = Write(
        LOOPBACK, write.resource, write.namespace, write.name, subresource="status"
    )

    async def decide_marking(current: Stored | None) -> WriteDecision:
        if current is None:
            raise write.not_found()
        pod = decode(current.body, current.revision)
        check_preconditions(write, pod, options)
        condition = {
            "type": "DisruptionTarget",
            "status": "True",
            "reason": "EvictionByEvictionAPI",
            "message": "Eviction API: evicting",
            "lastProbeTime": None,
            "lastTransitionTime": store.backend.now(),
        }
        before = get_condition(pod, "DisruptionTarget") or {}
        if before.get("status") == "True" and (since := before.get("lastTransitionTime")):
            condition["lastTransitionTime"] = since
        observed = field(pod, "status", "observedGeneration") or before.get("observedGeneration")
        if observed:
            condition["observedGeneration"] = observed
        if condition == before:
            return WriteDecision()
        others = [
            other
            for other in field(pod, "status", "conditions", default=())
            if other.get("type") != condition["type"]
        ]
        marked = replaced(pod, [*others, condition], "status", "conditions")
        return WriteDecision(encode_checked(marked))

    if not write.dry_run:
        written = await store.guaranteed(status_write, decide_marking)
        if options.resource_version:
            options = attrs.evolve(options, resource_version=str(written.revision))
    await delete(store, write, options, admit=False)  # admission sees only the Eviction


def _with_version_precondition(options: DeleteOptions, pod: Object) -> DeleteOptions:
    if options.resource_version:
        return options
    return attrs.evolve(options, resource_version=resource_version_of(pod))


def _budget_does_not_matter(pod: Object) -> bool:
    phase = field(pod, "status", "phase")
    return phase == "Pending" or is_terminal(pod) or is_being_deleted(pod)


def is_exempt_from_budget(pod: Object, budget: Object) -> bool:
    """Return whether an unready pod can be deleted without counting as a disruption."""
    if is_true(pod, "Ready"):
        return False
    if field(budget, "spec", "unhealthyPodEvictionPolicy") == "AlwaysAllow":
        return True
    healthy = field(budget, "status", "currentHealthy", default=0)
    desired = field(budget, "status", "desiredHealthy", default=0)
    return bool(healthy >= desired > 0)


async def _matching_budgets(store: ObjectStore, pod: Object) -> Sequence[Object]:
    resource = store.backend.registry.get("policy", "v1", "poddisruptionbudgets")
    namespace = pod["metadata"]["namespace"]
    page = await read_page(store.backend, resource, namespace, ListOptions())
    budgets = [entry.object for entry in page.entries]
    labels = labels_of(pod)
    return [
        budget
        for budget in budgets
        if LabelSelector.from_object(field(budget, "spec", "selector")).matches(labels)
    ]


async def _take_from(store: ObjectStore, write: Write, name: str) -> None:
    """Count a disruption in the status of a budget.

    Raises:
        TooManyRequests: the budget does not allow a disruption at present.
        Forbidden: the status of the budget is invalid.
    """
    resource = store.backend.registry.get("policy", "v1", "poddisruptionbudgets")
    budget_write = Write(
        LOOPBACK, resource, write.namespace, name, subresource="status", dry_run=write.dry_run
    )

    async def decide_budget_update(current: Stored | None) -> WriteDecision:
        if current is None:
            raise budget_write.not_found()
        budget = decode(current.body, current.revision)
        left = _disruptions_left(budget, write.resource.minor)
        status = budget["status"]
        pods = {**(status.get("disruptedPods") or {}), write.name: store.backend.now()}
        new = {**status, "disruptionsAllowed": left, "disruptedPods": pods}
        if not left:
            condition = {
                "type": "DisruptionAllowed",
                "status": "False",
                "observedGeneration": status.get("observedGeneration") or 0,
                "lastTransitionTime": store.backend.now(),
                "reason": "InsufficientPods",
                "message": "",
            }
            new["conditions"] = with_condition(status.get("conditions") or (), condition)
        return WriteDecision(encode_checked({**budget, "status": new}))

    await store.guaranteed(budget_write, decide_budget_update)


def _disruptions_left(budget: Object, minor: int) -> int:
    """Return how many disruptions a budget allows after this one.

    Source: `checkAndDecrement`.
    """
    name, status = name_of(budget), budget.get("status") or {}
    if (status.get("observedGeneration") or 0) < generation_of(budget):
        raise _still_processed_error(budget)
    allowed: int = status.get("disruptionsAllowed") or 0
    if allowed < 0:
        raise _broken_budget(name, _NEGATIVE, _NEGATIVE, minor)
    if len(status.get("disruptedPods") or ()) > DISRUPTED_PODS_MAX:
        why = f"DisruptedPods map too big - too many evictions {_UNCONFIRMED}"
        raise _broken_budget(name, why, f"too many pending evictions {_UNCONFIRMED}", minor)
    if not allowed:
        raise _eviction_refusal(f"The disruption budget {name} {_refusal_cause(status, minor)}")
    return allowed - 1


def _refusal_cause(status: Object, minor: int) -> str:
    desired, healthy = status.get("desiredHealthy") or 0, status.get("currentHealthy") or 0
    condition = get_condition({"status": status}, "DisruptionAllowed") or {}
    message = condition.get("message") if condition.get("status") == "False" else ""
    quotes = enabled("EvictionQuotesCondition", minor)
    if quotes and message and condition.get("reason") == "SyncFailed":
        return f"{_REFUSES} because it failed sync: {message}"  # then the numbers mean nothing
    if healthy <= desired or not quotes:
        return f"needs {desired} healthy pods and has {healthy} currently"
    return f"{_REFUSES} ({condition['reason']}): {message}" if message else _REFUSES


def _broken_budget(name: str, why: str, cause: str, minor: int) -> Forbidden:
    refusal = Forbidden("poddisruptionbudget", name, why, group="policy")
    if enabled("EvictionCauses", minor):
        causes = (Cause(_CAUSE, f"The disruption budget {name} {_REFUSES}: {cause}"),)
        refusal.details = attrs.evolve(refusal.details, causes=causes)
    return refusal


def _still_processed_error(budget: Object) -> TooManyRequests:
    detail = f"The disruption budget {name_of(budget)} is still being processed by the server."
    return _eviction_refusal(detail, retry_after_s=10)


def _eviction_refusal(detail: str, *, retry_after_s: int = 0) -> TooManyRequests:
    refusal = TooManyRequests(_WOULD_VIOLATE, retry_after_s=retry_after_s)
    refusal.details = attrs.evolve(refusal.details, causes=(Cause(_CAUSE, detail),))
    return refusal
