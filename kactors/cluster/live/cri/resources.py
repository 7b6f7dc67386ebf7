"""The resource limits of containers and sandboxes for the runtime.

Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_container_linux.go,
kuberuntime_sandbox_linux.go, pkg/kubelet/qos/policy.go.
"""

from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.objects import Object, field
from kactors.api.pods import all_containers, total_quantities, total_requests
from kactors.api.qos import qos_class
from kactors.api.quantity import milli_value, value
from kactors.node.pods.containers import is_sidecar
from kactors.node.pods.pressure import is_critical

PERIOD: Final = 100_000
SHARES_MIN: Final = 2
_SHARES_MAX: Final = 262_144
_SHARES_OF_CPU: Final = 1024
_QUOTA_MIN: Final = 1000
_GUARANTEED: Final = -997
_BEST_EFFORT: Final = 1000
_NODE_CRITICAL: Final = "system-node-critical"
_PAGES: Final = "hugepages-"
_UNITS: Final = (("GB", 30), ("MB", 20), ("KB", 10))
_HUGE_PAGES: Final = Path("/sys/kernel/mm/hugepages")


@attrs.frozen
class Controls:
    """The limits that the cgroups of a machine support.

    Attributes:
        unified: whether the machine uses cgroup v2, which can kill all processes of a container
            together when memory runs out.
        swap: the use of swap space.
        page_sizes: the sizes of the huge pages that can be limited, in bytes.
    """

    unified: bool = False
    swap: bool = False
    page_sizes: tuple[int, ...] = ()

    @classmethod
    def of(cls, root: Path, pages: Path = _HUGE_PAGES) -> "Controls":
        """Detect the limits that the machine supports.

        Args:
            root: the mount point of the cgroups.
            pages: the directory in which the kernel lists sizes of huge pages.
        """
        control = root / "cgroup.controllers"
        if unified := control.exists():
            swap = any(root.glob("*/memory.swap.max"))
            limited = "hugetlb" in control.read_text("ascii").split()
        else:
            swap = (root / "memory/memory.memsw.limit_in_bytes").exists()
            limited = (root / "hugetlb").exists()
        names = (folder.name for folder in pages.glob(f"{_PAGES}*kB")) if limited else ()
        sizes = (int(name.removeprefix(_PAGES).removesuffix("kB")) << 10 for name in names)
        return cls(unified, swap, tuple(sorted(sizes)))


def cpu_shares(milli: int) -> int:
    """Return the weight for a CPU request, in millicores."""
    return min(_SHARES_MAX, max(SHARES_MIN, milli * _SHARES_OF_CPU // 1000))


def cpu_quota(milli: int) -> int:
    """Return the microseconds of each period for a CPU limit, in millicores."""
    return max(_QUOTA_MIN, milli * PERIOD // 1000)


def _resources(request: int | None, limit: int, memory: int, *, unified: bool) -> dict[str, Any]:
    """Return limits; without a CPU request, the CPU limit stands for it."""
    resources: dict[str, Any] = {
        "cpu_period": PERIOD,
        "cpu_shares": cpu_shares(limit if request is None else request),
    }
    if limit:
        resources["cpu_quota"] = cpu_quota(limit)
    if memory:
        resources["memory_limit_in_bytes"] = memory
    if unified:
        resources["unified"] = {"memory.oom.group": "1"}
    return resources


def container_resources(
    pod: Object, container: Object, controls: Controls = Controls()
) -> dict[str, Any]:
    """Return the resource limits of a container, for its start and for later changes.

    Swap space is not used: a container that needs more memory than its limit is killed.

    Args:
        pod: the pod; its own limits apply to containers without any.
        container: the container's entry in the pod's spec.
        controls: the limits that the machine supports.
    """
    requests = field(container, "resources", "requests", default={}) or {}
    shared = field(pod, "spec", "resources", "limits", default={}) or {}
    limits = {**shared, **(field(container, "resources", "limits", default={}) or {})}
    request = milli_value(requests["cpu"]) if "cpu" in requests else None
    cpu, memory = milli_value(limits.get("cpu") or "0"), value(limits.get("memory") or "0")
    resources = _resources(request, cpu, memory, unified=controls.unified)
    if controls.swap and controls.unified:
        resources["unified"]["memory.swap.max"] = "0"
    elif controls.swap and memory:
        resources["memory_swap_limit_in_bytes"] = memory
    if controls.page_sizes:
        resources["hugepage_limits"] = list(_huge_pages(limits, controls.page_sizes))
    return resources


def _huge_pages(limits: Object, sizes: Iterable[int]) -> Iterable[dict[str, Any]]:
    """Yield a limit for each size of huge pages; sizes that are not requested get 0.

    Source: ``GetHugepageLimitsFromResources``.
    """
    asked = {
        value(name.removeprefix(_PAGES)): value(amount)
        for name, amount in limits.items()
        if name.startswith(_PAGES)
    }
    for size in sizes:
        unit, bits = next(candidate for candidate in _UNITS if size >> candidate[1])
        yield {"page_size": f"{size >> bits}{unit}", "limit": asked.get(size, 0)}


def sandbox_resources(pod: Object, controls: Controls) -> dict[str, Any]:
    """Return the sum of the containers' limits, by which runtimes size virtual machines."""
    spec = {"spec": {**pod["spec"], "overhead": None}}
    requests, limits = (total_quantities(spec, part) for part in ("requests", "limits"))
    cpu, most, memory = (
        0 if quantity is None else quantity.nanos // unit
        for quantity, unit in (
            (requests.get("cpu"), 10**6),
            (limits.get("cpu"), 10**6),
            (limits.get("memory"), 10**9),
        )
    )
    request = cpu if "cpu" in requests else None
    return _resources(request, most, memory, unified=controls.unified)


def overhead_resources(pod: Object, controls: Controls) -> dict[str, Any]:
    """Return the limits for the sandbox's own overhead, from its RuntimeClass."""
    overhead = pod["spec"].get("overhead")
    if not overhead:
        return {}
    cpu, memory = milli_value(overhead.get("cpu") or "0"), value(overhead.get("memory") or "0")
    return _resources(cpu, cpu, memory, unified=controls.unified)


def oom_score(pod: Object, container: Object, memory: int) -> int:
    """Return the ``oom_score_adj`` of a container, from -1000 to 1000.

    The more memory it requests, the later it is killed; what its pod requests beyond that counts
    for all containers. A sidecar is not killed before the containers that it serves.

    Args:
        memory: the memory of the machine, in bytes.
    """
    quality = qos_class(pod)
    if quality == "Guaranteed" or (
        is_critical(pod) and pod["spec"].get("priorityClassName") == _NODE_CRITICAL
    ):
        return _GUARANTEED
    if quality == "BestEffort":
        return _BEST_EFFORT
    spec, every = pod["spec"], all_containers(pod)
    share = max(0, _memory_of(spec) - total_requests({**spec, "resources": None}).get("memory", 0))
    asked = _memory_of(container)
    if is_sidecar(container):
        asked = max(asked, min(map(_memory_of, spec["containers"])))
    score = 1000 - 1000 * (asked + share // max(1, len(every))) // max(1, memory)
    return int(min(_BEST_EFFORT - 1, max(1000 + _GUARANTEED, score)))


def _memory_of(owner: Object) -> int:
    """Return the memory that a container or a pod as a whole requests, in bytes."""
    return value(field(owner, "resources", "requests", "memory", default="0"))
