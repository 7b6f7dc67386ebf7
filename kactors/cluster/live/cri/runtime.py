"""The container runtime for real containers, which uses containerd or CRI-O through CRI v1.

The kubelet of kactors calls a `ContainerRuntime` (`kactors.node.runtime.cri`), whose methods
resemble the CRI. In a simulation, `SimulatedRuntime` implements it. In a live cluster with real
containers, `CriRuntime` overrides the methods of that class with gRPC calls to the real runtime.

The real runtime is a separate program, whose containers keep running while the kubelet is down. So
the state always comes from its lists. A `Follower` reads them every second, and whenever the
runtime reports an event, into a `ContainerTable`. Methods that only ask for state answer from that
table, or from similar tables of images and usage, without waiting.

Methods that stop or remove something return at once, too. `PersistentRequests` makes their calls in
the background, and retries a failed one for about a minute. A removed container or sandbox leaves
the table immediately, so the kubelet never sees one that is half removed.

The other helpers each have one job: `Configurations` translates pods into CRI messages,
`PodVolumes` writes their volumes to disk, `ContainerHealth` runs probes and hooks, and `CriAccess`
serves logs, exec and port forwarding.

Source: kubernetes pkg/kubelet/kuberuntime.
"""

import shutil
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.api.meta import uid_of
from kactors.api.objects import Object
from kactors.api.service_addresses import family_of
from kactors.cluster.live.cri.access import CriAccess
from kactors.cluster.live.cri.client import NEVER_KILL, CriClient, PersistentRequests
from kactors.cluster.live.cri.configurations import Configurations, NodeSettings
from kactors.cluster.live.cri.images import ImageArchives, ImageTable
from kactors.cluster.live.cri.messages import TerminationMessages
from kactors.cluster.live.cri.node_filesystem import CommandFailed, NodeFilesystem
from kactors.cluster.live.cri.probes import ContainerHealth, Prober
from kactors.cluster.live.cri.resources import container_resources
from kactors.cluster.live.cri.rotation import LogRotation
from kactors.cluster.live.cri.security import without_apparmor
from kactors.cluster.live.cri.streaming import StreamingServer
from kactors.cluster.live.cri.table import ContainerTable, Follower
from kactors.cluster.live.cri.usage import UsageTable, traffic_in
from kactors.cluster.live.cri.volumes import PodVolumes
from kactors.cluster.live.network.service_rules import HostPort
from kactors.node.errors import ContainerNotStarted, NoSuchContainer, SandboxFailed
from kactors.node.proxy.table import ServiceTable
from kactors.node.runtime.cri import (
    NO_FEATURES,
    ContainerStatus,
    InterfaceTraffic,
    ProbeKind,
    RuntimeFeatures,
    SandboxStatus,
    VolumeDir,
)
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.runtime.live import LiveHost
from kactors.system import platforms
from kactors.transport.grpc import GrpcError

#: The timeout of ``RunPodSandbox``.
_SANDBOX_SECONDS: Final = 240.0
#: The values of ``hostIP`` that mean all addresses of one IP family.
_ALL_ADDRESSES: Final = ("0.0.0.0", "::")  # noqa: S104 - nothing is bound here
_NO_USER_NAMESPACES: Final = (
    "can't set `spec.hostUsers: false`, this node does not make user namespaces"
)


class CriRuntime(SimulatedRuntime):
    """Runs the real containers of one node.

    Args:
        host: the host of the node, in the network of the runtime. Background tasks are started on
            it, so that they outlast a restart of the kubelet actor.
        node_ip: the node's address; for dual-stack nodes both, separated by a comma.
        client: the gRPC client of the runtime.
        filesystem: the node's directories and cgroups. The runtime may have other mounts than this
            process, and ``filesystem.seen`` translates its paths into ours. ``filesystem.cgroup``
            is empty if the runtime existed before the cluster, and is shared with others.
        settings: the node's name, and its other settings that containers depend on.
        services: the Services of the cluster, for environment variables.
        variables: returns the environment variables for the Services of a namespace.
        set_ranges: writes the pod CIDRs to the configuration of the network plugin.
        pinned: the images that are never removed.
    """

    def __init__(
        self,
        host: LiveHost,
        node_ip: str,
        *,
        client: CriClient,
        filesystem: NodeFilesystem,
        settings: NodeSettings,
        services: ServiceTable,
        variables: Callable[[ServiceTable, str], Mapping[str, str]],
        set_ranges: Callable[[str], None],
        pinned: tuple[str, ...] = (),
    ) -> None:
        super().__init__(host, *node_ip.split(","))
        self._host = host
        self._client = client
        self._filesystem = filesystem
        self._services = services
        self._service_variables = variables
        self._write_pod_cidr = set_ranges
        self._pod_cidr = ""
        self._volumes = PodVolumes(filesystem)
        self._image_table = ImageTable(client, ImageArchives(client, filesystem), pinned)
        self._usage = UsageTable(client, self._volumes, self._on_usage_measured)
        messages = TerminationMessages(filesystem, self._volumes)
        self._table = ContainerTable(
            client, settings.node, tuple(node_ip.split(",")), messages.read, self.kill_container
        )
        self._health = ContainerHealth(Prober(host, client), self._table, self._volumes)
        self._configurations = Configurations(
            filesystem, settings, self._volumes, self._image_table, messages, lambda: self.features
        )
        # The reason why AppArmor profiles cannot be used here; empty if they can.
        apparmor_problem = without_apparmor(own_runtime=bool(filesystem.cgroup))
        self._follower = Follower(
            host,
            client,
            self._table,
            self._image_table,
            self._volumes,
            self._notify_pod_changed,
            self.remove_container,
            attrs.evolve(NO_FEATURES, without_apparmor=apparmor_problem),
        )
        self.node_info = self._follower.info
        # The Node needs its architecture label when it registers, which may be before the runtime
        # has reported the rest of this information.
        self._follower.info["architecture"] = platforms.architecture()
        self._requests = PersistentRequests(host, client, self._follower.look_now)
        self.access = CriAccess(client, StreamingServer(host), filesystem, self.sandboxes)
        host.spawn(self._monitor, name="containers")

    async def _monitor(self) -> None:
        """Start to monitor the runtime's containers and images."""
        self._host.spawn(self._usage.run, name="usage of containers")
        rotation = LogRotation(self._client, self._filesystem, self._table)
        self._host.spawn(rotation.run, name="logs of containers")
        await self._follower.run()

    def _notify_pod_changed(self, pod_uid: str) -> None:
        """Notify the kubelet, if one has subscribed, that a container or a sandbox has ended."""
        if self._notify is not None:
            self._notify(pod_uid)

    async def wait_until_listed(self) -> None:
        """Wait until the runtime's containers have been listed for the first time."""
        await self._follower.listed.wait()

    # -- queries and settings ------------------------------------------------------------

    def know_volumes(self, volumes: Mapping[str, Mapping[str, VolumeDir]]) -> None:
        """Set the contents of the mounted volumes, by pod UID and volume name."""
        self._volumes.contents = volumes

    def keep_images(self, images: dict[str, int]) -> None:
        """Do nothing, because the runtime stores its images itself."""

    def set_pod_cidr(self, cidr: str) -> None:
        """Set the ranges from which the network plugin takes the addresses of pods."""
        if cidr != self._pod_cidr:
            self._write_pod_cidr(cidr)
            self._pod_cidr = cidr

    @property
    def network_ready(self) -> bool:
        """Return whether sandboxes can have addresses."""
        return bool(self._pod_cidr) and self._follower.listed.is_set()

    @property
    def features(self) -> RuntimeFeatures:
        """The optional features that the runtime supports."""
        return self._follower.features

    def sandboxes(self, pod_uid: str | None = None) -> tuple[SandboxStatus, ...]:
        """Return the sandboxes of one pod or of all pods, the oldest first."""
        sandboxes = (
            sandbox
            for sandbox in self._table.sandboxes.values()
            if pod_uid in {None, sandbox.pod_uid}
        )
        return tuple(sorted(sandboxes, key=lambda sandbox: sandbox.created_ns))

    def containers(self, pod_uid: str | None = None) -> tuple[ContainerStatus, ...]:
        """Return the containers of one pod or of all pods, in the order of their starts."""
        all_containers = self._table.containers.values()
        of_pod = (container for container in all_containers if pod_uid in {None, container.pod_uid})
        return tuple(sorted(of_pod, key=lambda container: container.started_ns))

    def images(self) -> Mapping[str, int]:
        """Return the size in bytes of each image on the node, by name."""
        return self._image_table.sizes

    def usage(self, container_id: str) -> tuple[int, int]:
        """Return a container's last measured CPU in millicores, and its memory in bytes."""
        usage = self._usage.of(container_id)
        return usage.cpu_milli, usage.memory_bytes

    def cpu_nanos(self, container_id: str) -> int:
        """Return the CPU time that a container has used, in nanoseconds."""
        return self._usage.of(container_id).cpu_nanos

    def written(self, container_id: str) -> int:
        """Return the bytes that a container has written outside of its volumes."""
        return self._usage.of(container_id).disk_bytes

    def traffic(self, pod_uid: str) -> Sequence[InterfaceTraffic]:
        """Return the traffic of a pod's network interfaces; the node's for an empty UID."""
        if pod_uid:
            return self._usage.traffic.get(pod_uid, ())
        device = Path(f"/proc/{self._filesystem.pid or 'self'}/net/dev")
        return traffic_in(device.read_text("ascii"))

    def volume_sizes(self, pod_uid: str, volumes: Mapping[str, VolumeDir]) -> Mapping[str, int]:
        """Return the last measured bytes in the volumes of a pod, by name."""
        del volumes
        return self._usage.in_volumes.get(pod_uid, {})

    def _on_usage_measured(self) -> None:
        """Publish the total usage, by which the eviction manager decides whether to look closer.

        Any real container may write to the disk, so the pods' storage limits are always checked.
        """
        memory, disk = self._usage.total()
        self.used_at_most = (memory, disk + sum(self.images().values()))
        self.writes = True

    def host_ports(self) -> tuple[HostPort, ...]:
        """Return the host ports of all pods."""
        return tuple(host_ports(self._table.sandboxes.values(), self._volumes, self._node_ips))

    def read_volume(
        self, pod: Object, volumes: Mapping[str, VolumeDir], name: str, path: str
    ) -> bytes:
        """Return the contents of a file in a pod's volume."""
        del volumes
        return self._volumes.read(pod, name, path)

    def service_variables(self, namespace: str) -> Mapping[str, str]:
        """Return the environment variables for the Services of a namespace."""
        return self._service_variables(self._services, namespace)

    # -- images --------------------------------------------------------------------------

    async def pull_image(
        self, pod: Object, container: Object, secrets: Sequence[Object] = ()
    ) -> None:
        """Pull a container's image, if its pull policy requires that."""
        del pod
        policy = container.get("imagePullPolicy") or "IfNotPresent"
        await self._image_table.have(container["image"], policy, secrets)

    def remove_unused_images(self, in_use: Sequence[str] = ()) -> None:  # type: ignore[override]
        """Begin to remove the images that no container has, except those in ``in_use``."""
        used = [*in_use, *(container.image for container in self.containers())]
        self._host.spawn(self._remove_images, used, name="remove images")

    async def _remove_images(self, used: Sequence[str]) -> None:
        if self._filesystem.cgroup:  # The images of a shared runtime belong to others.
            with suppress(GrpcError):
                await self._image_table.remove_all_but(used)

    # -- sandboxes -----------------------------------------------------------------------

    async def run_pod_sandbox(self, pod: Object, attempt: int, handler: str = "") -> SandboxStatus:
        """Prepare a pod's volumes and cgroup, and start a sandbox. Raises: `SandboxFailed`."""
        uid = uid_of(pod)
        if pod["spec"].get("hostUsers") is False:
            raise SandboxFailed(_NO_USER_NAMESPACES)
        # The pod's earlier sandboxes are no longer ready. Stopping them releases their addresses.
        for old in self.sandboxes(uid):
            self._requests.begin("StopPodSandbox", pod_sandbox_id=old.id)
        await self._volumes.prepare(pod)
        config = self._configurations.of_sandbox(pod, attempt)
        self._filesystem.seen(config["log_directory"]).mkdir(parents=True, exist_ok=True)
        try:
            self._filesystem.groups.write(pod, uid)  # creates the pod's cgroup with its limits
            answer = await self._client.call(
                "RunPodSandbox", config=config, runtime_handler=handler, seconds=_SANDBOX_SECONDS
            )
            sandbox = await self._table.read_sandbox(answer.pod_sandbox_id)
        except (GrpcError, OSError) as problem:
            raise SandboxFailed(str(problem)) from problem
        if sandbox is None:
            raise SandboxFailed("the sandbox was removed right after its creation")
        return sandbox

    def remove_sandbox(self, sandbox_id: str) -> None:
        """Begin to remove a sandbox with its containers; the pod's files go with its last one."""
        sandbox = self._table.sandboxes.get(sandbox_id)
        container_ids = [
            container.id for container in self.containers() if container.sandbox_id == sandbox_id
        ]
        self._table.forget(sandbox_id, *container_ids)
        pod_to_remove = ""
        if sandbox is not None and not self.sandboxes(sandbox.pod_uid):
            pod_to_remove = sandbox.pod_uid
        self._host.spawn(self._remove_sandbox, sandbox_id, pod_to_remove, name="remove pod")

    async def _remove_sandbox(self, sandbox_id: str, pod_uid: str) -> None:
        """Remove a sandbox; with ``pod_uid``, also remove that pod's volumes and cgroup."""
        await self._requests.finish("StopPodSandbox", pod_sandbox_id=sandbox_id)
        await self._requests.finish("RemovePodSandbox", pod_sandbox_id=sandbox_id)
        if pod_uid:
            await self._volumes.remove(pod_uid)
            self._filesystem.groups.remove(pod_uid)

    async def remove_all(self) -> None:
        """Remove all pods of this node, and wait until they are gone."""
        async with trio.open_nursery() as nursery:
            for sandbox in self.sandboxes():
                nursery.start_soon(self._remove_sandbox, sandbox.id, sandbox.pod_uid)

    def logged_pods(self) -> list[str]:
        """Return the UIDs of the pods that have logs on the disk."""
        logs = self._filesystem.seen(self._filesystem.logs)
        # The folders are named NAMESPACE_NAME_UID.
        return [folder.name.rpartition("_")[2] for folder in logs.glob("*_*")]

    def remove_logs(self, pod_uid: str) -> None:
        """Begin to delete the logs of a pod."""
        for folder in self._filesystem.seen(self._filesystem.logs).glob(f"*_{pod_uid}"):
            remove = partial(shutil.rmtree, folder, ignore_errors=True)
            self._host.spawn(trio.to_thread.run_sync, remove, name="remove logs")

    # -- containers ----------------------------------------------------------------------

    async def start_container(
        self,
        sandbox_id: str,
        pod: Object,
        container: Object,
        attempt: int,
        mounts: Mapping[str, VolumeDir],
        environment: Mapping[str, str] | None = None,
    ) -> ContainerStatus:
        """Create and start a container, and return its status.

        Raises:
            NoSuchContainer: the sandbox is gone.
            ContainerNotStarted: the runtime has failed without leaving an exited container.
        """
        del mounts  # the files are written by `PodVolumes`, which knows their modes
        sandbox = self._table.sandboxes.get(sandbox_id)
        if sandbox is None:
            raise NoSuchContainer(f"{container['name']} cannot be started: {sandbox_id} is gone")
        try:
            config = await self._configurations.of_container(
                sandbox,
                pod,
                container,
                attempt,
                environment or {},
                self._target_container_id(pod, container),
            )
            created = await self._client.call(
                "CreateContainer",
                pod_sandbox_id=sandbox_id,
                config=config,
                sandbox_config=self._configurations.of_sandbox(pod, sandbox.attempt),
            )
        except (CommandFailed, GrpcError, OSError) as problem:
            raise ContainerNotStarted("CreateContainerError", str(problem)) from problem
        # A container that fails to start usually exists afterwards, as an exited one. The kubelet
        # then treats it like any other that has ended, so its status is read in both cases.
        failure = ""
        try:
            await self._client.call("StartContainer", container_id=created.container_id)
        except GrpcError as problem:
            failure = str(problem)
        try:
            status = await self._table.read_container(created.container_id, sandbox_id)
        except GrpcError as problem:
            raise ContainerNotStarted("RunContainerError", str(problem)) from problem
        if status is None or (failure and status.running):
            raise ContainerNotStarted("RunContainerError", failure or "the container has gone")
        self.starts += 1
        if not status.running:
            self._notify_pod_changed(status.pod_uid)
        return status

    def _target_container_id(self, pod: Object, container: Object) -> str:
        """Return the id of the container whose process namespace an ephemeral one shares."""
        target_name = container.get("targetContainerName")
        for status in self.containers(uid_of(pod)):
            if status.running and status.name == target_name:
                return status.id
        return ""

    def stop_container(self, container_id: str) -> None:
        """Send a container its stop signal."""
        if container_id in self._table.containers:
            # The kubelet times the grace period itself, and then calls `kill_container`.
            self._requests.begin("StopContainer", container_id=container_id, timeout=NEVER_KILL)

    def kill_container(self, container_id: str, reason: str = "Error") -> None:
        """Kill a container without a grace period."""
        del reason  # the runtime gives its own
        if container_id in self._table.containers:
            self._requests.begin("StopContainer", container_id=container_id, timeout=0)

    def remove_container(self, container_id: str) -> None:
        """Begin to remove a container."""
        self._table.forget(container_id)
        self._requests.begin("RemoveContainer", container_id=container_id)

    def resize_container(self, container_id: str, container: Object, pod: Object) -> None:
        """Begin to change a running container's resources to those in ``container``."""
        known = self._table.containers.get(container_id)
        if known is not None:
            self._host.spawn(self._resize, known, container, pod, name="resize container")

    async def _resize(self, known: ContainerStatus, container: Object, pod: Object) -> None:
        """Change the limits of a container and its pod, in the order that keeps them consistent.

        A container's limit must not exceed that of its pod, and the limit of a pod must not be
        below the usage of its containers.
        """
        groups = self._filesystem.groups
        # To grow, the pod's limits must change first. To shrink, this may fail, and the second
        # write succeeds after the container has shrunk.
        with suppress(OSError):
            groups.write(pod, known.pod_uid)
        limits = container_resources(pod, container, groups.controls)
        await self._requests.finish("UpdateContainerResources", container_id=known.id, linux=limits)
        with suppress(OSError):
            groups.write(pod, known.pod_uid)

    # -- probes and hooks ----------------------------------------------------------------

    async def probe(self, container_id: str, kind: ProbeKind, probe: Object) -> bool:
        """Run a probe once; return whether it has succeeded."""
        del kind
        return await self._health.probe(container_id, probe)

    def why_unhealthy(self, container_id: str, probe: Object) -> str:
        """Return the reason for the last failure of a probe, for the kubelet's Event."""
        return self._health.why_unhealthy(container_id, probe)

    async def run_hook(self, container_id: str, handler: Object) -> bool:
        """Run a ``postStart`` or ``preStop`` handler; return whether it has succeeded."""
        return await self._health.run_hook(container_id, handler)


def host_ports(
    sandboxes: Iterable[SandboxStatus], volumes: PodVolumes, node_ips: Collection[str]
) -> Iterator[HostPort]:
    """Yield the host ports of the pods whose sandboxes are ready, once for each pod address.

    Args:
        volumes: provides the ports that containers declare.
        node_ips: the node's addresses; pods in the host network need no host ports.
    """
    for sandbox in sandboxes:
        if not sandbox.ready or sandbox.ip in node_ips:
            continue
        for port in volumes.ports_of(sandbox.pod_uid):
            if not port.get("hostPort"):
                continue
            host_ip = port.get("hostIP") or ""
            for pod_ip in sandbox.ips:
                if host_ip and family_of(host_ip) != family_of(pod_ip):
                    continue
                yield HostPort(
                    port["hostPort"],
                    port.get("protocol") or "TCP",
                    "" if host_ip in _ALL_ADDRESSES else host_ip,
                    pod_ip,
                    port["containerPort"],
                )
