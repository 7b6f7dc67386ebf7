"""The subresource ``binding`` of pods, with which the scheduler assigns a pod to a node.

Source: ``pkg/registry/core/pod/storage/storage.go`` of Kubernetes, `BindingREST`.
"""

from kactors.api.codec import decode, hand_over
from kactors.api.errors import ApiError, Conflict
from kactors.api.features import enabled
from kactors.api.field_errors import FieldError, aggregate, not_supported, required
from kactors.api.meta import is_being_deleted, labels_of, name_of, with_condition
from kactors.api.names import is_dns1123_subdomain
from kactors.api.objects import Object, field
from kactors.api.requests import ApiRequest
from kactors.api.validation.common import faulty
from kactors.api.validation.metadata import validate_labels
from kactors.apiserver.admission.plugin import Operation
from kactors.apiserver.handlers.bodies import read_body
from kactors.apiserver.registry.guaranteed_update import Attempt, WriteDecision, Written
from kactors.apiserver.registry.object_store import ObjectStore, encode_checked
from kactors.apiserver.registry.preconditions import storage_conflict
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import Planned, Stored
from kactors.wire import evolve


def of_pod(request: ApiRequest) -> ApiRequest:
    """Convert a request that creates a ``Binding`` to one for the pod's subresource.

    Other requests are returned unchanged.
    """
    if (request.verb, request.group, request.resource) != ("create", "", "bindings"):
        return request
    name = name_of(read_body(request.body))
    return evolve(request, resource="pods", name=name, subresource="binding")


async def bind(store: ObjectStore, write: Write, binding: Object) -> Written:
    """Assign a pod to a node.

    Raises:
        NotFound: the pod does not exist.
        Conflict: the pod is already bound or being deleted, or its UID or version differs.
        ApiError: the binding has no valid target.
    """
    return await store.guaranteed(write, await _admitted(store, write, binding))


async def plan_binding(store: ObjectStore, write: Write, binding: Object) -> Planned | None:
    """Return the write that `bind` would make; see `ObjectStore.plan_update`. Raises as `bind`."""
    return await store.plan_update(write, await _admitted(store, write, binding))


async def _admitted(store: ObjectStore, write: Write, binding: Object) -> Attempt:
    """Return a function that sets the node of an unbound pod."""
    faults = _binding_errors(binding, write.resource.minor)
    if faults:
        raise ApiError(aggregate(faults))
    request = write.admission(Operation.CREATE, binding, None)
    await store.admission.admit(request)
    await store.admission.validate(request)

    async def attempt(current: Stored | None) -> WriteDecision:
        """Decide the binding for the current stored pod."""
        if current is None:
            raise write.not_found()
        pod = decode(current.body, current.revision)
        for label, key in (("UID", "uid"), ("ResourceVersion", "resourceVersion")):
            wanted, actual = binding["metadata"].get(key), pod["metadata"][key]
            if wanted and wanted != actual:
                why = f"{label} in precondition: {wanted}, {label} in object meta: {actual}"
                raise storage_conflict(write, f"Precondition failed: {why}")
        problem = _problem(write.name, pod)
        if problem:
            raise Conflict("pods/binding", write.name, problem)
        bound = _bound_pod(pod, binding, store.backend.now(), write.resource.minor)
        body = encode_checked(bound)
        hand_over(bound, body)
        return WriteDecision(body)

    return attempt


def _binding_errors(binding: Object, minor: int) -> list[FieldError]:
    target = binding.get("target") or {}
    faults = []
    if target.get("kind") not in {None, "", "Node"}:
        faults.append(not_supported("target.kind", target["kind"], ("Node", "<empty>")))
    if not target.get("name"):
        faults.append(required("target.name"))
    elif enabled("BindingValidation", minor):
        faults += faulty("target.name", target["name"], is_dns1123_subdomain(target["name"]))
        faults += validate_labels(labels_of(binding), "metadata.labels")
    return faults


def _problem(name: str, pod: Object) -> str:
    """Return why a pod cannot be bound; empty if it can."""
    if is_being_deleted(pod):
        return f"pod {name} is being deleted, cannot be assigned to a host"
    if node := field(pod, "spec", "nodeName"):
        return f'pod {name} is already assigned to node "{node}"'
    if field(pod, "spec", "schedulingGates"):
        return f"pod {name} has non-empty .spec.schedulingGates"
    return ""


def _bound_pod(pod: Object, binding: Object, now: str, minor: int) -> Object:
    status = dict(pod.get("status") or {})
    if enabled("ClearingNominatedNodeNameAfterBinding", minor):
        status.pop("nominatedNodeName", None)  # a hint that is out of date now
    condition = {
        "type": "PodScheduled",
        "status": "True",
        "lastProbeTime": None,
        "lastTransitionTime": now,
    }
    bound = {
        **pod,
        "spec": {**pod["spec"], "nodeName": binding["target"]["name"]},
        "status": {
            **status,
            "conditions": with_condition(status.get("conditions") or (), condition),
        },
    }
    metadata = dict(pod["metadata"])
    for kind in ("annotations", "labels"):
        added = field(binding, "metadata", kind)
        if added:
            metadata[kind] = {**(metadata.get(kind) or {}), **added}
    return {**bound, "metadata": metadata}
