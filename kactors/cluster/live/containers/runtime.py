"""The container runtime whose containers are processes of the machine.

Images in the user's file (`images.ImageTable`) are commands. Their containers are processes of this
machine, without isolation and with the user's own rights. All other containers are simulated, even
in the same pod.
"""

import os
import shutil
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import ClassVar, Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.cluster.live.containers.access import ProcessAccess
from kactors.cluster.live.containers.directories import (
    Mounts,
    TerminationMessage,
    pod_directory,
    remove_all_but,
)
from kactors.cluster.live.containers.images import Image, ImageTable
from kactors.cluster.live.containers.probes import run_probe
from kactors.cluster.live.containers.process import (
    Command,
    LogFile,
    ProcessGroup,
    ProcessTable,
    end_leftover,
)
from kactors.cluster.live.containers.services import (
    PODS_MAX,
    SERVICE_FORWARDER,
    ServiceForwarder,
    client_address,
    loopback_of,
    port_of,
)
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.errors import ImagesMalformed
from kactors.cluster.live.identities import kubeconfig
from kactors.cluster.plan import ActorPlan, HostPlan
from kactors.node.dns.pod_files import hostname_of
from kactors.node.errors import ImagePullError, NoSuchContainer, SandboxFailed
from kactors.node.machine import MakeRuntime
from kactors.node.pods.environment import command_line, expand
from kactors.node.pods.folders import read_inside
from kactors.node.proxy.table import ServiceTable
from kactors.node.proxy.variables import service_variables
from kactors.node.runtime.behaviour import memory_limit_of
from kactors.node.runtime.cri import (
    NO_FEATURES,
    ContainerState,
    ContainerStatus,
    ProbeKind,
    RuntimeFeatures,
    SandboxStatus,
    VolumeDir,
)
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.runtime import Host
from kactors.runtime.live import LiveHost
from kactors.system import platforms
from kactors.transport.ca import CA_CERTIFICATE

_LOGS: Final = "logs"
_REFRESH_SECONDS: Final = 1.0


#: Practically no limit: the kubelet cancels hooks that exceed the grace period.
_HOOK_SECONDS: Final = 86_400
_ACCOUNT: Final = "/var/run/secrets/kubernetes.io/serviceaccount"


#: The variables that a container inherits from `kactors up`.
_INHERITED: Final = ("PATH", "LANG", "LC_ALL", "TZ", "TMPDIR", "VIRTUAL_ENV", "LD_LIBRARY_PATH")


@attrs.define
class RunningProcess:
    """A container instance with its process, which may have ended.

    Attributes:
        status: the status as it was at the start.
        group: its processes.
        mounts: its volumes.
        ports: the ports that it listens on.
        ip: loopback address of the pod.
        message: the message that it leaves at its end.
        cached_message: the termination message after it was read.
        probe_errors: the latest error of each probe, by its ``repr``.
    """

    status: ContainerStatus
    group: ProcessGroup
    command: Command
    log: LogFile
    mounts: Mounts
    ports: Sequence[Object]
    ip: str
    message: TerminationMessage | None = None
    cached_message: list[str] = attrs.field(factory=list)
    probe_errors: dict[str, str] = attrs.field(factory=dict)

    @property
    def present(self) -> ContainerStatus:
        """The present status of the container."""
        ended = self.group.ended
        if ended is None:
            return self.status
        if not self.cached_message:
            self.cached_message.append(self.message.read(ended.exit_code) if self.message else "")
        return attrs.evolve(
            self.status,
            message=self.cached_message[0],
            state=ContainerState.EXITED,
            finished_ns=int(self.log.end_ns),
            exit_code=ended.exit_code,
            reason=ended.reason,
        )


@attrs.frozen
class _PastLogs:
    """The logs of an ended pod.

    Attributes:
        directory: the directory of the pod.
        logs: the logs by the ids of the containers.
    """

    directory: Path
    logs: dict[str, LogFile] = attrs.field(factory=dict)


class ProcessRuntime(SimulatedRuntime):
    """Runs containers as processes; see the module, and `ContainerRuntime` for the methods.

    Args:
        node_ip: the node's address; for dual-stack nodes both, separated by a comma.
        images: the commands that images stand for.
        root: the directory for the node's pods.
        claims_root: the directory for volumes that outlive pods.
        table: the table of the machine's processes.
        services: the Services of the cluster, for environment variables.
        kubeconfig: returns a kubeconfig for a service account, given the namespace and the token
            file.
    """

    addresses_max: ClassVar[int] = PODS_MAX

    def __init__(
        self,
        host: LiveHost,
        node_ip: str,
        *,
        images: ImageTable,
        root: Path,
        claims_root: Path,
        table: ProcessTable,
        services: ServiceTable,
        kubeconfig: Callable[[str, Path], str],
    ) -> None:
        super().__init__(host, *node_ip.split(","))
        self.node_info = {"architecture": platforms.architecture()}
        self._host = host
        self._image_table = images
        self._root = root
        self._claims_root = claims_root
        self._table = table
        self._processes: dict[str, RunningProcess] = {}
        self._past: dict[str, _PastLogs] = {}  # by the uid of their pod
        self._serial = 0
        self._services = services
        self._kubeconfig = kubeconfig
        self.access = ProcessAccess(self._processes, self.access, host, self._log_of_removed)
        for record in root.glob("*/*.pid"):
            end_leftover(record)
        shutil.rmtree(root, ignore_errors=True)
        host.spawn(self._refresh, name="volumes of processes")

    async def _refresh(self) -> None:
        """Update the files of ConfigMaps and Secrets."""
        while True:
            await trio.sleep(_REFRESH_SECONDS)
            for process in tuple(self._processes.values()):
                if process.group.ended is None:
                    process.mounts.refresh()

    # -- images --------------------------------------------------------------------------

    def _image_entry(self, image: str) -> Image | None:
        """Return the entry of an image; ``None`` for a simulated one. Raises: `ImagePullError`."""
        try:
            return self._image_table.find(image)
        except ImagesMalformed as problem:
            raise ImagePullError(str(problem)) from problem

    async def pull_image(
        self, pod: Object, container: Object, secrets: Sequence[Object] = ()
    ) -> None:
        """See `ContainerRuntime.pull_image`; images with an entry need no pull."""
        if self._image_entry(container["image"]) is None:
            await super().pull_image(pod, container, secrets)
        else:
            self._images.images.setdefault(container["image"], 0)

    # -- what is there -------------------------------------------------------------------

    @property
    def features(self) -> RuntimeFeatures:
        """See `ContainerRuntime.features`."""
        return NO_FEATURES

    def read_volume(
        self, pod: Object, volumes: Mapping[str, VolumeDir], name: str, path: str
    ) -> bytes:
        """See `ContainerRuntime.read_volume`."""
        try:
            return super().read_volume(pod, volumes, name, path)
        except FileNotFoundError:
            return read_inside(pod_directory(self._root, pod) / "volumes" / name, path)

    def service_variables(self, namespace: str) -> Mapping[str, str]:
        """See `ContainerRuntime.service_variables`."""
        return service_variables(self._services, namespace, client_address, port_of)

    def containers(self, pod_uid: str | None = None) -> tuple[ContainerStatus, ...]:
        """See `ContainerRuntime.containers`."""
        statuses = (process.present for process in self._processes.values())
        return (
            *super().containers(pod_uid),
            *(status for status in statuses if pod_uid is None or status.pod_uid == pod_uid),
        )

    def listener(self, pod_uid: str, port: int, protocol: str) -> ContainerStatus | None:
        """Return the container of a pod that should accept connections to a port."""
        for process in self._processes.values():
            if process.status.pod_uid == pod_uid and process.group.ended is None:
                declared = [number["containerPort"] for number in process.ports]
                if port in declared or not declared:
                    return process.status
        return super().listener(pod_uid, port, protocol)

    def web_of(self, container: ContainerStatus) -> None:
        """Return None, because the simulated network does not reach real processes."""

    def usage(self, container_id: str) -> tuple[int, int]:
        """See `ContainerRuntime.usage`."""
        process = self._processes.get(container_id)
        if process is None:
            return super().usage(container_id)
        return process.group.cpu_milli, process.group.memory_bytes

    def cpu_nanos(self, container_id: str) -> int:
        """See `ContainerRuntime.cpu_nanos`."""
        process = self._processes.get(container_id)
        return super().cpu_nanos(container_id) if process is None else process.group.cpu_nanos

    # -- what is done --------------------------------------------------------------------

    async def run_pod_sandbox(self, pod: Object, attempt: int, handler: str = "") -> SandboxStatus:
        """See `ContainerRuntime.run_pod_sandbox`; processes are not isolated."""
        if handler:
            raise SandboxFailed(f'no runtime for "{handler}" is configured')
        return await super().run_pod_sandbox(pod, attempt)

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
        image = self._image_entry(container["image"])
        if image is None:
            return await super().start_container(
                sandbox_id, pod, container, attempt, mounts, environment
            )
        sandbox = next(
            (candidate for candidate in self.sandboxes() if candidate.id == sandbox_id), None
        )
        if sandbox is None:
            raise NoSuchContainer(f"{container['name']} cannot be started: {sandbox_id} is gone")
        self._serial += 1
        name, uid = container["name"], uid_of(pod)
        own = pod_directory(self._root, pod)
        home = own / name
        home.mkdir(parents=True, exist_ok=True)
        log = LogFile(own / _LOGS / f"{name}.{attempt}.log", self._clock.wall_ns)
        message = TerminationMessage.of(container, own / f"{name}.{attempt}.message", log)
        seen = Mounts.of(pod, container, mounts, own, self._claims_root, environment or {})
        seen.refresh()
        seen = seen.with_file(container.get("terminationMessagePath"), message.file)
        ports = container.get("ports") or ([{"containerPort": image.port}] if image.port else [])
        ip = loopback_of(sandbox.ip)
        variables = self._variables(pod, image, home, ip, ports, environment or {}, seen)
        # The file of images overrides the variables of Services, but not the container's own.
        declared = {variable["name"] for variable in container.get("env") or ()}
        for key, text in self.service_variables(namespace_of(pod)).items():
            if key in image.environment and key not in declared and variables[key] == text:
                variables[key] = image.environment[key]
        command = Command(
            _command_line(container, image, variables, seen),
            variables,
            Path(seen.translate(container.get("workingDir") or "") or image.directory or home),
            bool(container.get("stdin")),
        )
        limit = memory_limit_of(pod, container)
        group = ProcessGroup(command, log, self._table, limit, own / f"{name}.{attempt}.pid")
        status = ContainerStatus(
            id=f"{self._host.name}-{self._host.incarnation}-{self._serial}",
            sandbox_id=sandbox_id,
            pod_uid=uid,
            name=name,
            image=container["image"],
            attempt=attempt,
            state=ContainerState.RUNNING,
            started_ns=self._clock.wall_ns(),
            runtime="process",
        )
        process = RunningProcess(status, group, command, log, seen, ports, ip, message)
        self._processes[status.id] = process
        self.starts += 1
        started = trio.Event()
        self._host.spawn(self._run, process, started, name=f"{name_of(pod)}/{name}")
        await started.wait()
        return process.present

    async def _run(self, process: RunningProcess, started: trio.Event) -> None:
        """Run a container's processes, and notify the kubelet when they end."""
        try:
            await process.group.run(started.set)
        finally:
            started.set()
        if self._notify is not None:
            self._notify(process.status.pod_uid)

    def _variables(
        self,
        pod: Object,
        image: Image,
        home: Path,
        ip: str,
        ports: Sequence[Object],
        variables: Mapping[str, str],
        mounts: Mounts,
    ) -> dict[str, str]:
        """Return the environment of a process: the machine's, the image's, then the pod's."""
        inherited = {name: os.environ[name] for name in _INHERITED if name in os.environ}
        inherited |= {"HOME": str(home), "HOSTNAME": hostname_of(pod), "HOST": ip}
        if ports:
            inherited["PORT"] = str(port_of(ports[0]["containerPort"]))
        if (account := mounts.places.get(_ACCOUNT)) is not None:
            file = home.with_name(f"{home.name}.kubeconfig")
            file.write_text(self._kubeconfig(namespace_of(pod), account / "token"), "utf-8")
            inherited["KUBECONFIG"] = str(file)
        inherited |= image.environment
        return inherited | {name: mounts.translate(text) for name, text in variables.items()}

    def stop_container(self, container_id: str) -> None:
        """See `ContainerRuntime.stop_container`."""
        process = self._processes.get(container_id)
        if process is None:
            super().stop_container(container_id)
        else:
            process.group.terminate()

    def kill_container(self, container_id: str, reason: str = "Error") -> None:
        """See `ContainerRuntime.kill_container`."""
        process = self._processes.get(container_id)
        if process is None:
            super().kill_container(container_id, reason)
        else:
            process.group.kill()

    def remove_container(self, container_id: str) -> None:
        """See `ContainerRuntime.remove_container`."""
        process = self._processes.pop(container_id, None)
        if process is None:
            super().remove_container(container_id)
        else:
            process.group.kill()

    def remove_sandbox(self, sandbox_id: str) -> None:
        """See `ContainerRuntime.remove_sandbox`; the pod's directory is deleted except for logs."""
        sandbox = next(
            (candidate for candidate in self.sandboxes() if candidate.id == sandbox_id), None
        )
        logs = {}
        for process in [*self._processes.values()]:
            if process.status.sandbox_id == sandbox_id:
                logs[process.status.id] = process.log
                self.remove_container(process.status.id)
        super().remove_sandbox(sandbox_id)
        if sandbox is not None and not self.sandboxes(sandbox.pod_uid):
            metadata = {"name": sandbox.name, "namespace": sandbox.namespace}
            directory = pod_directory(
                self._root, {"metadata": {**metadata, "uid": sandbox.pod_uid}}
            )
            if logs:
                past = self._past.setdefault(sandbox.pod_uid, _PastLogs(directory))
                past.logs.update(logs)
            self._remove_in_thread(partial(remove_all_but, directory, _LOGS if logs else ""))

    def remove_logs(self, pod_uid: str) -> None:
        """See `SimulatedRuntime.remove_logs`."""
        if (past := self._past.pop(pod_uid, None)) is not None:
            self._remove_in_thread(partial(shutil.rmtree, past.directory, ignore_errors=True))

    def _remove_in_thread(self, function: Callable[[], None]) -> None:
        self._host.spawn(trio.to_thread.run_sync, function, name="remove a pod's files")

    def _log_of_removed(self, container: ContainerStatus) -> LogFile | None:
        past = self._past.get(container.pod_uid)
        return None if past is None else past.logs.get(container.id)

    async def probe(self, container_id: str, kind: ProbeKind, probe: Object) -> bool:
        """See `ContainerRuntime.probe`; requests use real sockets."""
        process = self._processes.get(container_id)
        if process is None:
            return await super().probe(container_id, kind, probe)
        if process.group.ended is not None:
            return False
        seen = process.mounts.translate_command(probe)
        error = await run_probe(self._host, process.command, process.ip, process.ports, seen)
        process.probe_errors[repr(probe)] = error
        return not error

    def why_unhealthy(self, container_id: str, probe: Object) -> str:
        """See `ContainerRuntime.why_unhealthy`."""
        process = self._processes.get(container_id)
        if process is None:
            return super().why_unhealthy(container_id, probe)
        return process.probe_errors.get(repr(probe), "")

    async def run_hook(self, container_id: str, handler: Object) -> bool:
        """See `ContainerRuntime.run_hook`; a command runs as a separate process."""
        process = self._processes.get(container_id)
        if process is None:
            return await super().run_hook(container_id, handler)
        if "sleep" in handler:
            await trio.sleep(float(handler["sleep"].get("seconds") or 0))
            return True
        seen = process.mounts.translate_command(handler)
        patient = {**seen, "timeoutSeconds": _HOOK_SECONDS}
        return not await run_probe(
            self._host, process.command, process.ip, process.ports, patient, is_hook=True
        )

    def resize_container(self, container_id: str, container: Object, pod: Object) -> None:
        """See `ContainerRuntime.resize_container`."""
        process = self._processes.get(container_id)
        if process is None:
            super().resize_container(container_id, container, pod)
        else:
            process.group.memory_limit = memory_limit_of(pod, container)


def _command_line(
    container: Object, image: Image, variables: Mapping[str, str], mounts: Mounts
) -> tuple[str, ...]:
    """Return the command line of a container: its own, or that of the image."""
    own = ([expand(word, variables) for word in words] for words in (image.command, image.args))
    return tuple(map(mounts.translate, command_line(container, variables, *own)))


def processes(data: DataDirectory, images: Path) -> Callable[[str], MakeRuntime]:
    """Return a factory for the runtimes of nodes whose containers are processes.

    Args:
        images: the file with the commands of images.
    """
    meaning, table = ImageTable(images), ProcessTable()
    servers, authority = data.settings().https, (data.pki / CA_CERTIFICATE).read_bytes()

    def way_in(namespace: str, token: Path) -> str:
        return kubeconfig(
            servers,
            authority,
            "",
            user="service-account",
            namespace=namespace,
            token_file=str(token),
        )

    def runtime_of(node: str) -> MakeRuntime:
        def make_runtime(host: Host, node_ip: str, services: ServiceTable) -> SimulatedRuntime:
            assert isinstance(host, LiveHost), "processes are for clusters in real time"
            return ProcessRuntime(
                host,
                node_ip,
                images=meaning,
                root=data.containers_of(node),
                claims_root=data.volumes,
                table=table,
                services=services,
                kubeconfig=way_in,
            )

        return make_runtime

    return runtime_of


def with_services(plan: HostPlan) -> HostPlan:
    """Return the plan of a node that also listens for Services on loopback addresses."""
    machine = plan.machine
    assert machine is not None, f"{plan.name} is no node"
    actor = ActorPlan(SERVICE_FORWARDER, lambda: ServiceForwarder(machine))
    return attrs.evolve(plan, actors=(*plan.actors, actor))
