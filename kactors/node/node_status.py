"""The Node object as its kubelet reports it.

Source: kubernetes pkg/kubelet/kubelet_node_status.go, pkg/kubelet/nodestatus/setters.go.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from kactors import __version__
from kactors.api.meta import get_condition
from kactors.api.objects import Object, field
from kactors.api.pods import is_native
from kactors.api.quantity import Quantity, canonical, format_quantity, parse_quantity
from kactors.api.releases import full_version
from kactors.api.service_addresses import IPV6, family_of
from kactors.api.times import format_time
from kactors.client.events import NORMAL, WARNING
from kactors.node.config import KubeletConfig
from kactors.node.runtime.cri import ALL_FEATURES, RuntimeFeatures

UNINITIALIZED: Final[Object] = {
    "key": "node.cloudprovider.kubernetes.io/uninitialized",
    "value": "true",
    "effect": "NoSchedule",
}
KUBELET_PORT: Final = 10250
#: For nodes without real programs. It is fixed, so that a seed gives the same run on any machine.
_SIMULATED_ARCHITECTURE: Final = "amd64"
_IMAGES_MAX: Final = 50
#: Volumes are attached by the controller, not by the kubelet.
_ATTACHED_BY_CONTROLLER: Final = {"volumes.kubernetes.io/controller-managed-attach-detach": "true"}
#: The optional features that this kubelet declares, for schedulers.
_FEATURES: Final = ("RestartAllContainersOnContainerExits",)


def allocatable_of(config: KubeletConfig) -> dict[str, str]:
    """Return the allocatable resources: the capacity without reserved amounts and huge pages."""
    allocatable = {}
    for name, text in config.capacity.items():
        left = parse_quantity(text) - parse_quantity(config.reserved.get(name, "0"))
        huge = huge_page_bytes(config) if name == "memory" else 0
        if huge or left.nanos < 0:
            left = Quantity(max(0, left.nanos - huge * 10**9), left.format)
        allocatable[name] = format_quantity(left)
    return allocatable


def huge_page_bytes(config: KubeletConfig) -> int:
    """Return the part of a node's memory that is set aside as huge pages."""
    return sum(
        parse_quantity(text).value()
        for name, text in config.capacity.items()
        if name.startswith("hugepages-")
    )


def new_node(config: KubeletConfig, info: Mapping[str, str] | None = None) -> Object:
    """Return the Node object with which a kubelet registers itself.

    Args:
        info: the known properties of the system, as for `node_status`.
    """
    labels = {
        "kubernetes.io/hostname": config.node,
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": (info or {}).get("architecture", _SIMULATED_ARCHITECTURE),
        **config.labels,
    }
    spec: Object = {}
    taints = [*config.taints, *([UNINITIALIZED] if config.external_cloud else [])]
    if taints:
        spec["taints"] = taints
    if config.provider_id:
        spec["providerID"] = config.provider_id
    if config.pod_cidr and IPV6 in map(family_of, config.node_ips):
        spec["podCIDRs"] = config.pod_cidr.split(",")
        spec["podCIDR"] = spec["podCIDRs"][0]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": config.node,
            "labels": labels,
            "annotations": dict(_ATTACHED_BY_CONTROLLER),
        },
        "spec": spec,
    }


def node_status(
    config: KubeletConfig,
    before: Object,
    *,
    now_ns: int,
    boot_id: str,
    problem: str = "",
    pressure: Collection[str] = (),
    images: Mapping[str, int] | None = None,
    info: Mapping[str, str] | None = None,
    features: RuntimeFeatures = ALL_FEATURES,
) -> Object:
    """Return the ``NodeStatus`` of the node.

    Args:
        before: the present status of the Node.
        now_ns: the host's wall clock.
        boot_id: the boot ID of the host's present life.
        problem: the reason if the node is not ready; otherwise empty.
        pressure: the active pressure conditions, such as ``MemoryPressure``.
        images: the images on the node, with their sizes in bytes.
        info: the known properties of the system, for ``nodeInfo``.
        features: the features of the container runtime.
    """
    now = format_time(now_ns)
    largest = sorted((images or {}).items(), key=lambda item: (-item[1], item[0]))[:_IMAGES_MAX]
    # Others may add extended resources to the capacity, and remove them; None deletes in a patch.
    known = before.get("capacity") or {}
    removed = {name: None for name in before.get("allocatable") or () if not is_native(name)}
    status: Object = {
        # As the API server stores them: another spelling would be news in every period.
        "capacity": {name: canonical(text) for name, text in config.capacity.items()},
        "allocatable": removed | known | allocatable_of(config),
        "nodeInfo": {
            "machineID": config.node,
            "systemUUID": config.node,
            "bootID": boot_id,
            "kernelVersion": "simulated",
            "osImage": "simulated",
            "containerRuntimeVersion": f"simulated://{__version__}",
            "kubeletVersion": f"v{full_version(config.minor)}+kactors-{__version__}",
            "kubeProxyVersion": "",
            "operatingSystem": "linux",
            "architecture": _SIMULATED_ARCHITECTURE,
            **(info or {}),
        },
        "daemonEndpoints": {"kubeletEndpoint": {"Port": KUBELET_PORT}},
        "images": [{"names": [name], "sizeBytes": size} for name, size in largest],
        "conditions": _node_conditions(before, problem, pressure, now),
        "declaredFeatures": list(_FEATURES),
        "features": {"supplementalGroupsPolicy": features.strict_groups},
        "runtimeHandlers": [
            {
                "name": "",
                "features": {
                    "recursiveReadOnlyMounts": features.recursive_read_only,
                    "userNamespaces": features.user_namespaces,
                },
            }
        ],
    }
    if not config.external_cloud:
        status["addresses"] = [
            *({"type": "InternalIP", "address": ip} for ip in config.node_ips),
            {"type": "Hostname", "address": config.node},
        ]
    return status


def _node_conditions(
    before: Object, problem: str, pressure: Collection[str], now: str
) -> list[Object]:
    table = (
        (
            "MemoryPressure",
            "True",
            "KubeletHasInsufficientMemory",
            "kubelet has insufficient memory available",
        )
        if "MemoryPressure" in pressure
        else (
            "MemoryPressure",
            "False",
            "KubeletHasSufficientMemory",
            "kubelet has sufficient memory available",
        ),
        ("DiskPressure", "True", "KubeletHasDiskPressure", "kubelet has disk pressure")
        if "DiskPressure" in pressure
        else ("DiskPressure", "False", "KubeletHasNoDiskPressure", "kubelet has no disk pressure"),
        ("PIDPressure", "False", "KubeletHasSufficientPID", "kubelet has sufficient PID available"),
        ("Ready", "False", "KubeletNotReady", problem)
        if problem
        else ("Ready", "True", "KubeletReady", "kubelet is posting ready status"),
    )
    conditions = []
    for kind, status, reason, message in table:
        old = get_condition({"status": before}, kind) or {}
        since = old.get("lastTransitionTime") if old.get("status") == status else None
        conditions.append(
            {
                "type": kind,
                "status": status,
                "reason": reason,
                "message": message,
                "lastHeartbeatTime": now,
                "lastTransitionTime": since or now,
            }
        )
    return conditions


def node_events(
    node: str, before: Object, after: Object, *, first: bool
) -> Iterator[tuple[str, str, str]]:
    """Yield the type, the reason and the message of each Event for a change of a node's status.

    Args:
        first: whether this is the first report since the start of the kubelet.
    """
    if first:
        yield NORMAL, "Starting", "Starting kubelet."
        yield NORMAL, "NodeAllocatableEnforced", "Updated Node Allocatable limit across pods"
    boot_id = after["nodeInfo"]["bootID"]
    if (field(before, "nodeInfo", "bootID") or boot_id) != boot_id:
        yield WARNING, "Rebooted", f"Node {node} has been rebooted, boot id: {boot_id}"
    for condition in after["conditions"]:
        old = get_condition({"status": before}, condition["type"]) or {}
        if old.get("status") != condition["status"] or (first and condition["type"] != "Ready"):
            yield status_event(node, condition["reason"].replace("Kubelet", "Node"))


def status_event(node: str, reason: str) -> tuple[str, str, str]:
    """Return the type, the reason and the message of an Event such as ``NodeReady``."""
    return NORMAL, reason, f"Node {node} status is now: {reason}"


def is_news(before: Object, after: Object) -> bool:
    """Return whether a status differs in more than its heartbeat times.

    Conditions that ``after`` does not contain belong to other components and are ignored.
    """
    for name, value in after.items():
        if name == "conditions":
            for condition in value:
                old = get_condition({"status": before}, condition["type"])
                if old is None or _without_timestamps(old) != _without_timestamps(condition):
                    return True
        elif name == "capacity":  # it may also have resources that others have added
            if not value.items() <= (before.get(name) or {}).items():
                return True
        elif before.get(name) != value and not (value == [] and name not in before):
            return True
    return False


def _without_timestamps(condition: Mapping[str, Any]) -> dict[str, Any]:
    return {key: condition.get(key) for key in ("status", "reason", "message")}
