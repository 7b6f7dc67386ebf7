"""The container runtime of a simulated node whose containers can run real programs.

The kubelet calls a `ContainerRuntime` (`kactors.node.runtime.cri`), whose methods resemble the CRI.
The base class here, `SimulatedRuntime`, runs nothing: it only computes when each container becomes
ready, fails or ends. `ProgramRuntime` decides by a container's image what to do instead:

* If the user has provided the image, the container is a *program* (`ProgramContainer`): real
  processes with their own files, whose clock and network are those of the simulation.
* If the user has provided a *stand-in* for the image, which is a Python class, the container stays
  simulated, but an instance of that class answers its requests, probes and commands.
* Any other container is left to the base class.

One pod may have all three sorts. So most methods look for the container among the programs, and
otherwise call the base class, which also manages all sandboxes and their addresses.

A runtime exists for one *life* of its host, from a boot until the host goes down. Logs and the
volumes on the node's disk outlast it in a `NodeDisk`, which `programs` hands to the next runtime.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final

import attrs

from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.pods import all_containers
from kactors.images import Image, Images, StandIn
from kactors.node.errors import NoSuchContainer
from kactors.node.machine import MakeRuntime
from kactors.node.proxy.table import ServiceTable
from kactors.node.proxy.variables import variables_for
from kactors.node.runtime.addresses import port_of_probe, ports_of
from kactors.node.runtime.behaviour import behaviour_of, draw_fate, memory_limit_of
from kactors.node.runtime.cri import (
    ContainerState,
    ContainerStatus,
    ContainerUser,
    ProbeKind,
    SandboxStatus,
    VolumeDir,
)
from kactors.node.runtime.programs.access import ID_PREFIX, ProgramAccess
from kactors.node.runtime.programs.container import ProgramContainer
from kactors.node.runtime.programs.launch import launch_of, stop_signal_of
from kactors.node.runtime.programs.limits import watch_limits
from kactors.node.runtime.programs.log import OnOutput, ProgramLog
from kactors.node.runtime.programs.probes import run_hook, run_probe
from kactors.node.runtime.programs.root import make_root
from kactors.node.runtime.programs.stand_ins import (
    RunningStandIns,
    as_server,
    execute,
    probe_error,
    serve,
)
from kactors.node.runtime.programs.volumes import NodeDisk, PodFolders
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.programs.native.container import ContainerProcess
from kactors.programs.native.mounts import Volume
from kactors.programs.native.sandbox import Sandbox
from kactors.system import platforms

_MIB: Final = 1 << 20
#: The defaults for containers that start before kube-proxy has read the Services.
_API_VARIABLES: Final = {
    "KUBERNETES_SERVICE_HOST": "kubernetes.default.svc",
    "KUBERNETES_SERVICE_PORT": "443",
}


@attrs.define
class _Pod:
    """A pod with at least one container that is a program.

    Attributes:
        folders: the real folders with its volumes.
        namespaces: the Linux namespaces that its programs share, by the ID of the pod's sandbox.
        containers: its programs, by container ID.
    """

    folders: PodFolders
    namespaces: dict[str, Sandbox] = attrs.field(factory=dict)
    containers: dict[str, ProgramContainer] = attrs.field(factory=dict)


class ProgramRuntime(SimulatedRuntime):
    """Runs the containers of one node, as programs if their images are available.

    Args:
        host: the node's simulated host.
        node_ip: the node's address; for dual-stack nodes both, separated by a comma.
        services: the Services of the cluster, for environment variables.
        images: the images and stand-ins that the user has provided.
        disk: the files that the node's earlier lives have left.
        shared: the volumes that belong to no node, by the name of their storage.
        running: the stand-ins on all nodes of the cluster.
        on_output: called with the lines that containers print.
    """

    def __init__(
        self,
        host: Any,
        node_ip: str,
        services: ServiceTable,
        images: Images,
        disk: NodeDisk,
        shared: dict[str, Volume],
        running: RunningStandIns,
        on_output: OnOutput,
    ) -> None:
        super().__init__(host, *node_ip.split(","))
        if platforms.IS_LINUX:  # Elsewhere no program can run, so any architecture will do.
            self.node_info = {"architecture": platforms.architecture()}
        self.disk = disk
        self._host = host
        self._services = services
        self._available_images = images
        self._shared_volumes = shared
        self._on_output = on_output
        self._cluster_stand_ins = running
        self._stand_ins: dict[str, StandIn] = {}  # by container ID
        self._volume_contents: Mapping[str, Mapping[str, VolumeDir]] = {}
        self._pods: dict[str, _Pod] = {}  # by UID
        self._programs: dict[str, ProgramContainer] = {}  # by container ID
        # An ordered set of the node's processes, in which the programs enter theirs.
        self._processes: dict[ContainerProcess, None] = {}
        self._probe_errors: dict[str, str] = {}  # by container ID
        self._images.known_size = self._image_size  # Simulated pulls use the real sizes.
        self.access = ProgramAccess(self._programs, disk, self.networks, self.simulated_access)

    def _image_size(self, reference: str) -> int | None:
        image = self._available_images.find(reference)
        return None if image is None else image.size

    # -- queries -------------------------------------------------------------------------

    def containers(self, pod_uid: str | None = None) -> tuple[ContainerStatus, ...]:
        """Return the containers of one pod or of all pods, the simulated ones first."""
        own = self._programs if pod_uid is None else self._containers_of(pod_uid)
        return (*super().containers(pod_uid), *(program.status for program in own.values()))

    def _containers_of(self, pod_uid: str) -> Mapping[str, ProgramContainer]:
        return self._pods[pod_uid].containers if pod_uid in self._pods else {}

    def _running_containers(self, pod_uid: str) -> list[ProgramContainer]:
        return [
            program for program in self._containers_of(pod_uid).values() if program.status.running
        ]

    def listener(self, pod_uid: str, port: int, protocol: str) -> ContainerStatus | None:
        """Return the container that accepts connections to a port; None if they are refused.

        The programs of a pod share one network, so it is unknown which of them listens. The one
        that declares the port is assumed, or else the first.
        """
        running = self._running_containers(pod_uid)
        if not (running and protocol == "TCP" and self.networks.program_listens(pod_uid, port)):
            return super().listener(pod_uid, port, protocol)
        declaring = (
            program
            for program in running
            if any(declared["containerPort"] == port for declared in ports_of(program.spec))
        )
        return next(declaring, running[0]).status

    def read_file(self, container_id: str, path: str) -> bytes:
        """Return the contents of a file in a container."""
        program = self._programs.get(container_id)
        return program.folder.read(path) if program else super().read_file(container_id, path)

    def know_volumes(self, volumes: Mapping[str, Mapping[str, VolumeDir]]) -> None:
        """Set the contents of the mounted volumes, by pod UID and volume name."""
        self._volume_contents = volumes

    def read_volume(
        self, pod: Object, volumes: Mapping[str, VolumeDir], name: str, path: str
    ) -> bytes:
        """Return the contents of a file in a pod's volume, which a program may have written."""
        own = self._pods.get(uid_of(pod))
        content = own.folders.read(name, path) if own else None
        return super().read_volume(pod, volumes, name, path) if content is None else content

    def volume_sizes(self, pod_uid: str, volumes: Mapping[str, VolumeDir]) -> Mapping[str, int]:
        """Return the bytes in the volumes of a pod, by name."""
        own = self._pods.get(pod_uid)
        return {**super().volume_sizes(pod_uid, volumes), **(own.folders.sizes() if own else {})}

    def service_variables(self, namespace: str) -> Mapping[str, str]:
        """Return the environment variables for the Services of a namespace."""
        return {**_API_VARIABLES, **variables_for(self._services, namespace)}

    def usage(self, container_id: str) -> tuple[int, int]:
        """Return a container's CPU in millicores, and its memory in bytes.

        A program's memory is rounded up to a whole number of MiB.
        """
        program = self._programs.get(container_id)
        if program is None or not program.status.running:
            return super().usage(container_id)
        mebibytes = math.ceil(program.first.process.memory_bytes() / _MIB)
        return program.cpu_milli, mebibytes * _MIB

    def cpu_nanos(self, container_id: str) -> int:
        """Return a container's CPU time in nanoseconds; a program uses CPU at a constant rate."""
        program = self._programs.get(container_id)
        if program is None:
            return super().cpu_nanos(container_id)
        lived_ns = (program.status.finished_ns or self._clock.wall_ns()) - program.status.started_ns
        return max(0, lived_ns) * program.cpu_milli // 1000

    def written(self, container_id: str) -> int:
        """Return the bytes that a container has written outside of its volumes."""
        program = self._programs.get(container_id)
        return program.folder.used_bytes() if program else super().written(container_id)

    # -- starting ------------------------------------------------------------------------

    async def start_container(
        self,
        sandbox_id: str,
        pod: Object,
        container: Object,
        attempt: int,
        mounts: Mapping[str, VolumeDir],
        environment: Mapping[str, str] | None = None,
    ) -> ContainerStatus:
        """Start a container as a program, with a stand-in, or simulated; return its status.

        Args:
            attempt: the number of earlier starts of this container.

        Raises:
            NoSuchContainer: the sandbox is gone.
            ContainerNotStarted: the container cannot be created.
        """
        image = self._available_images.find(container["image"])
        if image is None or image.stand_in is not None:
            stand_in_class = None
            simulated_pod = pod
            # Init containers and ephemeral containers get no stand-in.
            if image is not None and container in pod["spec"]["containers"]:
                stand_in_class = image.stand_in
                simulated_pod = as_server(pod, container["name"])
            status = await super().start_container(
                sandbox_id, simulated_pod, container, attempt, mounts, environment
            )
            if stand_in_class is not None:
                self._start_stand_in(stand_in_class, pod, status)
            return status
        uid, name = uid_of(pod), container["name"]
        await self.delays.start_container(self._random("container", uid, name, attempt))
        if sandbox_id not in self._sandboxes:
            raise NoSuchContainer(f"{name} cannot be started: {sandbox_id} is gone")
        sandbox = self._sandboxes[sandbox_id].status
        program = self._create(sandbox, pod, container, attempt, image, environment or {})
        # An ephemeral container may share the process namespace of another container.
        target_name = container.get("targetContainerName")
        target = next(
            (other for other in self._running_containers(uid) if other.status.name == target_name),
            None,
        )
        program.start(memory_limit_of(pod, container) or 0, target)
        self._programs[program.status.id] = program
        self._pods[uid].containers[program.status.id] = program
        self.disk.logs.setdefault(uid, {})[program.status.id] = program.log
        # Warns the user if the program needs something that is not simulated.
        watch_limits(
            program, pod, image, self._available_images, self._volume_contents.get(uid, {})
        )
        self.starts += 1
        # `writes` makes the kubelet measure the pods' disk usage. That reads whole folders, so it
        # is turned on only for a pod that has a limit.
        if _limits_storage(pod):
            self.writes = True
        if self.on_start is not None:
            self.on_start(program.status, sandbox)
        await program.first.process.started.wait()
        return program.status

    def _create(
        self,
        sandbox: SandboxStatus,
        pod: Object,
        container: Object,
        attempt: int,
        image: Image,
        variables: Mapping[str, str],
    ) -> ProgramContainer:
        """Return a container with its files. Raises: `ContainerNotStarted`."""
        uid, name = uid_of(pod), container["name"]
        # A program's CPU usage is not measured, because that would differ between runs. It is drawn
        # as for a simulated container.
        chance = self._random("usage", uid, name, attempt)
        behaviour = draw_fate(behaviour_of(pod, name), chance, memory_limit=None)
        network_files = self.networks.files(pod, sandbox)  # /etc/hosts and the like
        hostname = network_files["etc/hostname"].strip()
        launch = launch_of(pod, container, image, variables, hostname)  # command, variables, user
        pod_state = self._ensure_pod(pod)
        if sandbox.id not in pod_state.namespaces:
            shares_processes = bool(pod["spec"].get("shareProcessNamespace"))
            pod_state.namespaces[sandbox.id] = Sandbox(self._host, hostname, init=shares_processes)
        files = {f"/{path}": text.encode() for path, text in network_files.items()}
        mounts = pod_state.folders.files.mounts(container, image, files)
        mounts += pod_state.folders.mounts(container, variables)
        folder, launch = make_root(
            self._host, pod_state.namespaces[sandbox.id], image, container, launch, mounts, files
        )
        self._numbers += 1  # the counter for IDs, which the base class shares
        return ProgramContainer(
            host=self._host,
            label=f"{namespace_of(pod)}/{name_of(pod)}/{name}/{attempt}",
            spec=container,
            status=ContainerStatus(
                id=f"{ID_PREFIX}{self._host.incarnation}-{self._numbers}",
                sandbox_id=sandbox.id,
                pod_uid=uid,
                name=name,
                image=container["image"],
                attempt=attempt,
                state=ContainerState.RUNNING,
                started_ns=self._clock.wall_ns(),
                user=ContainerUser(launch.user, launch.group, tuple(launch.groups)),
            ),
            stack=self.networks.stack(sandbox),
            folder=folder,
            volumes=pod_state.folders,
            launch=launch,
            log=ProgramLog(
                self._clock.wall_ns,
                partial(self._on_output, (namespace_of(pod), name_of(pod), name)),
            ),
            stop_signal=stop_signal_of(container, image),
            cpu_milli=behaviour.cpu_milli,
            node_memory=self.node_memory,
            on_node=self._processes,
            on_end=partial(self._notify_container_ended, uid),
        )

    def _ensure_pod(self, pod: Object) -> _Pod:
        uid = uid_of(pod)
        if uid not in self._pods:
            contents, wake = self._volume_contents.get(uid, {}), partial(self._wake_containers, uid)
            self._pods[uid] = _Pod(
                PodFolders(
                    self._host,
                    pod,
                    contents,
                    self.disk,
                    self._shared_volumes,
                    self._available_images,
                    wake,
                )
            )
        return self._pods[uid]

    def _wake_containers(self, pod_uid: str) -> None:
        for program in self._running_containers(pod_uid):
            program.wake()

    def _notify_container_ended(self, pod_uid: str) -> None:
        if self._notify is not None:
            self._notify(pod_uid)

    # -- changing and ending -------------------------------------------------------------

    def resize_container(self, container_id: str, container: Object, pod: Object) -> None:
        """Change a running container's resources to those in ``container``."""
        if program := self._programs.get(container_id):
            program.limit_memory(memory_limit_of(pod, container) or 0)
            program.volumes.files.write_limits(container)
        else:
            super().resize_container(container_id, container, pod)

    def stop_container(self, container_id: str) -> None:
        """Ask a container to stop; a program gets the stop signal of its spec or its image."""
        if program := self._programs.get(container_id):
            program.first.process.signal(program.stop_signal)
        else:
            super().stop_container(container_id)

    def kill_container(self, container_id: str, reason: str = "Error") -> None:
        """Kill a container at once; ``reason`` appears in its status."""
        if container_id in self._programs:
            self._programs[container_id].kill(reason)
        else:
            super().kill_container(container_id, reason)

    def signal_process(
        self, container_id: str, pattern: str, number: int, on_signaled: Callable[[], None]
    ) -> None:
        """Send a signal to a process whose name matches; call back if there is one."""
        if container_id in self._programs:
            self._programs[container_id].first.process.signal_one(pattern, number, on_signaled)
        else:
            super().signal_process(container_id, pattern, number, on_signaled)

    def remove_container(self, container_id: str) -> None:
        """Remove a container, with its log or its stand-in."""
        if program := self._programs.get(container_id):
            self._remove(program)
            del self.disk.logs[program.status.pod_uid][container_id]
        else:
            super().remove_container(container_id)
            self._stand_ins.pop(container_id, None)
            self.simulated_access.executors.pop(container_id, None)
            self._probe_errors.pop(container_id, None)

    def _remove(self, program: ProgramContainer) -> None:
        """Remove a container, but not its log."""
        status = program.status
        program.remove()
        del self._programs[status.id], self._pods[status.pod_uid].containers[status.id]
        self._probe_errors.pop(status.id, None)

    def remove_sandbox(self, sandbox_id: str) -> None:
        """Remove a sandbox with its containers; the pod's own volumes go with its last one."""
        if sandbox_id not in self._sandboxes:
            return
        uid = self._sandboxes[sandbox_id].status.pod_uid
        self._remove_programs(uid, sandbox_id)
        super().remove_sandbox(sandbox_id)
        if uid in self._pods and not self.sandboxes(uid):
            self._pods.pop(uid).folders.close()
            self.disk.remove_pod(uid)

    def _remove_programs(self, uid: str, sandbox_id: str) -> None:
        """Remove the programs of a sandbox, and their namespaces."""
        if uid in self._pods and sandbox_id in self._pods[uid].namespaces:
            for program in reversed(tuple(self._containers_of(uid).values())):
                if program.status.sandbox_id == sandbox_id:
                    self._remove(program)
            self._pods[uid].namespaces.pop(sandbox_id).remove()

    def discard(self) -> None:
        """Delete everything that does not survive a reboot of the node."""
        # A process whose task had not begun when the host went down was not ended with it.
        for process in self._processes:
            process.end(power=False)
        for pod in self._pods.values():
            for program in pod.containers.values():
                program.folder.remove()
            for namespaces in pod.namespaces.values():
                namespaces.remove()

    def logged_pods(self) -> Sequence[str]:
        """Return the UIDs of the pods that have logs or volumes on the node's disk."""
        return list({**self.disk.logs, **self.disk.pods})

    def remove_logs(self, pod_uid: str) -> None:
        """Delete the logs of a removed pod, and its volumes from before a reboot."""
        if pod_uid not in self._pods:
            self.disk.logs.pop(pod_uid, None)
            self.disk.remove_pod(pod_uid)

    # -- probes and hooks ----------------------------------------------------------------

    async def probe(self, container_id: str, kind: ProbeKind, probe: Object) -> bool:
        """Run a probe once; return whether it has succeeded."""
        program = self._programs.get(container_id)
        if program is None:
            healthy = await super().probe(container_id, kind, probe)
            return healthy and await self._probe_stand_in(container_id, probe)
        error = await run_probe(program, probe, self.networks, self._sandbox_of(program))
        if container_id in self._programs:  # It may have been removed during the probe.
            self._probe_errors[container_id] = error
        return not error

    def _start_stand_in(
        self, stand_in_class: type[StandIn], pod: Object, status: ContainerStatus
    ) -> None:
        """Create the stand-in of a simulated container, and route commands and ports to it."""
        container, sandbox = self._containers[status.id], self._sandboxes[status.sandbox_id].status
        machine, incarnation = self._host, self._host.incarnation

        def is_running() -> bool:
            """Return whether the container is starting or running, and its host has stayed up."""
            if not machine.up or machine.incarnation != incarnation:
                return False
            return self._now_ns() < container.ends and not container.hangs(self._now_ns())

        stand_in = self._cluster_stand_ins.start(
            stand_in_class, pod, sandbox.ip, container.environment, is_running
        )
        self._stand_ins[status.id] = stand_in
        self.simulated_access.executors[status.id] = partial(execute, stand_in)
        if stand_in_class.answer is StandIn.answer and stand_in_class.serve is StandIn.serve:
            return  # The class overrides neither method, so it serves no port.
        declared_ports = [declared["containerPort"] for declared in container.ports]
        for port in (*declared_ports, *stand_in_class.ports):
            self.networks.serve(sandbox, port, partial(serve, stand_in, port, self._clock.wall_ns))

    async def _probe_stand_in(self, container_id: str, probe: Object) -> bool:
        stand_in = self._stand_ins.get(container_id)
        if stand_in is None:
            return True
        port = port_of_probe(probe, self._containers[container_id].ports) or 0
        error = self._probe_errors[container_id] = await probe_error(stand_in, probe, port)
        return not error

    def why_unhealthy(self, container_id: str, probe: Object) -> str:
        """Return the error of a container's last failed probe; empty if it is unknown."""
        return self._probe_errors.get(container_id) or super().why_unhealthy(container_id, probe)

    async def run_hook(self, container_id: str, handler: Object) -> bool:
        """Run a ``postStart`` or ``preStop`` handler; return whether it has succeeded."""
        program = self._programs.get(container_id)
        if program is None:
            return await super().run_hook(container_id, handler)
        return await run_hook(program, handler, self.networks, self._sandbox_of(program))

    def _sandbox_of(self, program: ProgramContainer) -> SandboxStatus:
        return self._sandboxes[program.status.sandbox_id].status


def _limits_storage(pod: Object) -> bool:
    """Return whether a pod is evicted if it writes too much."""
    volumes = pod["spec"].get("volumes") or ()
    return any(field(volume, "emptyDir", "sizeLimit") for volume in volumes) or any(
        field(owner, "resources", "limits", "ephemeral-storage")
        for owner in (pod["spec"], *all_containers(pod))
    )


def programs(images: Images, on_output: OnOutput = lambda *_: None) -> Callable[[str], MakeRuntime]:
    """Return the factory of the runtimes of one cluster's nodes, for `Blueprint.runtime_of`.

    The result takes the name of a node, and returns the function that creates its runtime after
    each boot. All nodes get the same function, because they share volumes and stand-ins.
    """
    shared: dict[str, Volume] = {}
    latest: dict[str, ProgramRuntime] = {}  # by the name of the host
    running = RunningStandIns()

    def make_runtime(host: Any, node_ip: str, services: ServiceTable) -> ProgramRuntime:
        disk = NodeDisk(host.disk.wipes)
        if earlier := latest.get(host.name):
            earlier.discard()
            # The files survive a reboot, unless a fault has erased ("wiped") the host's disk.
            if earlier.disk.wipes == disk.wipes:
                disk = earlier.disk
            else:
                earlier.disk.wipe()
        latest[host.name] = ProgramRuntime(
            host, node_ip, services, images, disk, shared, running, on_output
        )
        return latest[host.name]

    return lambda _node: make_runtime
