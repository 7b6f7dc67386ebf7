"""The runtime of one node during one life of its host."""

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
from kactors.programs.native.disk import Sandbox
from kactors.programs.native.mounts import Volume
from kactors.system import platforms

#: For containers that start before kube-proxy has read the Services.
_API_VARIABLES: Final = {
    "KUBERNETES_SERVICE_HOST": "kubernetes.default.svc",
    "KUBERNETES_SERVICE_PORT": "443",
}


@attrs.define
class _Pod:
    """A pod with at least one container that is a program.

    Attributes:
        namespaces: those that its containers share, by the ID of its sandbox.
        containers: by ID.
    """

    folders: PodFolders
    namespaces: dict[str, Sandbox] = attrs.field(factory=dict)
    containers: dict[str, ProgramContainer] = attrs.field(factory=dict)


class ProgramRuntime(SimulatedRuntime):
    """Runs containers of known images as programs; see `ContainerRuntime` for the methods.

    Args:
        host: the node's simulated host.
        node_ip: the node's address; for dual-stack nodes both, separated by a comma.
        services: the Services of the cluster, for environment variables.
        disk: the files that the node's earlier lives have left.
        shared: the volumes that belong to no node, by a name of their storage.
        running: the stand-ins on all nodes.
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
        if platforms.IS_LINUX:  # elsewhere only stand-ins run, which need no processor
            self.node_info = {"architecture": platforms.architecture()}
        self.disk = disk
        self._host = host
        self._services = services
        self._known = images
        self._shared = shared
        self._on_output = on_output
        self._cluster_stand_ins = running
        self._stand_ins: dict[str, StandIn] = {}  # by ID
        self._contents: Mapping[str, Mapping[str, VolumeDir]] = {}
        self._pods: dict[str, _Pod] = {}  # by UID
        self._programs: dict[str, ProgramContainer] = {}  # by ID
        self._processes: dict[ContainerProcess, None] = {}
        self._probe_errors: dict[str, str] = {}  # by ID
        self._images.known_size = self._image_size
        self.access = ProgramAccess(self._programs, disk, self.networks, self.simulated_access)

    def _image_size(self, reference: str) -> int | None:
        image = self._known.find(reference)
        return None if image is None else image.size

    # -- what is there -------------------------------------------------------------------

    def containers(self, pod_uid: str | None = None) -> tuple[ContainerStatus, ...]:
        """See `ContainerRuntime.containers`."""
        own = self._programs if pod_uid is None else self._containers_of(pod_uid)
        return (*super().containers(pod_uid), *(program.status for program in own.values()))

    def _containers_of(self, pod_uid: str) -> Mapping[str, ProgramContainer]:
        return self._pods[pod_uid].containers if pod_uid in self._pods else {}

    def _running_containers(self, pod_uid: str) -> list[ProgramContainer]:
        return [
            program for program in self._containers_of(pod_uid).values() if program.status.running
        ]

    def listener(self, pod_uid: str, port: int, protocol: str) -> ContainerStatus | None:
        """See `SimulatedRuntime.listener`; of several programs, the one that declares the port."""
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
        """See `SimulatedRuntime.read_file`; a program has all files of its container."""
        program = self._programs.get(container_id)
        return program.folder.read(path) if program else super().read_file(container_id, path)

    def know_volumes(self, volumes: Mapping[str, Mapping[str, VolumeDir]]) -> None:
        """See `SimulatedRuntime.know_volumes`."""
        self._contents = volumes

    def read_volume(
        self, pod: Object, volumes: Mapping[str, VolumeDir], name: str, path: str
    ) -> bytes:
        """See `ContainerRuntime.read_volume`."""
        own = self._pods.get(uid_of(pod))
        content = own.folders.read(name, path) if own else None
        return super().read_volume(pod, volumes, name, path) if content is None else content

    def volume_sizes(self, pod_uid: str, volumes: Mapping[str, VolumeDir]) -> Mapping[str, int]:
        """See `SimulatedRuntime.volume_sizes`."""
        own = self._pods.get(pod_uid)
        return {**super().volume_sizes(pod_uid, volumes), **(own.folders.sizes() if own else {})}

    def service_variables(self, namespace: str) -> Mapping[str, str]:
        """See `ContainerRuntime.service_variables`."""
        return {**_API_VARIABLES, **variables_for(self._services, namespace)}

    def usage(self, container_id: str) -> tuple[int, int]:
        """See `ContainerRuntime.usage`; memory is in whole MiB."""
        program = self._programs.get(container_id)
        if program is None or not program.status.running:
            return super().usage(container_id)
        return program.cpu_milli, -(-program.first.process.memory_bytes() >> 20) << 20

    def cpu_nanos(self, container_id: str) -> int:
        """See `ContainerRuntime.cpu_nanos`."""
        program = self._programs.get(container_id)
        if program is None:
            return super().cpu_nanos(container_id)
        lived_ns = (program.status.finished_ns or self._clock.wall_ns()) - program.status.started_ns
        return max(0, lived_ns) * program.cpu_milli // 1000

    def written(self, container_id: str) -> int:
        """See `SimulatedRuntime.written`."""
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
        """See `ContainerRuntime.start_container`."""
        image = self._known.find(container["image"])
        if image is None or image.stand_in is not None:
            kind = image.stand_in if image and container in pod["spec"]["containers"] else None
            behaving = as_server(pod, container["name"]) if kind else pod
            status = await super().start_container(
                sandbox_id, behaving, container, attempt, mounts, environment
            )
            if kind is not None:
                self._start_stand_in(kind, pod, status)
            return status
        uid, name = uid_of(pod), container["name"]
        await self.delays.start_container(self._random("container", uid, name, attempt))
        if sandbox_id not in self._sandboxes:
            raise NoSuchContainer(f"{name} cannot be started: {sandbox_id} is gone")
        sandbox = self._sandboxes[sandbox_id].status
        program = self._create(sandbox, pod, container, attempt, image, environment or {})
        wanted = container.get("targetContainerName")
        target = next(
            (other for other in self._running_containers(uid) if other.status.name == wanted), None
        )
        program.start(memory_limit_of(pod, container) or 0, target)
        self._programs[program.status.id] = self._pods[uid].containers[program.status.id] = program
        self.disk.logs.setdefault(uid, {})[program.status.id] = program.log
        watch_limits(program, pod, image, self._known, self._contents.get(uid, {}))
        self.starts += 1
        self.writes = self.writes or _limits_storage(pod)  # measuring reads whole folders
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
        chance = self._random("usage", uid, name, attempt)
        fate = draw_fate(behaviour_of(pod, name), chance, memory_limit=None)
        names = self.networks.files(pod, sandbox)
        hostname = names["etc/hostname"].strip()
        launch = launch_of(pod, container, image, variables, hostname)
        own = self._ensure_pod(pod)
        if sandbox.id not in own.namespaces:
            shares = bool(pod["spec"].get("shareProcessNamespace"))
            own.namespaces[sandbox.id] = Sandbox(self._host, hostname, init=shares)
        files = {f"/{path}": text.encode() for path, text in names.items()}
        mounts = own.folders.files.mounts(container, image, files)
        mounts += own.folders.mounts(container, variables)
        folder, launch = make_root(
            self._host, own.namespaces[sandbox.id], image, container, launch, mounts, files
        )
        self._numbers += 1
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
            volumes=own.folders,
            launch=launch,
            log=ProgramLog(
                self._clock.wall_ns,
                partial(self._on_output, (namespace_of(pod), name_of(pod), name)),
            ),
            stop_signal=stop_signal_of(container, image),
            cpu_milli=fate.cpu_milli,
            node_memory=self.node_memory,
            on_node=self._processes,
            on_end=partial(self._notify_container_ended, uid),
        )

    def _ensure_pod(self, pod: Object) -> _Pod:
        uid = uid_of(pod)
        if uid not in self._pods:
            contents, wake = self._contents.get(uid, {}), partial(self._wake_containers, uid)
            self._pods[uid] = _Pod(
                PodFolders(self._host, pod, contents, self.disk, self._shared, self._known, wake)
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
        """See `ContainerRuntime.resize_container`."""
        if program := self._programs.get(container_id):
            program.limit_memory(memory_limit_of(pod, container) or 0)
            program.volumes.files.write_limits(container)
        else:
            super().resize_container(container_id, container, pod)

    def stop_container(self, container_id: str) -> None:
        """See `ContainerRuntime.stop_container`; the signal is that of the spec or the image."""
        if program := self._programs.get(container_id):
            program.first.process.signal(program.stop_signal)
        else:
            super().stop_container(container_id)

    def kill_container(self, container_id: str, reason: str = "Error") -> None:
        """See `SimulatedRuntime.kill_container`."""
        if container_id in self._programs:
            self._programs[container_id].kill(reason)
        else:
            super().kill_container(container_id, reason)

    def signal_process(
        self, container_id: str, pattern: str, number: int, on_signaled: Callable[[], None]
    ) -> None:
        """See `SimulatedRuntime.signal_process`."""
        if container_id in self._programs:
            self._programs[container_id].first.process.signal_one(pattern, number, on_signaled)
        else:
            super().signal_process(container_id, pattern, number, on_signaled)

    def remove_container(self, container_id: str) -> None:
        """See `ContainerRuntime.remove_container`."""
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
        """See `ContainerRuntime.remove_sandbox`; the pod's own volumes go with its last one."""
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
        for process in self._processes:  # its task may not have begun
            process.end(power=False)
        for pod in self._pods.values():
            for program in pod.containers.values():
                program.folder.remove()
            for namespaces in pod.namespaces.values():
                namespaces.remove()

    def logged_pods(self) -> Sequence[str]:
        """See `SimulatedRuntime.logged_pods`."""
        return list({**self.disk.logs, **self.disk.pods})

    def remove_logs(self, pod_uid: str) -> None:
        """See `SimulatedRuntime.remove_logs`; volumes from before a reboot are deleted, too."""
        if pod_uid not in self._pods:
            self.disk.logs.pop(pod_uid, None)
            self.disk.remove_pod(pod_uid)

    # -- probes and hooks ----------------------------------------------------------------

    async def probe(self, container_id: str, kind: ProbeKind, probe: Object) -> bool:
        """See `ContainerRuntime.probe`."""
        program = self._programs.get(container_id)
        if program is None:
            healthy = await super().probe(container_id, kind, probe)
            return healthy and await self._probe_stand_in(container_id, probe)
        error = await run_probe(program, probe, self.networks, self._sandbox_of(program))
        if container_id in self._programs:
            self._probe_errors[container_id] = error
        return not error

    def _start_stand_in(self, kind: type[StandIn], pod: Object, status: ContainerStatus) -> None:
        container, sandbox = self._containers[status.id], self._sandboxes[status.sandbox_id].status
        machine, life = self._host, self._host.incarnation

        def runs() -> bool:
            """Return whether the container runs, or still starts, in this life of the machine."""
            if not machine.up or machine.incarnation != life:
                return False
            return self._now_ns() < container.ends and not container.hangs(self._now_ns())

        stand_in = self._cluster_stand_ins.start(kind, pod, sandbox.ip, container.environment, runs)
        self._stand_ins[status.id] = stand_in
        self.simulated_access.executors[status.id] = partial(execute, stand_in)
        if kind.answer is StandIn.answer and kind.serve is StandIn.serve:
            return
        for port in (*(declared["containerPort"] for declared in container.ports), *kind.ports):
            self.networks.serve(sandbox, port, partial(serve, stand_in, port, self._clock.wall_ns))

    async def _probe_stand_in(self, container_id: str, probe: Object) -> bool:
        stand_in = self._stand_ins.get(container_id)
        if stand_in is None:
            return True
        port = port_of_probe(probe, self._containers[container_id].ports) or 0
        error = self._probe_errors[container_id] = await probe_error(stand_in, probe, port)
        return not error

    def why_unhealthy(self, container_id: str, probe: Object) -> str:
        """See `ContainerRuntime.why_unhealthy`."""
        return self._probe_errors.get(container_id) or super().why_unhealthy(container_id, probe)

    async def run_hook(self, container_id: str, handler: Object) -> bool:
        """See `ContainerRuntime.run_hook`."""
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
    """Return the factory of the runtimes of one cluster's nodes, for `Blueprint.runtime_of`."""
    shared: dict[str, Volume] = {}
    latest: dict[str, ProgramRuntime] = {}
    running = RunningStandIns()

    def make_runtime(host: Any, node_ip: str, services: ServiceTable) -> ProgramRuntime:
        disk = NodeDisk(host.disk.wipes)
        if earlier := latest.get(host.name):
            earlier.discard()
            if earlier.disk.wipes == disk.wipes:
                disk = earlier.disk
            else:
                earlier.disk.wipe()
        latest[host.name] = ProgramRuntime(
            host, node_ip, services, images, disk, shared, running, on_output
        )
        return latest[host.name]

    return lambda _node: make_runtime
