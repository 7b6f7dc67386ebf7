"""Admission plugins for pods: resizes, topology labels, RuntimeClasses and priorities."""

from typing import ClassVar, Final

import attrs

from kactors.api.errors import Cause, Forbidden
from kactors.api.features import enabled
from kactors.api.meta import generation_of, labels_of, name_of
from kactors.api.objects import Object, field
from kactors.api.pods import amounts_of, total_requests
from kactors.api.quantity import parse_quantity
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.backend import Backend
from kactors.apiserver.cache.watchers import EVERYTHING

_OS: Final = "kubernetes.io/os"


class PodResizeValidator(Plugin):
    """Refuses to resize a pod beyond the capacity of its node.

    Source: ``plugin/pkg/admission/podresize`` of Kubernetes.
    """

    operations: ClassVar[tuple[Operation, ...]] = (Operation.UPDATE,)
    resources = frozenset({"pods/resize"})

    async def validate(self, request: AdmissionRequest) -> None:
        """Compare the new requests of a pod with the allocatable resources of its node.

        Raises:
            Forbidden: the requests are larger, or the node's operating system cannot resize pods.
        """
        pod = request.new
        name = field(pod, "spec", "nodeName")
        if not name or generation_of(pod) == generation_of(request.existing):
            return
        node = await self.find("nodes", "", name)
        if node is None:
            raise request.refusal(f'node "{name}" not found')
        system = labels_of(node).get(_OS, "linux")
        if system != "linux":
            why = f'pod resize is only supported on linux nodes, node "{name}" is "{system}"'
            raise _refusal_with_cause(request, why, "UnsupportedPlatform")
        wanted = total_requests(pod["spec"])
        there = amounts_of(field(node, "status", "allocatable", default={}))
        over = [
            f"{name}, requested: {wanted[name]}, allocatable: {there.get(name, 0)}"
            for name in ("cpu", "memory")
            if wanted.get(name, 0) > there.get(name, 0)
        ]
        if over:
            why = f"node didn't have enough allocatable resources: {'; '.join(over)}"
            raise _refusal_with_cause(request, why, "NodeCapacity")


def _refusal_with_cause(request: AdmissionRequest, why: str, reason: str) -> Forbidden:
    refusal = request.refusal(why)
    refusal.details = attrs.evolve(refusal.details, causes=(Cause(reason, ""),))
    return refusal


_LABELS: Final = ("topology.kubernetes.io/zone", "topology.kubernetes.io/region")


class PodTopologyLabels(Plugin):
    """Copies the zone and region labels of a node to the pods bound to it.

    Source: ``plugin/pkg/admission/podtopologylabels`` of Kubernetes.
    """

    resources = frozenset({"pods", "pods/binding"})

    async def admit(self, request: AdmissionRequest) -> None:
        """Add the labels to a binding, or to a new pod that has a node already."""
        if not enabled("PodTopologyLabelsAdmission", request.resource.minor):
            return
        if request.subresource:
            if field(request.new, "target", "kind") == "Node":
                await self._copy_node_labels(request.new, field(request.new, "target", "name"))
        else:
            await self._copy_node_labels(request.new, field(request.new, "spec", "nodeName"))

    async def _copy_node_labels(self, obj: Object, name: str | None) -> None:
        node = await self.find("nodes", "", name) if name else None
        node_labels = {} if node is None else labels_of(node)
        wanted = {label: node_labels[label] for label in _LABELS if label in node_labels}
        if wanted:
            meta = obj.setdefault("metadata", {})
            meta["labels"] = {**(meta.get("labels") or {}), **wanted}


_MISMATCH: Final = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"


class RuntimeClass(Plugin):
    """Sets the overhead and the scheduling rules of a pod's RuntimeClass.

    Source: ``plugin/pkg/admission/runtimeclass`` of Kubernetes.
    """

    resources = frozenset({"pods"})

    async def admit(self, request: AdmissionRequest) -> None:
        """Add the overhead, node selector and tolerations of the RuntimeClass to the pod.

        Raises:
            Forbidden: the class does not exist, or differs from the pod.
        """
        spec: Object = request.new.setdefault("spec", {})
        runtime_class = await self._class_of(request)
        if not runtime_class:
            return
        overhead = field(runtime_class, "overhead", "podFixed")
        if spec.get("overhead") and overhead and not _same(spec["overhead"], overhead):
            raise request.refusal(_MISMATCH)
        if overhead:
            spec["overhead"] = dict(overhead)
        selector = dict(spec.get("nodeSelector") or {})
        for key, value in field(runtime_class, "scheduling", "nodeSelector", default={}).items():
            if selector.setdefault(key, value) != value:
                raise request.refusal(
                    f"conflict: runtimeClass.scheduling.nodeSelector[{key}] = {value}; "
                    f"pod.spec.nodeSelector[{key}] = {selector[key]}"
                )
        if selector:
            spec["nodeSelector"] = selector
        tolerations = list(spec.get("tolerations") or ())
        added = field(runtime_class, "scheduling", "tolerations", default=())
        tolerations += [toleration for toleration in added if toleration not in tolerations]
        if tolerations:
            spec["tolerations"] = tolerations

    async def validate(self, request: AdmissionRequest) -> None:
        """Compare the overhead of the pod with that of its RuntimeClass.

        Raises:
            Forbidden: the overheads differ, or the pod sets one that no class defines.
        """
        overhead = field(request.new, "spec", "overhead")
        defined = field(await self._class_of(request), "overhead", "podFixed")
        if defined and not _same(overhead or {}, defined):
            raise request.refusal(_MISMATCH)
        if overhead and not defined:
            raise request.refusal(
                "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead"
            )

    async def _class_of(self, request: AdmissionRequest) -> Object:
        """Return the RuntimeClass that a pod names; an empty object if it names none."""
        name = field(request.new, "spec", "runtimeClassName")
        if not name:
            return {}
        resource = self.backend.registry.get("node.k8s.io", "v1", "runtimeclasses")
        runtime_class = await self.backend.find(resource, "", name)
        if runtime_class is None:
            raise request.refusal(f'pod rejected: RuntimeClass "{name}" not found')
        return runtime_class


def _same(first: Object, other: Object) -> bool:
    """Return whether two resource lists are equal, regardless of the notation of quantities."""
    return first.keys() == other.keys() and all(
        parse_quantity(first[name]) == parse_quantity(other[name]) for name in first
    )


_GROUP: Final = "scheduling.k8s.io"
_RESOURCE: Final = "priorityclasses"
_OF_THE_SYSTEM: Final = ("system-cluster-critical", "system-node-critical")


#: The priority of a pod without a class, if there is no default class.
DEFAULT_PRIORITY: Final = 0
DEFAULT_PREEMPTION: Final = "PreemptLowerPriority"


class Priority(Plugin):
    """Resolves a pod's PriorityClass to the number that the scheduler compares.

    Source: ``plugin/pkg/admission/priority`` of Kubernetes.
    """

    operations = (Operation.CREATE, Operation.UPDATE, Operation.DELETE)
    resources = frozenset({"pods", f"{_RESOURCE}.{_GROUP}"})

    def __init__(self, backend: Backend) -> None:
        super().__init__(backend)
        self._defaults: list[Object] = []
        self._defaults_version = -1

    async def admit(self, request: AdmissionRequest) -> None:
        """Set the priority of a new pod, and protect the system's priority classes.

        Raises:
            Forbidden: the class does not exist, the pod sets another priority than its class, or
                the request would delete a class of the system.
        """
        if request.operation is Operation.DELETE:
            if request.is_on(_GROUP, _RESOURCE) and request.name in _OF_THE_SYSTEM:
                raise request.refusal("this is a system priority class and cannot be deleted")
            return
        if not request.is_on("", "pods"):
            return
        pod = request.new
        spec = pod.setdefault("spec", {})
        if request.operation is Operation.UPDATE:
            old = request.existing.get("spec") or {}
            for computed in ("priority", "preemptionPolicy"):
                if spec.get(computed) is None and old.get(computed) is not None:
                    spec[computed] = old[computed]
            return
        name, value, policy = await self._class_of(request, spec)
        if name:
            spec["priorityClassName"] = name
        if spec.get("priority") not in {None, value}:
            raise request.refusal(
                f"the integer value of priority ({spec['priority']}) must not be provided in pod "
                f"spec; priority admission controller computed {value} from the given "
                "PriorityClass name"
            )
        spec["priority"] = value
        if not policy:
            return
        if spec.get("preemptionPolicy") not in {None, policy}:
            raise request.refusal(
                f"the string value of PreemptionPolicy ({spec['preemptionPolicy']}) must not be "
                f"provided in pod spec; priority admission controller computed {policy} from the "
                "given PriorityClass name"
            )
        spec["preemptionPolicy"] = policy

    async def _class_of(self, request: AdmissionRequest, spec: Object) -> tuple[str, int, str]:
        """Return the name, value and preemption policy of a pod's PriorityClass.

        The name is empty if there is no class.
        """
        name = spec.get("priorityClassName") or ""
        if not name:
            priority_class = min(
                self._global_defaults(),
                key=lambda priority_class: (priority_class["value"], name_of(priority_class)),
                default=None,
            )
            if priority_class is None:
                return "", DEFAULT_PRIORITY, DEFAULT_PREEMPTION
        else:
            resource = self.backend.registry.get(_GROUP, "v1", _RESOURCE)
            priority_class = await self.backend.find(resource, "", name)
            if priority_class is None:
                raise request.refusal(f"no PriorityClass with name {name} was found")
        return (
            name_of(priority_class),
            priority_class["value"],
            priority_class.get("preemptionPolicy", ""),
        )

    def _global_defaults(self) -> list[Object]:
        cache = self.backend.caches.of(_GROUP, _RESOURCE)
        if cache.version != self._defaults_version:
            classes = (entry.object for entry in cache.select(EVERYTHING))
            self._defaults = [obj for obj in classes if obj.get("globalDefault")]
            self._defaults_version = cache.version
        return self._defaults

    async def validate(self, request: AdmissionRequest) -> None:
        """Refuse a second default PriorityClass.

        Raises:
            Forbidden: another class is already the default.
        """
        if request.operation is Operation.DELETE or not request.is_on(_GROUP, _RESOURCE):
            return
        if not request.new.get("globalDefault"):
            return
        for other in self._global_defaults():
            if request.old is None or name_of(other) != name_of(request.new):
                raise request.refusal(
                    f"PriorityClass {name_of(other)} is already marked as default. Only one "
                    "default can exist"
                )
