"""LimitRanger: sets default resources of containers and enforces the limits of a namespace.

Source: ``plugin/pkg/admission/limitranger/admission.go`` of Kubernetes.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import ClassVar, Final

from kactors.api.field_errors import aggregate_texts
from kactors.api.meta import is_being_deleted
from kactors.api.objects import Object, field
from kactors.api.pods import total_quantities
from kactors.api.quantity import Quantity, parse_quantity
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.cache.watchers import Scope

Amounts = Mapping[str, Quantity]
_ANNOTATION: Final = "kubernetes.io/limit-ranger"


class LimitRanger(Plugin):
    """The admission plugin LimitRanger, which applies the LimitRanges of a namespace."""

    operations: ClassVar[tuple[Operation, ...]] = (Operation.CREATE, Operation.UPDATE)
    resources = frozenset({"pods", "pods/resize", "persistentvolumeclaims"})
    configured_by = ("", "limitranges")

    async def admit(self, request: AdmissionRequest) -> None:
        """Set the default requests and limits that containers lack."""
        if not _is_about_containers(request):
            return
        for limits in self._ranges(request.namespace):
            changes = [text for limit_range in limits for text in _fill(request.new, limit_range)]
            if changes:
                meta = request.new["metadata"]
                text = f"LimitRanger plugin set: {'; '.join(changes)}"
                meta["annotations"] = {**(meta.get("annotations") or {}), _ANNOTATION: text}

    async def validate(self, request: AdmissionRequest) -> None:
        """Compare pods and claims with the limits.

        Raises:
            Forbidden: the object violates a limit.
        """
        find: Callable[[Object, Object], Iterator[str]]
        if _is_about_containers(request):
            find = pod_faults
        elif request.is_on("", "persistentvolumeclaims"):
            find = claim_faults
        else:
            return
        if request.old is not None and is_being_deleted(request.old):
            return
        for limits in self._ranges(request.namespace):
            if faults := [
                text for limit_range in limits for text in find(limit_range, request.new["spec"])
            ]:
                raise request.refusal(aggregate_texts(faults))

    def _ranges(self, namespace: str) -> Iterator[list[Object]]:
        """Yield the limits of each LimitRange in a namespace."""
        cache = self.backend.caches.of("", "limitranges")
        for entry in cache.select(Scope(namespace)):
            yield field(entry.object, "spec", "limits", default=[])


def _is_about_containers(request: AdmissionRequest) -> bool:
    """Return whether a request creates or resizes containers; other updates cannot."""
    part = "" if request.operation is Operation.CREATE else "resize"
    return request.is_on("", "pods", part)


def pod_faults(limits: Object, spec: Object) -> Iterator[str]:
    """Yield a message for each limit that a pod violates.

    Args:
        limits: limits of the types ``Container`` and ``Pod``.
    """
    if limits["type"] == "Container":
        for kind in ("containers", "initContainers"):
            for container in spec.get(kind) or ():
                yield from _limit_violations(limits, *_resources(container))
    elif limits["type"] == "Pod":
        pod = {"spec": {**spec, "overhead": {}}}
        yield from _limit_violations(
            limits, total_quantities(pod, "requests"), total_quantities(pod, "limits")
        )


def _fill(pod: Object, limits: Object) -> Iterator[str]:
    """Set default resources in the containers of a pod; yield a description of each."""
    if limits["type"] != "Container":
        return
    for kind in ("containers", "initContainers"):
        noun = "container" if kind == "containers" else "init container"
        for container in field(pod, "spec", kind, default=()):
            resources = container.setdefault("resources", {})
            for part, source in (("requests", "defaultRequest"), ("limits", "default")):
                present = resources.get(part) or {}
                added = {
                    name: amount
                    for name, amount in sorted((limits.get(source) or {}).items())
                    if name not in present
                }
                if added:
                    resources[part] = {**present, **added}
                    yield f"{', '.join(added)} {part[:-1]} for {noun} {container.get('name', '')}"


def _resources(holder: Object) -> tuple[Amounts, Amounts]:
    """Return the requests and the limits of a container or a pod."""
    parts = (field(holder, "resources", part, default={}) for part in ("requests", "limits"))
    requests, limits = (
        {name: parse_quantity(amount) for name, amount in part.items()} for part in parts
    )
    return requests, limits


def _limit_violations(limits: Object, requests: Amounts, most: Amounts) -> Iterator[str]:
    kind = limits["type"]
    for name, text in (limits.get("min") or {}).items():
        least, rule = parse_quantity(text), f"minimum {name} usage per {kind} is {text}"
        if name not in requests:
            yield f"{rule}.  No request is specified"
        elif requests[name] < least:
            yield f"{rule}, but request is {requests[name]}"
        elif name in most and most[name] < least:
            yield f"{rule}, but limit is {most[name]}"
    for name, text in (limits.get("max") or {}).items():
        highest, rule = parse_quantity(text), f"maximum {name} usage per {kind} is {text}"
        if name not in most:
            yield f"{rule}.  No limit is specified"
        elif highest < most[name]:
            yield f"{rule}, but limit is {most[name]}"
        elif name in requests and highest < requests[name]:
            yield f"{rule}, but request is {requests[name]}"
    for name, text in (limits.get("maxLimitRequestRatio") or {}).items():
        rule = f"{name} max limit to request ratio per {kind} is {text}, but"
        requested, bound = requests.get(name), most.get(name)
        if requested is None or not requested.nanos:
            yield f"{rule} no request is specified or request is 0"
        elif bound is None or not bound.nanos:
            yield f"{rule} no limit is specified or limit is 0"
        elif bound.nanos * 10**9 > parse_quantity(text).nanos * requested.nanos:
            yield f"{rule} provided ratio is {bound.nanos / requested.nanos:f}"


def claim_faults(limits: Object, spec: Object) -> Iterator[str]:
    """Yield a message for each limit that a claim's requests violate."""
    if limits["type"] != "PersistentVolumeClaim":
        return
    requests, _ = _resources(spec)
    yield from _limit_violations({"type": limits["type"], "min": limits.get("min")}, requests, {})
    for name, text in (limits.get("max") or {}).items():
        limit_text = f"maximum {name} usage per PersistentVolumeClaim is {text}"
        if name not in requests:
            yield f"{limit_text}.  No request is specified"
        elif parse_quantity(text) < requests[name]:
            yield f"{limit_text}, but request is {requests[name]}"
