"""The simulated container runtime, whose containers are functions of time.

Theory of operation
===================

The behaviour of a container is chosen when it starts (`behaviour.draw_fate`), so its state at any
time can be computed from the clock, without a task. It therefore continues while the kubelet is
down, and ends with the host, because the object that stores it exists only during one life of the
host. Only the notification that a container has ended needs a timer, which is the kubelet's.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from math import inf
from typing import ClassVar, Final, Protocol

from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.interpreter import classes
from kactors.node.dns.pod_files import check_hostname, hostname_of
from kactors.node.errors import NoSuchContainer
from kactors.node.pods.security import check_user
from kactors.node.runtime.access import ContainerAccess, SimulatedAccess
from kactors.node.runtime.addresses import PodAddresses, declares, port_of_probe, ports_of
from kactors.node.runtime.behaviour import behaviour_of, draw_fate, memory_limit_of
from kactors.node.runtime.container import Lifetimes, SimulatedContainer, foreign_ports, time_after
from kactors.node.runtime.cri import (
    ALL_FEATURES,
    After,
    ContainerState,
    ContainerStatus,
    InterfaceTraffic,
    ProbeKind,
    RuntimeFeatures,
    SandboxStatus,
    VolumeDir,
)
from kactors.node.runtime.files import ContainerFiles
from kactors.node.runtime.images import ImageStore
from kactors.node.runtime.pod_networks import PodNetworks
from kactors.node.timings import RuntimeDelays
from kactors.runtime import Clock, Random, current_time, sleep
from kactors.runtime.clock import NANOSECONDS
lazy from kactors.node.dns.records import NameServer
lazy from kactors.node.runtime.web_commands import Web

#: The shortest pause: less might be no time at all, as clocks count nanoseconds and sums do not.
_MOMENT: Final = 1e-6
#: Nothing says which user a simulated image has, so it gets one that ``runAsNonRoot`` accepts.
_IMAGE_USER: Final = 1000


class RuntimeHost(Protocol):
    """The part of a host that the runtime requires: its clock and random streams."""

    @property
    def clock(self) -> Clock:
        """The clock of the host."""
        ...

    def random(self, *key: str | int) -> Random:
        """Return a new random stream for ``key``."""
        ...


@classes.define
class _Sandbox:
    status: SandboxStatus
    host_network: bool


class SimulatedRuntime:
    """Containers without processes; see the module, and `ContainerRuntime` for the methods.

    Args:
        machine: the host, with its clock and random streams.
        node_ip: the address of pods in the host network.
        second_ip: the address of the other IP family, on dual-stack nodes.

    Attributes:
        access: the access to logs, commands and ports of all containers.
        networks: the addresses and ports of pods, for real programs.
        name_servers: the DNS servers that run in containers, by the IDs of these.
        on_start: called with each container that starts, and its sandbox, if set.
        is_held: tells whether a pod still has to wait for its sandbox, as on a slow node.
        node_memory: the bytes of the node's memory; 0 until the kubelet has set it.
        delays: the times that sandboxes and containers take to start and to stop.
        booted_ns: the start of the runtime, by the host's wall clock.
        starts: the number of started containers.
        node_info: see `ContainerRuntime.node_info`.
        used_at_most: bytes of memory and disk that all containers use together, or more.
        writes: whether any container has written something on the node's disk.
    """

    #: Maximum addresses used from each pod range.
    addresses_max: ClassVar[int] = 1 << 128

    def __init__(self, machine: RuntimeHost, node_ip: str, second_ip: str = "") -> None:
        self._clock = machine.clock
        self._random = machine.random
        self._node_ips = (node_ip, second_ip) if second_ip else (node_ip,)
        self._addresses = PodAddresses(self.addresses_max)
        self._sandboxes: dict[str, _Sandbox] = {}
        self._containers: dict[str, SimulatedContainer] = {}
        self._of_pod: dict[str, dict[str, None]] = {}  # container ids by pod
        self._files: dict[str, ContainerFiles] = {}  # by id, made at the first access
        self._images = ImageStore(machine.random, partial(self._add_peak_usage, 0))
        self._after: After | None = None
        self._notify: Callable[[str], None] | None = None
        self._numbers = 0
        self.simulated_access = SimulatedAccess(self, machine.clock.wall_ns)
        self.access: ContainerAccess = self.simulated_access
        self.networks = PodNetworks(machine, self._has_tcp_listener, self.simulated_access.forward)
        self.web: Callable[[SandboxStatus], Web] | None = None
        self.name_servers: Mapping[str, NameServer] = {}
        self.on_start: Callable[[ContainerStatus, SandboxStatus], None] | None = None
        self.is_held: Callable[[Object], bool] = lambda _: False
        self.delays = RuntimeDelays()
        self.booted_ns = machine.clock.wall_ns()
        self._lifetimes = Lifetimes(machine.clock)
        self.starts = 0
        self.node_info: Mapping[str, str] = {}
        self.node_memory = 0
        self.used_at_most = (0, 0)
        self.writes = False

    # -- what is there -------------------------------------------------------------------

    def subscribe(self, after: After, notify: Callable[[str], None]) -> None:
        """See `ContainerRuntime.subscribe`."""
        self._after, self._notify = after, notify
        for container in self._containers.values():
            container.timer = None  # the one before was the last subscriber's, and went with it
            self._arm(container)

    def set_pod_cidr(self, cidr: str) -> None:
        """See `ContainerRuntime.set_pod_cidr`; existing sandboxes keep their addresses."""
        self._addresses.set_ranges(cidr)

    @property
    def network_ready(self) -> bool:
        """Return whether sandboxes can have addresses."""
        return self._addresses.ready

    @property
    def features(self) -> RuntimeFeatures:
        """See `ContainerRuntime.features`."""
        return ALL_FEATURES

    def sandboxes(self, pod_uid: str | None = None) -> tuple[SandboxStatus, ...]:
        """See `ContainerRuntime.sandboxes`."""
        return tuple(
            sandbox.status
            for sandbox in self._sandboxes.values()
            if pod_uid is None or sandbox.status.pod_uid == pod_uid
        )

    def containers(self, pod_uid: str | None = None) -> tuple[ContainerStatus, ...]:
        """See `ContainerRuntime.containers`."""
        now = self._now_ns()
        ids = self._containers if pod_uid is None else self._of_pod.get(pod_uid, {})
        return tuple(self._containers[container_id].status(now) for container_id in ids)

    def images(self) -> Mapping[str, int]:
        """See `ContainerRuntime.images`."""
        return self._images.images

    def has_image(self, pod: Object, container: Object) -> bool:
        """See `ContainerRuntime.has_image`."""
        self._images.preload(pod, container)
        return container["image"] in self.images()

    @property
    def pulls(self) -> int:
        """The number of pulled images."""
        return self._images.pulls

    def sandbox_at(self, ip: str) -> SandboxStatus | None:
        """Return the sandbox with an address on this node; ``None`` for the node's own address."""
        sandbox_id = self._addresses.owner_of(ip)
        return None if sandbox_id is None else self._sandboxes[sandbox_id].status

    def listener(self, pod_uid: str, port: int, protocol: str) -> ContainerStatus | None:
        """Return the container that accepts connections to a port; ``None`` if they are refused.

        A container listens on the ports that it declares or probes. If it declares none, it has
        every port that no other container of its pod has, unless the pod has a program.
        """
        container, now = self._holder_of(pod_uid, port, protocol), self._now_ns()
        return None if container is None or container.hangs(now) else container.status(now)

    def hangs_at(self, pod_uid: str, port: int, protocol: str) -> bool:
        """Return whether a port is open, but its container hangs, so that callers time out."""
        container = self._holder_of(pod_uid, port, protocol)
        return container is not None and container.hangs(self._now_ns())

    def _holder_of(self, pod_uid: str, port: int, protocol: str) -> SimulatedContainer | None:
        """Return the container that has a port open; of several, one that does not hang."""
        now, hung = self._now_ns(), None
        containers = [self._containers[key] for key in self._of_pod.get(pod_uid, ())]
        holders = [c for c in containers if c.ports and declares(c.ports, port, protocol)]
        if not holders and not self.networks.has_programs(pod_uid):
            holders = [c for c in containers if not (c.ports or c.is_init)]
        for container in holders:
            if (port, protocol) in container.foreign_ports:
                continue
            if container.answers(now):
                return container
            if container.hangs(now) and container.fate.up <= container.fate.hangs:
                hung = container
        return hung

    def _has_tcp_listener(self, pod_uid: str, port: int) -> bool:
        return self._holder_of(pod_uid, port, "TCP") is not None

    def read_file(self, container_id: str, path: str) -> bytes:
        """Return the contents of a file in a container.

        Raises:
            NoSuchContainer: the container does not exist.
            FileNotFoundError: no volume is mounted at the path, or it does not contain the file.
        """
        container = self._containers.get(container_id)
        if container is None:
            raise NoSuchContainer(f"there is no container {container_id}")
        try:
            return self.files(container_id).read(path)
        except FileNotFoundError:
            raise FileNotFoundError(f"{container.first.name} has no file {path}") from None

    def files(self, container_id: str) -> ContainerFiles:
        """Return the files of a container."""
        files = self._files.get(container_id)
        if files is None:
            mounts = self._containers[container_id].mounts
            files = ContainerFiles(mounts, wrote=self._mark_disk_written)
            self._files[container_id] = files
        return files

    def _mark_disk_written(self) -> None:
        self.writes = True

    def environment(self, container_id: str) -> Mapping[str, str]:
        """Return the environment variables of a container."""
        return self._containers[container_id].environment

    def lifetime(self, status: ContainerStatus) -> tuple[int, float]:
        """Return the start and the end of a container by the wall clock as it is set now."""
        return self._lifetimes.of(status)

    def web_of(self, container: ContainerStatus) -> "Web | None":
        """Return the network of a container, for commands; ``None`` if the node has none."""
        sandbox = self._sandboxes.get(container.sandbox_id)
        return None if self.web is None or sandbox is None else self.web(sandbox.status)

    def volume_sizes(self, pod_uid: str, volumes: Mapping[str, VolumeDir]) -> Mapping[str, int]:
        """Return the bytes in the volumes of a pod, by name."""
        del pod_uid
        return {name: sum(map(len, volume.files.values())) for name, volume in volumes.items()}

    def usage(self, container_id: str) -> tuple[int, int]:
        """See `ContainerRuntime.usage`."""
        container = self._containers.get(container_id)
        if container is None or container.ends <= self._now_ns():
            return 0, 0
        return container.fate.cpu_milli, container.fate.memory_bytes

    def cpu_nanos(self, container_id: str) -> int:
        """See `ContainerRuntime.cpu_nanos`."""
        container = self._containers.get(container_id)
        return 0 if container is None else container.cpu_nanos(self._now_ns())

    def written(self, container_id: str) -> int:
        """Return the disk usage of a container in bytes, even if it has ended."""
        container = self._containers.get(container_id)
        return 0 if container is None else container.fate.disk_bytes

    def traffic(self, pod_uid: str) -> Sequence[InterfaceTraffic]:
        """Return the traffic of a pod's interfaces, the main one first.

        It is empty if the runtime does not count it. Without a UID it is the node's.
        """
        del pod_uid
        return ()

    def keep_images(self, images: dict[str, int]) -> None:
        """Use this dictionary to store the images, by name with their sizes, from now on."""
        self._images.keep(images)

    def limit_pulls(self, has_room: Callable[[int], bool]) -> None:
        """Let a pull fail unless ``has_room`` accepts the size of its image."""
        self._images.has_room = has_room

    def remove_unused_images(self, in_use: Iterable[str] = ()) -> None:
        """Remove images without running containers, except for ``in_use``.

        They are pulled again when necessary.
        """
        self._images.remove_all_but(
            {*in_use, *(container.image for container in self.containers())}
        )

    # -- what is done --------------------------------------------------------------------

    async def wait_until_listed(self) -> None:
        """See `ContainerRuntime.wait_until_listed`; containers never survive their host."""

    def know_volumes(self, volumes: Mapping[str, Mapping[str, VolumeDir]]) -> None:
        """Set the mounted directories, by pod uid and volume name."""

    def read_volume(
        self, pod: Object, volumes: Mapping[str, VolumeDir], name: str, path: str
    ) -> bytes:
        """See `ContainerRuntime.read_volume`."""
        del pod
        files = volumes[name].files if name in volumes else {}
        if path not in files:
            raise FileNotFoundError(f"{name} has no file {path}")
        return files[path]

    def service_variables(self, namespace: str) -> Mapping[str, str]:
        """See `ContainerRuntime.service_variables`."""
        del namespace
        return {}

    async def pull_image(
        self, pod: Object, container: Object, secrets: Sequence[Object] = ()
    ) -> None:
        """See `ContainerRuntime.pull_image`."""
        del secrets
        await self._images.pull(pod, container)

    async def run_pod_sandbox(self, pod: Object, attempt: int, handler: str = "") -> SandboxStatus:
        """See `ContainerRuntime.run_pod_sandbox`; every handler is accepted."""
        del handler
        uid = uid_of(pod)
        host_network = bool((pod.get("spec") or {}).get("hostNetwork"))
        while self.is_held(pod):
            await sleep(0.5)
        await self.delays.start_sandbox(self._random("sandbox", uid, attempt))
        self._numbers += 1
        sandbox_id = f"sandbox-{self._numbers}"
        ip, *second = self._node_ips if host_network else self._addresses.allocate(sandbox_id)
        status = SandboxStatus(
            id=sandbox_id,
            pod_uid=uid,
            namespace=namespace_of(pod),
            name=name_of(pod),
            ip=ip,
            attempt=attempt,
            ready=True,
            created_ns=self._clock.wall_ns(),
            second_ip="".join(second),
        )
        self._sandboxes[sandbox_id] = _Sandbox(status, host_network)
        self.networks.add(pod, status)
        return status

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
        uid, name = uid_of(pod), container["name"]
        check_hostname(hostname_of(pod))
        check_user(pod, container, _IMAGE_USER, "")
        init = any(init is container for init in pod["spec"].get("initContainers") or ())
        behaviour = behaviour_of(pod, name, init=init and container.get("restartPolicy") is None)
        # A stream for each attempt: a container's fate must not depend on the order of starts.
        random = self._random("container", uid, name, attempt)
        fate = draw_fate(behaviour, random, memory_limit=memory_limit_of(pod, container))
        await self.delays.start_container(random)
        if sandbox_id not in self._sandboxes:
            # The pod may have been killed during the sleep.
            raise NoSuchContainer(f"{name} cannot be started: {sandbox_id} is gone")
        self._numbers += 1
        self.starts += 1
        now = self._now_ns()
        started = SimulatedContainer(
            first=ContainerStatus(
                id=f"container-{self._numbers}",
                sandbox_id=sandbox_id,
                pod_uid=uid,
                name=name,
                image=container["image"],
                attempt=attempt,
                state=ContainerState.RUNNING,
                started_ns=self._clock.wall_ns(),
            ),
            fate=fate,
            ports=ports_of(container),
            mounts=mounts,
            environment=environment or {},
            random=random if fate.liveness_failure or fate.readiness_failure else None,
            started=now,
            jumped_before_ns=self._clock.jumped_ns,
            ends=time_after(now, fate.ends),
            exit_code=fate.exit_code,
            reason=fate.reason,
            is_init=init and container.get("restartPolicy") != "Always",
            foreign_ports=foreign_ports(pod, container),
        )
        self._add_peak_usage(fate.memory_bytes, fate.disk_bytes)
        self.writes = self.writes or fate.disk_bytes > 0
        self._containers[started.first.id] = started
        self._of_pod.setdefault(uid, {})[started.first.id] = None
        self._lifetimes.note_jumps(started)
        self._arm(started)
        if self.on_start is not None:
            self.on_start(started.first, self._sandboxes[sandbox_id].status)
        return started.first

    def stop_container(self, container_id: str) -> None:
        """See `ContainerRuntime.stop_container`."""
        container = self._containers.get(container_id)
        now = self._now_ns()
        if container is None or time_after(container.started, container.fate.hangs) <= now:
            return  # a container that hangs ignores signals
        fate = container.fate
        ends = time_after(now, fate.stops)
        if ends < container.ends:
            reason = "Completed" if fate.term_exit_code == 0 else "Error"
            self._schedule_exit(container, ends, fate.term_exit_code, reason)

    def kill_container(self, container_id: str, reason: str = "Error") -> None:
        """See `ContainerRuntime.kill_container`; ``reason`` is that of the container's status."""
        container = self._containers.get(container_id)
        now = self._now_ns()
        if container is not None and container.ends > now:
            self._schedule_exit(container, now, 137, reason)

    def signal_process(
        self, container_id: str, pattern: str, number: int, on_signaled: Callable[[], None]
    ) -> None:
        """Send a signal to a process whose name matches; call back if there is one."""
        effect = {9: self.kill_container, 15: self.stop_container}.get(number)
        if effect and pattern == "*":  # a function of time has no name
            effect(container_id)
            on_signaled()

    def exit_container(self, container_id: str, exit_code: int) -> None:
        """End a container with an exit code; no effect if it has ended or does not exist."""
        container = self._containers.get(container_id)
        now = self._now_ns()
        if container is not None and container.ends > now:
            self._schedule_exit(
                container, now, exit_code, "Completed" if exit_code == 0 else "Error"
            )

    def remove_container(self, container_id: str) -> None:
        """See `ContainerRuntime.remove_container`."""
        container = self._containers.pop(container_id, None)
        self._files.pop(container_id, None)
        if container is not None:
            container.disarm()
            fate = container.fate
            self._add_peak_usage(-fate.memory_bytes, -fate.disk_bytes)
            others = self._of_pod[container.first.pod_uid]
            del others[container_id]
            if not others:
                del self._of_pod[container.first.pod_uid]

    async def stop_sandbox(self, sandbox: SandboxStatus) -> None:
        """See `ContainerRuntime.stop_sandbox`."""
        await self.delays.stop_sandbox(self._random("teardown", sandbox.pod_uid, sandbox.attempt))

    def remove_sandbox(self, sandbox_id: str) -> None:
        """See `ContainerRuntime.remove_sandbox`."""
        sandbox = self._sandboxes.pop(sandbox_id, None)
        if sandbox is None:
            return
        for container_id in tuple(self._of_pod.get(sandbox.status.pod_uid, ())):
            if self._containers[container_id].first.sandbox_id == sandbox_id:
                self.remove_container(container_id)
        self.networks.remove(sandbox.status)
        if not sandbox.host_network:
            self._addresses.release(sandbox.status.ips)

    def logged_pods(self) -> Sequence[str]:
        """Return the UIDs of pods whose logs were kept over a restart of the kubelet."""
        return ()

    def remove_logs(self, pod_uid: str) -> None:
        """Remove the logs of a pod that was deleted from the API."""

    async def probe(self, container_id: str, kind: ProbeKind, probe: Object) -> bool:
        """See `ContainerRuntime.probe`."""
        container = self._containers.get(container_id)
        if container is None:
            return False
        container.unreachable = False
        server = self.name_servers.get(container_id)
        if server and not server.is_ready() and field(probe, "httpGet", "path") == "/ready":
            return False
        if "exec" not in probe and (links := self.networks.faulty_links) is not None:
            ends = self.networks.link_ends(container.first.pod_uid)
            until = current_time() + float(probe.get("timeoutSeconds") or 1)
            request = "tcpSocket" not in probe
            container.unreachable = not await links.exchange(*ends, until, request=request)
        return not container.unreachable and await container.probe(kind, probe, self._now_ns())

    def why_unhealthy(self, container_id: str, probe: Object) -> str:
        """See `ContainerRuntime.why_unhealthy`."""
        container = self._containers.get(container_id)
        if container is None or container.first.sandbox_id not in self._sandboxes:
            return ""
        ip = self._sandboxes[container.first.sandbox_id].status.ip
        return container.why_unhealthy(probe, ip, self._now_ns())

    async def run_hook(self, container_id: str, handler: Object) -> bool:
        """See `ContainerRuntime.run_hook`; unknown commands succeed."""
        container = self._containers.get(container_id)
        if container is None or container.ends <= self._now_ns():
            return False
        if "sleep" in handler:
            await sleep(float(handler["sleep"].get("seconds") or 0))
            return True
        if "exec" in handler:
            return await self.simulated_access.succeeds(
                container.first, handler["exec"].get("command") or ()
            )
        port = port_of_probe(handler, container.ports)
        if port is None or (port > 0 and field(handler, "httpGet", "host")):
            return True
        in_pod = (self._containers[key] for key in self._of_pod[container.first.pod_uid])
        return port > 0 and any(declares(other.ports, port, "TCP") for other in in_pod)

    def resize_container(self, container_id: str, container: Object, pod: Object) -> None:
        """See `ContainerRuntime.resize_container`; a container above its memory limit is killed."""
        running, limit = self._containers.get(container_id), memory_limit_of(pod, container)
        if running is not None and limit is not None and running.fate.memory_bytes > limit:
            self._schedule_exit(running, self._now_ns() + NANOSECONDS, 137, "OOMKilled")

    # -- inside --------------------------------------------------------------------------

    def _add_peak_usage(self, memory_bytes: int, disk_bytes: int) -> None:
        self.used_at_most = (
            self.used_at_most[0] + memory_bytes,
            self.used_at_most[1] + disk_bytes,
        )

    def _now_ns(self) -> int:
        return self._clock.monotonic_ns()

    def _schedule_exit(
        self, container: SimulatedContainer, at: float, exit_code: int, reason: str
    ) -> None:
        container.ends, container.exit_code, container.reason = at, exit_code, reason
        self._lifetimes.note_jumps(container)
        self._arm(container, ends_now=True)

    def _arm(self, container: SimulatedContainer, *, ends_now: bool = False) -> None:
        """Schedule the notification about the planned end of a container.

        Nothing is sent for a container that has ended before, because the subscriber was notified
        then, unless it ``ends_now``: a live clock advances between two readings.
        """
        container.disarm()
        if self._after is not None and container.ends < inf:
            left = (container.ends - self._now_ns()) / NANOSECONDS
            if left >= 0 or ends_now:
                container.timer = self._after(max(left, _MOMENT), self._ended, container)

    def _ended(self, container: SimulatedContainer) -> None:
        """Notify the kubelet that a container has ended, or set its timer again."""
        container.timer = None
        self._lifetimes.note_jumps(container)
        if container.ends > self._now_ns():
            self._arm(container)  # it was woken a nanosecond too early
        elif self._notify is not None:
            self.networks.close_connections(container.first.pod_uid)
            self._notify(container.first.pod_uid)
