"""The ResourceClaims of a pod, and their state after the allocation of devices.

Source: kubernetes staging/src/k8s.io/dynamic-resource-allocation/resourceclaim/claim.go,
pkg/scheduler/framework/plugins/dynamicresources/extendeddynamicresources.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from hashlib import sha256
from typing import Final, Literal

from kactors.api.meta import finalizers_of, key_of, name_of, uid_of
from kactors.api.objects import Object, field, replaced, without
from kactors.api.pods import container_requests
from kactors.api.quantity import Quantity, parse_quantity
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.devices.device import DeviceLocation
from kactors.scheduler.pod_groups import group_of
from kactors.scheduler.pod_info import PodInfo
lazy from kactors.scheduler.devices.allocator import Chosen

#: Maximum pods that use one claim.
RESERVED_MAX: Final = 256
_FINALIZER: Final = "resource.kubernetes.io/delete-protection"
_OPERATORS: Final = {
    "in": "In",
    "notin": "NotIn",
    "exists": "Exists",
    "!": "DoesNotExist",
    "gt": "Gt",
    "lt": "Lt",
}


def claim_names(pod: PodInfo) -> list[tuple[str, str | None]]:
    """Return the names of a pod's claims: in the pod, and that of the ResourceClaim.

    The name is None until the claim is created from its template, and empty if no claim is needed.
    """
    generated = {
        status["name"]: status.get("resourceClaimName") or ""
        for status in field(pod.pod, "status", "resourceClaimStatuses", default=())
    }
    return [
        (claim["name"], claim.get("resourceClaimName") or generated.get(claim["name"]))
        for claim in pod.counted.get("resourceClaims") or ()
    ]


def user_of(claim: Object, pod: PodInfo, view: ClusterView) -> Object:
    """Return the entry for a pod in a claim's ``reservedFor``.

    A claim that the pod's group lists is reserved for the group, so that more than `RESERVED_MAX`
    pods can share it (KEP-5729).
    """
    name = group_of(pod)
    group = view.get("PodGroup", pod.namespace, name) if name else None
    if group is not None:
        shared = (
            *field(group, "spec", "resourceClaims", default=()),
            *field(group, "status", "resourceClaimStatuses", default=()),
        )
        if any(entry.get("resourceClaimName") == name_of(claim) for entry in shared):
            identity = {"name": name, "uid": uid_of(group)}
            return {"apiGroup": "scheduling.k8s.io", "resource": "podgroups", **identity}
    return {"resource": "pods", "name": pod.name, "uid": pod.uid}


def is_reserved_for(claim: Object, user: Object) -> bool:
    """Return whether a pod or a pod group may use a claim's devices."""
    users = field(claim, "status", "reservedFor", default=())
    return any(other.get("uid") == user["uid"] for other in users)


def reserved(claim: Object, user: Object) -> Object:
    """Return a claim that is reserved for a pod or a pod group."""
    users = [*field(claim, "status", "reservedFor", default=()), user]
    return replaced(claim, users, "status", "reservedFor")


def deallocated(claim: Object) -> Object:
    """Return a claim without its devices and their users."""
    for name in ("allocation", "reservedFor", "devices"):
        claim = without(claim, "status", name)
    return claim


def binding_state(claim: Object) -> Literal["ready", "waiting", "failed"]:
    """Return whether drivers have met the binding conditions of a claim's devices (KEP-5007)."""
    state: Literal["ready", "waiting"] = "ready"
    for result in field(claim, "status", "allocation", "devices", "results", default=()):
        if not result.get("bindingConditions"):
            continue
        true = {
            condition["type"]
            for status in field(claim, "status", "devices", default=())
            if all(status.get(key) == result[key] for key in ("driver", "pool", "device"))
            for condition in status.get("conditions") or ()
            if condition.get("status") == "True"
        }
        if true.intersection(result.get("bindingFailureConditions") or ()):
            return "failed"
        if not true.issuperset(result["bindingConditions"]):
            state = "waiting"
    return state


def allocated(
    claim: Object,
    chosen: "Sequence[Chosen]",
    class_of: Callable[[str], Object | None],
    node: str = "",
) -> Object:
    """Return a claim with its allocated devices, which were chosen for a node."""
    results = []
    for number, choice in enumerate(chosen):
        driver, pool, device = choice.device.id
        result: Object = {
            "request": choice.request,
            "driver": driver,
            "pool": pool,
            "device": device,
        }
        if choice.admin:
            result["adminAccess"] = True
        if choice.tolerations:
            result["tolerations"] = list(choice.tolerations)
        for name in ("bindingConditions", "bindingFailureConditions"):
            if conditions := choice.device.obj.get(name):
                result[name] = list(conditions)
        if choice.consumed is not None:
            result["shareID"] = _share_id(claim, number)
            capacity = choice.device.obj.get("capacity") or {}
            result["consumedCapacity"] = {
                name: str(Quantity(amount, parse_quantity(capacity[name]["value"]).format))
                for name, amount in choice.consumed.items()
            }
        results.append(result)
    devices: Object = {"results": results}
    if config := list(_config(claim, chosen, class_of)):
        devices["config"] = config
    allocation: Object = {"devices": devices}
    if (selector := _node_selector(chosen, node)) is not None:
        allocation["nodeSelector"] = selector
    finalizers = [*finalizers_of(claim)]
    if _FINALIZER not in finalizers:
        claim = replaced(claim, [*finalizers, _FINALIZER], "metadata", "finalizers")
    return replaced(claim, allocation, "status", "allocation")


def _share_id(claim: Object, number: int) -> str:
    """Return a UUID for a claim's share of a device; derived, so that it uses no randomness."""
    text = sha256(f"{key_of(claim)}/{uid_of(claim)}/{number}".encode()).hexdigest()
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:32]}"


def _config(
    claim: Object, chosen: "Sequence[Chosen]", class_of: Callable[[str], Object | None]
) -> Iterable[Object]:
    """Yield the configurations for drivers: first the device classes', then the claim's."""
    spec = claim["spec"]["devices"]
    taken = {choice.request for choice in chosen}
    requests_by_class: dict[str, list[str]] = {}
    for request in spec.get("requests") or ():
        exactly = request.get("exactly")
        for alternative in (exactly,) if exactly else request.get("firstAvailable") or ():
            name = request["name"] if exactly else f"{request['name']}/{alternative['name']}"
            if name in taken:
                requests_by_class.setdefault(alternative["deviceClassName"], []).append(name)
    configs = [
        {"source": "FromClass", "requests": requests, **config}
        for class_name, requests in requests_by_class.items()
        for config in field(class_of(class_name) or {}, "spec", "config", default=())
    ]
    configs += [{"source": "FromClaim", **config} for config in spec.get("config") or ()]
    for config in configs:
        wanted = config.get("requests") or ()
        applies = [name in wanted or name.partition("/")[0] in wanted for name in taken]
        if not wanted or all(applies):  # without names it applies to all requests
            yield {key: value for key, value in config.items() if key != "requests"}
        elif any(applies):
            yield config


def _node_selector(chosen: "Sequence[Chosen]", node: str) -> Object | None:
    """Return the selector of the nodes that can access all devices; None for all nodes."""
    merged: dict[str, list[Object]] = {}
    for choice in chosen:
        location: DeviceLocation = choice.device.place
        if only := location.node or (choice.device.obj.get("bindsToNode") and node):
            names = {"key": "metadata.name", "operator": "In", "values": [only]}
            return {"nodeSelectorTerms": [{"matchFields": [names]}]}
        if location.selector is not None and location.selector.terms:
            term = location.selector.terms[0]
            for key, rules in (("matchExpressions", term.expressions), ("matchFields", term.names)):
                for rule in rules:
                    values = {"values": list(rule.values)} if rule.values else {}
                    entry = {"key": rule.key, "operator": _OPERATORS[rule.operator], **values}
                    if entry not in merged.setdefault(key, []):
                        merged[key].append(entry)
    return {"nodeSelectorTerms": [merged]} if merged else None


# -- extended resources that are devices ---------------------------------------------------


def extended_classes(pod: PodInfo, view: ClusterView) -> Mapping[str, str]:
    """Return a pod's extended resources that device classes provide, with the class names."""
    by_name: dict[str, str] = {}
    for name in sorted(pod.needs.requests.scalars):
        of_class = view.class_of_resource(name)
        if of_class:
            by_name[name] = of_class
    return by_name


def extended_requests(pod: PodInfo, resource: str) -> tuple[dict[str, int], list[tuple[str, str]]]:
    """Return the device requests for an extended resource, and the containers that use them.

    An init container uses the devices of containers that start after it. What is then missing for
    the largest one is a further request, which all init containers share.

    Source: ``createRequestsAndMappings``.

    Returns:
        The number of devices by the name of the request; pairs of container and request.
    """
    inits = pod.counted.get("initContainers") or ()
    lasting: list[tuple[int, str, str, int]] = []
    passing: list[tuple[int, str, str, int]] = []
    for index, container in enumerate((*inits, *pod.counted["containers"])):
        amounts = container_requests(container)
        if count := amounts.get(resource):
            request = f"container-{index}-request-{sorted(amounts).index(resource)}"
            lasts = index >= len(inits) or container.get("restartPolicy") == "Always"
            (lasting if lasts else passing).append((index, container["name"], request, count))
    counts = {request: count for _, _, request, count in lasting}
    uses = [(name, request) for _, name, request, _ in lasting]
    lacking: dict[str, int] = {}
    for index, name, request, count in passing:
        missing = count
        for later, _, theirs, _ in lasting:
            if later > index and missing > 0:
                uses.append((name, theirs))
                missing -= counts[theirs]
        if missing > 0:
            uses.append((name, request))
            lacking[request] = missing
    if not lacking:
        return counts, uses
    largest = max(lacking, key=lacking.__getitem__)
    uses = [(name, largest if request in lacking else request) for name, request in uses]
    return {**counts, largest: lacking[largest]}, uses


def extended_claim_name(pod: PodInfo) -> str:
    """Return the name of the claim for a pod's extended resources."""
    # Upstream generates it; here the claim is assumed under its name before it is created.
    # It depends on the UID, since the claim of an earlier pod of this name may still exist.
    return f"{pod.name}-extended-resources-{pod.uid[-5:]}"


def extended_claim_status(pod: PodInfo, resources: Iterable[str]) -> Object:
    """Return the ``extendedResourceClaimStatus`` of a pod that gets resources as devices."""
    mappings = [
        {"containerName": container, "resourceName": resource, "requestName": request}
        for resource in resources
        for container, request in extended_requests(pod, resource)[1]
    ]
    return {"requestMappings": mappings, "resourceClaimName": extended_claim_name(pod)}


def extended_claim(pod: PodInfo, classes: Mapping[str, str]) -> Object:
    """Return the claim for a pod's extended resources, one device for each unit."""
    requests = [
        {
            "name": name,
            "exactly": {
                "deviceClassName": of_class,
                "allocationMode": "ExactCount",
                "count": count,
            },
        }
        for name, count, of_class in sorted(
            (*request, of_class)
            for resource, of_class in classes.items()
            for request in extended_requests(pod, resource)[0].items()
        )
    ]
    owner = {
        "apiVersion": "v1",
        "kind": "Pod",
        "name": pod.name,
        "uid": pod.uid,
        "controller": True,
    }
    return {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaim",
        "metadata": {
            "name": extended_claim_name(pod),
            "namespace": pod.namespace,
            "annotations": {"resource.kubernetes.io/extended-resource-claim": "true"},
            "ownerReferences": [owner],
        },
        "spec": {"devices": {"requests": requests}},
    }
