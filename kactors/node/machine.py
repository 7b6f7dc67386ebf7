"""The state of one node's operating system, which the programs on it share.

The kubelet, kube-proxy and the node's network are programs on one machine. Containers, mounted
directories and the table of Services belong to the machine, and outlast these programs. They end
with the host: after a restart of the host only container images remain, because they are on its
disk.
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
"""Makes the runtime of containers on a host, given the node's address and its table of Services."""


def simulated(host: Host, node_ip: str, _services: ServiceTable) -> SimulatedRuntime:
    """Return a runtime without processes; ``node_ip`` may contain an address for each IP family."""
    return SimulatedRuntime(host, *node_ip.split(","))


@classes.define
class CpuTime:
    """The CPU time used by pods, in nanoseconds; the counters never decrease.

    Attributes:
        node: the time of all containers together, including removed ones.
        pods: likewise of each pod, by its uid.
        containers: the time of each container by ID.
    """

    node: int = 0
    pods: dict[str, int] = attrs.field(factory=dict)
    containers: dict[str, int] = attrs.field(factory=dict)

    def note(self, readings: Iterable[tuple[str, str, int]]) -> None:
        """Update the counters from all containers: id, uid of the pod, and CPU time."""
        before, self.containers = self.containers, {}
        pods, self.pods = self.pods, {}
        for container_id, uid, nanos in readings:
            more = max(0, nanos - before.get(container_id, 0))
            self.containers[container_id] = before.get(container_id, 0) + more
            self.pods[uid] = self.pods.get(uid, pods.get(uid, 0)) + more
            self.node += more


@classes.define
class Life:
    """The state of a machine between two reboots of its host.

    Attributes:
        runtime: containers.
        volumes: mounted directories, by pod uid and volume name.
        claims: mounted PersistentVolumes, by pod uid and claim.
        affinity: the session affinity of clients.
        counts: the number of connections by outcome.
        policies: enforces NetworkPolicies, if anything does.
        cpu_time: the processor time of its containers.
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
    """The operating system of one node, which each program enters when it starts.

    Args:
        make_runtime: creates the container runtime for each life of the host.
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
        self._incarnation = 0
        self._life: Life | None = None
        self._images: dict[str, int] = {}
        self._wipes = 0

    def enter(self, host: Host) -> Life:
        """Return the state of the machine since the last boot of its host."""
        if self._life is None or host.incarnation != self._incarnation:
            self._incarnation = host.incarnation
            services = ServiceTable()
            runtime = self._make_runtime(host, ",".join(self.node_ips), services)
            if self._wipes != (wipes := getattr(host.disk, "wipes", 0)):
                self._images, self._wipes = {}, wipes
            runtime.keep_images(self._images)
            self._life = Life(runtime, services=services, disk=DiskSpace(runtime, host.disk))
            runtime.know_volumes(self._life.volumes)
        return self._life

    def life_in(self, incarnation: int) -> Life | None:
        """Return the state in one incarnation of the host; None if it was never used.

        Observers use this, because it does not create anything.
        """
        return self._life if incarnation == self._incarnation else None

    @property
    def life(self) -> Life | None:
        """The present state; ``None`` if it was never used. For observers."""
        return self._life
