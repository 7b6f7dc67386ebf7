"""Cgroups: the limits and shares of pods.

The containers of a pod share a control group, so that the pod's limits apply to all of them
together, and its requests compete with those of other pods.

Source: kubernetes pkg/kubelet/cm/helpers_linux.go (ResourceConfigForPod), pod_container_manager.
"""

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.api.pods import all_containers, has_pod_resources, total_quantities, total_requests
from kactors.api.qos import qos_class
from kactors.cluster.live.cri.resources import (
    PERIOD,
    SHARES_MIN,
    Controls,
    cpu_quota,
    cpu_shares,
)

ROOT: Final = Path("/sys/fs/cgroup")
KERNEL_LOG: Final = Path("/dev/kmsg")
_RECORD_BYTES: Final = 8192


def killed_for_memory(container_id: str, log: Path = KERNEL_LOG) -> bool:
    """Return whether the kernel has killed a process of a container because memory ran out.

    A container runtime reads this from the control group, and misses it if a busy machine has
    removed the group before. The kernel's log contains it before the process ends.

    Args:
        container_id: part of the name of the container's control group.
        log: the device from which the kernel's messages are read, one at a time.
    """
    wanted = re.compile(rb"oom-kill:.*task_memcg=[^,]*" + re.escape(container_id.encode()))
    try:
        device = os.open(log, os.O_RDONLY | os.O_NONBLOCK)
    except OSError:
        return False
    try:
        while True:
            try:
                record = os.read(device, _RECORD_BYTES)
            except BrokenPipeError:  # the oldest messages were overwritten meanwhile
                continue
            except OSError:  # that was the latest one
                return False
            if not record:
                return False
            if wanted.search(record):
                return True
    finally:
        os.close(device)


@attrs.frozen
class PodLimits:
    """The resource limits of a pod's cgroup.

    Attributes:
        shares: the CPU weight: 1024 for each requested core.
        quota: microseconds of processor time in each tenth of a second; 0 for no limit.
        memory: bytes; 0 for no limit.
    """

    shares: int
    quota: int = 0
    memory: int = 0

    @classmethod
    def of(cls, pod: Object) -> "PodLimits":
        """Return the limits of a pod.

        A limit applies if the pod has one of its own, or if all its containers have one.
        """
        if qos_class(pod) == "BestEffort":
            return cls(SHARES_MIN)
        limits = total_quantities({"spec": pod["spec"]}, "limits")  # not those before a resize
        own = field(pod, "spec", "resources", "limits", default={}) or {}
        totals = {}
        for name in ("cpu", "memory"):
            declared = (has_pod_resources(pod) and name in own) or all(
                field(container, "resources", "limits", name) for container in all_containers(pod)
            )
            totals[name] = limits[name] if declared and name in limits else None
        cpu = 0 if totals["cpu"] is None else totals["cpu"].nanos // 1_000_000
        memory = 0 if totals["memory"] is None else totals["memory"].nanos // 10**9
        requested = total_requests(pod["spec"]).get("cpu", 0)
        return cls(cpu_shares(requested), cpu_quota(cpu) if cpu else 0, memory)


@attrs.frozen
class PodCgroups:
    """The cgroups of a node's pods.

    Attributes:
        parent: the parent under which they are, from the root of each hierarchy; empty if the
            runtime decides.
        root: the directory in which the hierarchies are mounted.
    """

    parent: str
    root: Path = ROOT

    @property
    def controls(self) -> Controls:
        """The limits that the machine supports."""
        return Controls.of(self.root)

    def of(self, uid: str) -> str:
        """Return the cgroup of a pod; empty if the runtime chooses it."""
        return f"{self.parent}/pod{uid}" if self.parent else ""

    def write(self, pod: Object, uid: str) -> None:
        """Create or update the cgroup of a pod. Raises: `OSError`."""
        if not self.parent:
            return
        limits = PodLimits.of(pod)
        for path, text in self._settings(self.of(uid).lstrip("/"), limits):
            path.write_text(text, "ascii")

    def _enable(self, above: Path) -> None:
        """Enable the controllers for the children of a cgroup."""
        control = above / "cgroup.subtree_control"
        with suppress(OSError):  # then the limits cannot be written, which says more
            if not {"cpu", "memory"} <= set(control.read_text("ascii").split()):
                control.write_text("+cpu +memory", "ascii")

    def _settings(self, group: str, limits: PodLimits) -> Iterator[tuple[Path, str]]:
        """Create the directory of a cgroup; yield its files with their new contents."""
        if self.controls.unified:
            own = self.root / group
            own.mkdir(parents=True, exist_ok=True)
            for above in reversed(own.relative_to(self.root).parents):
                self._enable(self.root / above)
            # The ranges of both versions, from 2 to 262144 and from 1 to 10000, upon each other.
            yield own / "cpu.weight", str(1 + (limits.shares - 2) * 9999 // 262_142)
            yield own / "cpu.max", f"{limits.quota or 'max'} {PERIOD}"
            yield own / "memory.max", str(limits.memory or "max")
            return
        for hierarchy, settings in (
            ("cpu", {"cpu.shares": limits.shares, "cpu.cfs_quota_us": limits.quota or -1}),
            ("memory", {"memory.limit_in_bytes": limits.memory or -1}),
        ):
            own = self.root / hierarchy / group
            if (self.root / hierarchy).exists() and (limits.memory or hierarchy == "cpu"):
                own.mkdir(parents=True, exist_ok=True)
            if own.exists():
                for name, number in settings.items():
                    yield own / name, str(number)

    def remove(self, uid: str) -> None:
        """Remove the cgroups of a deleted pod."""
        group = self.of(uid).lstrip("/")
        for pattern in (group, f"*/{group}") if group else ():
            for own in self.root.glob(pattern):
                with suppress(OSError):
                    own.rmdir()
