"""The supervisor of a live cluster, which runs its processes and monitors its health.

A *live* cluster runs the same components as a simulated one, but in real time, as processes of this
computer. ``kactors up`` calls `supervisor`, and then `Supervisor.run`. All files of the cluster
(settings, certificates, etcd's data, logs) are in one *data directory*.

Each *master*, which is a control plane host with etcd and an API server, has a process. Nodes with
simulated containers all share one process. With real containers, each host also gets a *machine*,
which is a set of Linux namespaces (`kactors.cluster.live.machines.machines`). Other computers can
then *join* the cluster with further nodes, and their supervisors have no masters.

The supervisor corresponds to systemd and the kubelet on a master that kubeadm has created. Each
process has a `Child`, which restarts it when it ends: first at once, then after pauses that double.
The supervisor stores nothing that the cluster needs, and if it is killed, its processes stop by
themselves.

It prints nothing. It reports progress by calling ``on_event`` with the classes of
`kactors.cluster.live.events`, which are unrelated to Kubernetes Events.
"""

import time  # noqa: TID251 - live-only module
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any, Final

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.cluster.live.access import check_health, connect_to_cluster
from kactors.cluster.live.child import Child
from kactors.cluster.live.control import HostControl
from kactors.cluster.live.data_directory import SUPERVISOR, DataDirectory
from kactors.cluster.live.desired_faults import DesiredFaults
from kactors.cluster.live.events import OnEvent, Reachable, Ready, Seen, Stopping
from kactors.cluster.live.joining import JOIN_PORT, JoinServer, join_token
from kactors.cluster.live.machines.machines import machines_for
from kactors.cluster.live.settings import LiveSettings
from kactors.console.safe_output import replace_file
from kactors.console.terminal_text import shell_command
from kactors.storage.live_disk import LiveDisk
from kactors.transport.endpoint import join_endpoint

#: The interval between health checks, before and after the cluster first becomes ready.
_CHECK_SECONDS_STARTING: Final = 0.5
_CHECK_SECONDS_READY: Final = 2.0
#: The time that a process gets to stop before it is killed. It must exceed the time limits with
#: which the process stops its actors; see `kactors.cluster.live.process.Hosts.stop`.
_STOP_SECONDS: Final = 30.0


@attrs.frozen(kw_only=True)
class Wanted:
    """The settings that the user has asked for, with the meanings that `LiveSettings` explains.

    A field that is None or empty takes its value from the existing cluster, or else the default.

    Attributes:
        masters, nodes: the numbers of hosts.
        knobs: settings of single components, by name.
        without: the components of the control plane that are not started.
        runtime: ``containerd`` for real containers.
        address: the address at which joining computers reach this one.
        kubernetes: the release of Kubernetes.
    """

    masters: int | None = None
    nodes: int | None = None
    knobs: Mapping[str, Any] = attrs.field(factory=dict)
    without: tuple[str, ...] = ()
    etcd_port: int | None = None
    images: str | None = None
    audit_policy_file: str | None = None
    audit_log_path: str | None = None
    ip_families: tuple[str, ...] = ()
    runtime: str | None = None
    cri_socket: str | None = None
    capacity: Mapping[str, str] = attrs.field(factory=dict)
    address: str | None = None
    kubernetes: str | None = None


@contextmanager
def supervisor(
    data: DataDirectory, wanted: Wanted, on_event: OnEvent, *, faults: bool = False
) -> Iterator["Supervisor"]:
    """Lock a cluster's data directory, create its missing files, and yield its supervisor.

    Args:
        on_event: called with each event while the cluster is running.
        faults: whether tests may inject faults inside the processes, which has a small cost.
            Killing and pausing a whole process is always possible.

    Raises:
        DiskInUseError: another supervisor uses the directory.
        ContradictingSettings, InvalidTopology: the cluster cannot have the requested settings.
        LiveClusterError, TlsError, OSError: files are missing from the directory, or invalid.
    """
    with LiveDisk(data.root):  # locks the directory
        settings = data.prepare(
            masters=wanted.masters,
            nodes=wanted.nodes,
            knobs=wanted.knobs,
            without=wanted.without,
            etcd_port=wanted.etcd_port,
            images=wanted.images,
            audit_policy_file=wanted.audit_policy_file,
            audit_log_path=wanted.audit_log_path,
            ip_families=wanted.ip_families,
            runtime=wanted.runtime,
            cri_socket=wanted.cri_socket,
            capacity=wanted.capacity,
            address=wanted.address,
            kubernetes=wanted.kubernetes,
            now=datetime.now(UTC),  # noqa: TID251 - live-only module
        )
        yield Supervisor(data, settings, on_event, DesiredFaults() if faults else None)


@attrs.define
class Supervisor:
    """Runs one cluster; use `supervisor` to create it.

    Attributes:
        hosts: lets the caller inject faults, such as killing or pausing a host, during `run`.
    """

    _data: DataDirectory
    _settings: LiveSettings
    _on_event: OnEvent
    #: The faults that should be active inside the processes; None if such faults are disabled.
    _desired_faults: DesiredFaults | None = None
    hosts: HostControl = attrs.field(factory=HostControl, init=False)

    async def run(self, until: Callable[[], Awaitable[str]]) -> None:
        """Run the cluster until requested to stop; kill all processes on cancellation.

        Args:
            until: waits for the request to stop; returns the reason.
        """
        if self._settings.has_masters:
            endpoint = self._settings.https[self._settings.topology.master_names[0]]
            self._on_event(Reachable(f"https://{endpoint}", str(self._data.kubeconfig)))
        context = machines_for(self._data, self._settings, self._on_event, self._desired_faults)
        async with context as (new_child, machines):  # `machines` is None without real containers
            self.hosts.machines = machines
            self.hosts.desired = self._desired_faults or DesiredFaults()
            self.hosts.children = {name: new_child(name) for name in self._settings.processes}
            await self._run([*self.hosts.children.values()], until)

    async def _run(self, children: list[Child], until: Callable[[], Awaitable[str]]) -> None:
        """Run the child processes until the cluster stops, then stop them."""
        async with trio.open_nursery() as nursery:
            for child in children:
                nursery.start_soon(child.run)
            async with trio.open_nursery() as monitors:
                if self._settings.has_masters:
                    monitors.start_soon(self._monitor_health)
                    monitors.start_soon(self._serve_joins)
                reason = await until()
                monitors.cancel_scope.cancel()
            self.hosts.heal()  # A process that a fault has paused could not stop gracefully.
            self._on_event(Stopping(reason))
            await self._stop(children)

    async def _serve_joins(self) -> None:
        """Let other computers join, if the cluster has an address and real containers.

        The command that they must run is written to the file ``join``. It contains a secret token,
        so only the owner may read it.
        """
        address, machines = self._settings.address, self.hosts.machines
        if address and machines is not None:
            token = join_token(self._data.pki)
            text = shell_command("kactors", "join", join_endpoint(address, JOIN_PORT), token) + "\n"
            replace_file(self._data.root / "join", text, mode=0o600)
            await JoinServer(self._data, address, machines.extend).run()

    async def _monitor_health(self) -> None:
        """Report the health of the cluster after each change."""
        began = trio.current_time()
        ready = False
        # The last reported health: etcd's leader, and the ready API servers and nodes.
        previous = Seen()
        # etcd still has the nodes' status from an earlier run, which must not count.
        since_ns = time.time_ns()
        async with connect_to_cluster(self._data, SUPERVISOR) as access:
            while True:
                seen = await check_health(access, self._settings.topology, since_ns=since_ns)
                if seen != previous:
                    self._on_event(seen)
                    previous = seen
                if not ready and self._is_cluster_complete(seen):
                    ready = True
                    self._on_event(Ready(round(trio.current_time() - began, 3)))
                await trio.sleep(_CHECK_SECONDS_READY if ready else _CHECK_SECONDS_STARTING)

    def _is_cluster_complete(self, seen: Seen) -> bool:
        """Return whether all API servers and all nodes are ready."""
        settings = self._settings
        return len(seen.apiservers) == settings.masters and len(seen.nodes) == settings.nodes

    async def _stop(self, children: list[Child]) -> None:
        """Stop the nodes first, because they need the masters, and then the masters together."""
        master_names = self._settings.topology.master_names
        masters = [child for child in children if child.name in master_names]
        nodes = [child for child in children if child.name not in master_names]
        for group in (nodes, masters):
            async with trio.open_nursery() as nursery:
                for child in group:
                    nursery.start_soon(child.stop, _STOP_SECONDS)
