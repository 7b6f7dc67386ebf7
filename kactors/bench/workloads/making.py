"""Construction of the objects that operations create.

Generated names contain numbers instead of upstream's five random characters, which would collide
among ten thousand pods.

Source: kubernetes test/integration/scheduler_perf/util.go and ``test/utils/runners.go``.
"""

from collections.abc import Iterator
from typing import Final

from kactors.api.meta import annotations_of
from kactors.api.objects import Object, core_object
from kactors.bench.workloads.operations import (
    CreateAny,
    CreateDriver,
    CreateNamespaces,
    CreateNodes,
    CreatePods,
    UpdateAny,
)
from kactors.bench.workloads.template import Template

_HOSTNAME: Final = "kubernetes.io/hostname"
_NODE: Final[Object] = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {},
    "spec": {},
    "status": {
        "capacity": {"cpu": "4", "memory": "32Gi", "pods": "110"},
        "conditions": [{"type": "Ready", "status": "True"}],
    },
}
_AMOUNTS: Final = {"cpu": "100m", "memory": "500Mi"}
_POD: Final[Object] = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"generateName": "pod-"},
    "spec": {
        "containers": [
            {
                "name": "pause",
                "image": "registry.k8s.io/pause:3.10",
                "ports": [{"containerPort": 80}],
                "resources": {"requests": _AMOUNTS, "limits": _AMOUNTS},
            }
        ]
    },
}


def nodes(operation: CreateNodes) -> Iterator[Object]:
    """Yield the nodes, each with its name as a label."""
    for number in range(operation.count):
        node = _object_or_default(operation.template, _NODE, number, operation.count)
        unique = f"{operation.index}-{number:05}"
        node = named(node, unique, prefix="node-")
        metadata = node["metadata"]
        labels = {**(metadata.get("labels") or {}), _HOSTNAME: metadata["name"]}
        if operation.label is not None:
            values = operation.label.values or (unique,)
            labels[operation.label.key] = values[number % len(values)]
        status = node.get("status") or {}
        if "allocatable" not in status:  # as the API's defaulting does
            status = {**status, "allocatable": status.get("capacity") or {}}
        if operation.allocatable:
            amounts = {**status["allocatable"], **operation.allocatable}
            status = {**status, "allocatable": amounts}
        yield {**node, "metadata": {**metadata, "labels": labels}, "status": status}


def namespaces(operation: CreateNamespaces) -> Iterator[Object]:
    """Yield the namespaces."""
    for number in range(operation.count):
        base = _object_or_default(operation.template, namespace(""), number, operation.count)
        name = f"{operation.prefix}-{number}"
        yield {**base, "metadata": {**(base.get("metadata") or {}), "name": name}}


def namespace(name: str) -> Object:
    """Return a namespace."""
    return core_object("Namespace", name)


def storage_node(operation: CreateNodes, name: str) -> Object | None:
    """Return the CSINode of a node, or None if the operation does not define one."""
    if not operation.volumes and not operation.migrated:
        return None
    notes = {"storage.alpha.kubernetes.io/migrated-plugins": ",".join(operation.migrated)}
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "CSINode",
        "metadata": {"name": name, "annotations": notes if operation.migrated else {}},
        "spec": {
            "drivers": [
                {"name": driver, "nodeID": name, "allocatable": {"count": count}}
                for driver, count in operation.volumes.items()
            ]
        },
    }


def pods(operation: CreatePods, turn: int = 0) -> Iterator[Object]:
    """Yield the pods; those of later ``turn`` values have other names."""
    return (pod(operation, number, turn) for number in range(operation.count))


def pod(operation: CreatePods, number: int, turn: int = 0) -> Object:
    """Return one of the pods; see `pods`."""
    again = f"-{turn}" if turn else ""
    new = _object_or_default(operation.template, _POD, number, operation.count)
    new = named(new, f"{operation.index}{again}-{number:06}", namespace=operation.namespace)
    if operation.batch_size:
        metadata, signature = new["metadata"], f"signature-label-{number // operation.batch_size}"
        metadata["labels"] = {**(metadata.get("labels") or {}), "signature": signature}
    if operation.claim is not None:
        uses = {"claimName": f"pvc{again}-{number}"}
        volumes = [{"name": "vol", "persistentVolumeClaim": uses}]
        new["spec"] = {**new["spec"], "volumes": volumes}
    return new


def volume_and_claim(operation: CreatePods, pod: Object) -> tuple[Object, Object] | None:
    """Return a PersistentVolume and a claim for a pod, bound to each other, or None.

    Source: kubernetes test/utils/runners.go (``CreatePodWithPersistentVolume``).
    """
    if operation.volume is None or operation.claim is None:
        return None
    namespace = pod["metadata"]["namespace"]
    name = pod["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"]
    volume = operation.volume.object(0, operation.count)
    claim = operation.claim.object(0, operation.count)
    spec = {**volume["spec"], "claimRef": {"namespace": namespace, "name": name}}
    volume_name = f"pv-{namespace}-{name}"
    for kind, field in (("csi", "volumeHandle"), ("awsElasticBlockStore", "volumeID")):
        if kind in spec:
            spec[kind] = {**spec[kind], field: volume_name}
    notes = {**annotations_of(claim), "pv.kubernetes.io/bind-completed": "true"}
    return (
        {
            **volume,
            "metadata": {**(volume.get("metadata") or {}), "name": volume_name},
            "spec": spec,
            "status": {"phase": "Bound"},
        },
        {
            **claim,
            "metadata": {
                **(claim.get("metadata") or {}),
                "name": name,
                "namespace": namespace,
                "annotations": notes,
            },
            "spec": {**claim["spec"], "volumeName": volume_name},
            "status": {"phase": "Bound"},
        },
    )


def any_objects(operation: CreateAny | UpdateAny) -> Iterator[Object]:
    """Yield the objects of a template, with generated names if it has none."""
    for number in range(operation.count):
        obj = operation.template.object(number, operation.count)
        yield named(obj, f"{operation.index}-{number:06}", namespace=operation.namespace)


def device_slice(operation: CreateDriver, node: str) -> Object:
    """Return the ResourceSlice with a node's devices.

    Source: kubernetes test/integration/scheduler_perf/dra.go (``resourceSlice``).
    """
    attributes = {
        "model": {"string": "A100"},
        "family": {"string": "GPU"},
        "driverVersion": {"version": "1.2.3"},
    }
    return {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceSlice",
        "metadata": {"name": f"{node}-{operation.index}"},
        "spec": {
            "driver": operation.driver,
            "nodeName": node,
            "pool": {"name": node, "generation": 1, "resourceSliceCount": 1},
            "devices": [
                {
                    "name": f"instance-{number}",
                    "attributes": {**attributes, "dra.example.com/numa": {"int": number}},
                    "capacity": {"memory": {"value": "1Gi"}},
                }
                for number in range(operation.devices)
            ],
        },
    }


def named(obj: Object, number: str, *, prefix: str = "", namespace: str = "") -> Object:
    """Return an object with a name and a namespace.

    Args:
        obj: the object from a template.
        number: makes a generated name unique.
        prefix: the prefix of a generated name, used if the template has no name.
        namespace: the namespace; empty to keep that of the template.
    """
    metadata = dict(obj.get("metadata") or {})
    begin = metadata.pop("generateName", "") or prefix
    metadata.setdefault("name", f"{begin}{number}")
    if namespace:
        metadata["namespace"] = namespace
    return {**obj, "metadata": metadata}


def _object_or_default(
    template: Template | None, default: Object, number: int, count: int
) -> Object:
    return default if template is None else template.object(number, count)
