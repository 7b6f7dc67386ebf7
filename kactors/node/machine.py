"""The state of one node's operating system, which the programs on it share.

The kubelet, kube-proxy and the node's network are separate actors on one `Host`, which is a
simulated or real computer. Containers, mounted directories and the table of Services belong to the
operating system, so they must survive a restart of any of these actors. Therefore the actors do not
own this state. Each gets the node's `NodeMachine`, and calls `NodeMachine.enter` when it starts.

The state from one boot of the host until it goes down is a `Life`. The host counts its boots in
`Host.incarnation`. The first actor that enters after a reboot creates a new, empty `Life`. Only the
container images are carried over, because they are on the host's disk.
"""

from collections.abc import Callable, Iterable

import attrs

from kactors.interpreter import classes
from kactors.node.claimed_volumes import MountedClaim, VolumeStore
from kactors.node.disk_space import DiskSpace
from kactors.node.proxy.network_policy import PolicyAgent
from kactors.node.proxy.routing import AffinityTable
from kactors.node.proxy.table import ServiceTable
from kactors.node.runtime.cri import VolumeDir
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.runtime import Host

MakeRuntime = Callable[[Host, str, ServiceTable], SimulatedRuntime]
"""Creates the container runtime of a host, given the node's address and its table of Services.

Runtimes that run real programs are subclasses of `SimulatedRuntime`, too.
"""


def simulated(host: Host, node_ip: str, _services: ServiceTable) -> SimulatedRuntime:
    """Return the default container runtime, which runs no processes.

    Args:
        node_ip: the node's address; for a dual-stack node both, separated by a comma.
    """
    return SimulatedRuntime(host, *node_ip.split(","))


@classes.define
class CpuTime:
    """The CPU time that containers have used, in nanoseconds.

    The sums include containers that have been removed, so they never decrease.

    Attributes:
        node: the time of all containers of the node.
        pods: the time of each pod that still has a container, by its UID.
        containers: the time of each existing container, by its ID.
    """

    node: int = 0
    pods: dict[str, int] = attrs.field(factory=dict)
    containers: dict[str, int] = attrs.field(factory=dict)

    def note(self, readings: Iterable[tuple[str, str, int]]) -> None:
        """Add the time that was used since the previous call.

        Args:
            readings: for every existing container its ID, the UID of its pod, and the total CPU
                time that the runtime reports for it.
        """
        # Both tables are rebuilt, which drops the containers and pods that no longer exist.
        previous_containers, previous_pods = self.containers, self.pods
        self.containers, self.pods = {}, {}
        for container_id, uid, total in readings:
            previous = previous_containers.get(container_id, 0)
            increase = max(0, total - previous)
            self.containers[container_id] = previous + increase
            if uid not in self.pods:
                self.pods[uid] = previous_pods.get(uid, 0)
            self.pods[uid] += increase
            self.node += increase


@classes.define
class Life:
    """The state of a machine from one boot of its host until the host goes down.

    Attributes:
        runtime: the container runtime, with its sandboxes and containers.
        volumes: the mounted directories, by pod UID and volume name.
        services: the Services and their endpoints, which kube-proxy writes. The table stands for
            the node's iptables rules.
        affinity: the endpoint of each client of a Service with session affinity.
        counts: the number of connections that the node has routed, by their outcome.
        policies: the agent that enforces NetworkPolicies; None if they are not enforced.
        cpu_time: the CPU time of the containers.
        disk: the used space of the node's disk.
        claims: the mounted PersistentVolumes, by pod UID and PVC.
    """

    runtime: SimulatedRuntime
    volumes: dict[str, dict[str, VolumeDir]] = attrs.field(factory=dict)
    services: ServiceTable = attrs.field(factory=ServiceTable)
    affinity: AffinityTable = attrs.field(factory=AffinityTable)
    counts: dict[str, int] = attrs.field(factory=dict)
    policies: PolicyAgent | None = None
    cpu_time: CpuTime = attrs.field(factory=CpuTime)
    disk: DiskSpace = attrs.Factory(lambda life: DiskSpace(life.runtime, None), takes_self=True)
    claims: dict[str, dict[str, MountedClaim]] = attrs.field(factory=dict)


class NodeMachine:
    """The operating system of one node; this object exists across reboots of its host.

    Args:
        node_ip: the node's address.
        make_runtime: creates the container runtime after each boot.
        store: the contents of PersistentVolumes, which all nodes of a cluster share.
        second_ip: the address of the other IP family, if the node has one.
    """

    def __init__(
        self,
        node_ip: str,
        make_runtime: MakeRuntime = simulated,
        store: VolumeStore | None = None,
        second_ip: str = "",
    ) -> None:
        self.node_ip = node_ip
        self.node_ips = (node_ip, second_ip) if second_ip else (node_ip,)
        self.store = VolumeStore() if store is None else store
        self._make_runtime = make_runtime
        self._incarnation = 0  # the boot to which `_life` belongs
        self._life: Life | None = None
        # The size of each pulled image, by name. The runtime of each boot updates this dictionary.
        self._images: dict[str, int] = {}
        self._wipes = 0  # how often the disk had been erased at the last boot

    def enter(self, host: Host) -> Life:
        """Return the state of the current boot; the first call after a boot creates it."""
        if self._life is None or host.incarnation != self._incarnation:
            self._incarnation = host.incarnation
            services = ServiceTable()
            runtime = self._make_runtime(host, ",".join(self.node_ips), services)
            # A fault can erase a simulated disk, and the images with it. Real disks have no count.
            wipes = getattr(host.disk, "wipes", 0)
            if wipes != self._wipes:
                self._images, self._wipes = {}, wipes
            runtime.keep_images(self._images)
            self._life = Life(runtime, services=services, disk=DiskSpace(runtime, host.disk))
            runtime.know_volumes(self._life.volumes)
        return self._life

    def life_in(self, incarnation: int) -> Life | None:
        """Return the state of one boot; None unless that is the latest boot that was entered.

        Unlike `enter`, this creates nothing, so tests and checks can call it without changing a
        run.
        """
        return self._life if incarnation == self._incarnation else None

    @property
    def life(self) -> Life | None:
        """The state of the latest boot that was entered, even if the host is down; else None."""
        return self._life
