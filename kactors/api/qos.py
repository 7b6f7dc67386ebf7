"""The quality of service of pods: the order of eviction when a node is short of something.

Source: kubernetes pkg/apis/core/v1/helper/qos/qos.go.
"""

from kactors.api.objects import Object
from kactors.api.quantity import parse_quantity

_COMPUTE = ("cpu", "memory")


def qos_class(pod: Object) -> str:
    """Return Guaranteed, Burstable or BestEffort.

    Guaranteed: each container has limits of CPU and memory, and equal requests. BestEffort: no
    container has limits or requests. Init containers count, ephemeral ones do not. If the pod as a
    whole has resources, only these count.
    """
    spec: Object = pod.get("spec") or {}
    containers = [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]
    if any((spec.get("resources") or {}).values()):
        containers = [spec]
    guaranteed, anything = True, False
    for container in containers:
        resources: Object = container.get("resources") or {}
        limits, requests = (
            _positive_amounts(resources, "limits"),
            _positive_amounts(resources, "requests"),
        )
        anything = anything or bool(limits) or bool(requests)
        # A missing request defaults to the limit, but a request of zero does not.
        if len(limits) < len(_COMPUTE) or any(
            requests.get(name) != limits.get(name) for name in resources.get("requests") or ()
        ):
            guaranteed = False
    if not anything:
        return "BestEffort"
    return "Guaranteed" if guaranteed else "Burstable"


def _positive_amounts(resources: Object, name: str) -> dict[str, int]:
    quantities = resources.get(name) or {}
    amounts = {
        resource: parse_quantity(quantities[resource]).nanos
        for resource in _COMPUTE
        if resource in quantities
    }
    return {resource: amount for resource, amount in amounts.items() if amount > 0}
