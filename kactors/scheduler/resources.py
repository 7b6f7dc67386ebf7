"""Amounts of resources: requests of pods, and capacities of nodes.

Amounts are integers: thousandths of a CPU core for ``cpu``, bytes for ``memory`` and
``ephemeral-storage``, whole units for all other resources.

Sources: kubernetes staging/src/k8s.io/component-helpers/resource/helpers.go (``PodRequests``),
pkg/scheduler/util/pod_resources.go (the defaults of missing requests); kubernetes
pkg/scheduler/framework/plugins/imagelocality/image_locality.go (``normalizedImageName``).
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.api.pods import Amounts, container_requests, is_pod_level, total_requests
from kactors.api.quantity import milli_value, value
from kactors.interpreter import classes

#: The default request of a container in scores: a tenth of a core, 200 MiB.
DEFAULT_CPU_MILLI = 100
DEFAULT_MEMORY_BYTES = 200 * 1024 * 1024
_DEFAULTS: Final = {"cpu": DEFAULT_CPU_MILLI, "memory": DEFAULT_MEMORY_BYTES}


@classes.frozen
class Resources:
    """An amount of each resource.

    Attributes:
        cpu_milli: thousandths of a core.
        ephemeral_bytes: bytes of ephemeral storage.
        pods: the number of pods; only nodes have it.
        scalars: everything else by name (extended resources, huge pages); no zeros.
    """

    cpu_milli: int = 0
    memory_bytes: int = 0
    ephemeral_bytes: int = 0
    pods: int = 0
    scalars: Mapping[str, int] = attrs.field(factory=dict)

    def __bool__(self) -> bool:
        """Return whether any amount is not zero."""
        return bool(self.cpu_milli or self.memory_bytes or self.ephemeral_bytes or self.scalars)

    def get(self, name: str) -> int:
        """Return the amount of one resource by its Kubernetes name."""
        match name:
            case "cpu":
                return self.cpu_milli
            case "memory":
                return self.memory_bytes
            case "ephemeral-storage":
                return self.ephemeral_bytes
            case _:
                return self.scalars.get(name, 0)


def resources_of(amounts: Object) -> Resources:
    """Read a ``ResourceList``, for instance a node's ``status.allocatable``."""
    scalars = {
        name: amount
        for name, quantity in amounts.items()
        if name not in _NATIVE and (amount := value(quantity))
    }
    return Resources(
        cpu_milli=milli_value(amounts.get("cpu", 0)),
        memory_bytes=value(amounts.get("memory", 0)),
        ephemeral_bytes=value(amounts.get("ephemeral-storage", 0)),
        pods=value(amounts.get("pods", 0)),
        scalars=scalars,
    )


_NATIVE = ("cpu", "memory", "ephemeral-storage", "pods")


def is_extended(name: str) -> bool:
    """Return whether a resource is an extended resource.

    Source: kubernetes pkg/apis/core/v1/helper/helpers.go (``IsExtendedResourceName``).
    """
    native = "/" not in name or "kubernetes.io/" in name
    return not (native or name.startswith("requests."))


@classes.frozen
class Scored:
    """Return a pod's requests, and the requests with defaults that scores are based on."""

    cpu_milli: int
    memory_bytes: int


def pod_requests(spec: Object) -> tuple[Resources, Scored, Scored]:
    """Return a pod's requests, and those on which NodeResourcesFit bases its scores.

    Filters subtract the first. For scores, the second is that of a pod on a node, and the third
    that of the pod being scheduled, for which upstream ignores the requests of the pod as a whole.
    """
    plain = total_requests(spec)
    scored = alone = _scored_requests(spec, _requests_or_defaults)
    own = (spec.get("resources") or {}).get("requests") or {}
    if any(map(is_pod_level, own)):
        missing = {name: amount for name, amount in _DEFAULTS.items() if name not in plain}
        scored = _scored_requests(spec, lambda container: missing | container_requests(container))
        alone = _scored_requests({**spec, "resources": None}, _requests_or_defaults)
    requests = Resources(
        cpu_milli=plain.pop("cpu", 0),
        memory_bytes=plain.pop("memory", 0),
        ephemeral_bytes=plain.pop("ephemeral-storage", 0),
        scalars={name: amount for name, amount in plain.items() if amount},
    )
    return requests, scored, alone


def _scored_requests(spec: Object, of: Callable[[Object], Amounts]) -> Scored:
    total = total_requests(spec, of)
    return Scored(total.get("cpu", 0), total.get("memory", 0))


def _requests_or_defaults(container: Object) -> Amounts:
    return _DEFAULTS | container_requests(container)


def normal_name(name: str) -> str:
    """Return an image name with its tag, which is ``:latest`` by default.

    Example:
        >>> normal_name("registry:5000/web")
        'registry:5000/web:latest'
    """
    return name if name.rfind(":") > name.rfind("/") else f"{name}:latest"


def images_of_pod(containers: Iterable[Object]) -> tuple[str, ...]:
    """Return the images of these containers, in their order."""
    return tuple(
        normal_name(container["image"]) for container in containers if container.get("image")
    )


def images_of_node(status: Object) -> dict[str, int]:
    """Return the sizes, in bytes, of all images that a node reports, by each of their names."""
    return {
        normal_name(name): image.get("sizeBytes", 0)
        for image in status.get("images") or ()
        for name in image.get("names") or ()
    }
