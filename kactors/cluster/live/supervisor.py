"""The supervisor: runs the processes of a cluster, and monitors its health.

It corresponds to systemd and the kubelet on a master that kubeadm has created: it restarts
processes that end, first at once, then after pauses that double. It stores nothing that the cluster
needs: if it is killed, its processes stop by themselves.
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
from kactors.console.safe_output import replace_file, shell_command
from kactors.storage.live_disk import LiveDisk
from kactors.transport.endpoint import join_endpoint

#: Between two looks, before and after everything was there for the first time.
_LOOK_SECONDS: Final = 0.5
_LOOK_SECONDS_READY: Final = 2.0
#: A graceful stop takes two times five seconds, plus overhead; see `process.Hosts.stop`.
_STOP_SECONDS: Final = 30.0


@attrs.frozen(kw_only=True)
class Wanted:
    """The requested settings; ``None`` or empty accepts the existing ones, or the defaults."""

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
    """Lock a cluster's data directory, and create missing files in it.

    Args:
        on_event: called with each event while the cluster is running.
        faults: whether faults within the processes are possible, at a small cost.

    Raises:
        DiskInUseError: another supervisor uses the directory.
        ContradictingSettings, InvalidTopology: the cluster cannot have the requested settings.
        LiveClusterError, TlsError, OSError: files are missing from the directory, or invalid.
    """
    with LiveDisk(data.root):  # no other process has it meanwhile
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
    """Runs one cluster; made by `supervisor`.

    Attributes:
        hosts: control over them, while the cluster runs.
    """

    _data: DataDirectory
    _settings: LiveSettings
    _on_event: OnEvent
    _desired: DesiredFaults | None = None
    hosts: HostControl = attrs.field(factory=HostControl, init=False)

    async def run(self, until: Callable[[], Awaitable[str]]) -> None:
        """Run the cluster until requested to stop; kill all processes on cancellation.

        Args:
            until: waits for the request to stop; returns the reason.
        """
        if self._settings.has_masters:
            first = self._settings.https[self._settings.topology.master_names[0]]
            self._on_event(Reachable(f"https://{first}", str(self._data.kubeconfig)))
        around = machines_for(self._data, self._settings, self._on_event, self._desired)
        async with around as (child, machines):
            self.hosts.machines = machines
            self.hosts.desired = self._desired or DesiredFaults()
            self.hosts.children = {name: child(name) for name in self._settings.processes}
            await self._run([*self.hosts.children.values()], until)

    async def _run(self, children: list[Child], until: Callable[[], Awaitable[str]]) -> None:
        """Run the child processes until the cluster stops, then stop them."""
        async with trio.open_nursery() as nursery:
            for child in children:
                nursery.start_soon(child.run)
            async with trio.open_nursery() as looking:
                if self._settings.has_masters:
                    looking.start_soon(self._look_on)
                    looking.start_soon(self._let_join)
                why = await until()
                looking.cancel_scope.cancel()
            self.hosts.heal()
            self._on_event(Stopping(why))
            await self._stop(children)

    async def _let_join(self) -> None:
        """Accept joining machines, if the address of this one is known."""
        address, machines = self._settings.address, self.hosts.machines
        if address and machines is not None:
            token = join_token(self._data.pki)
            text = shell_command("kactors", "join", join_endpoint(address, JOIN_PORT), token) + "\n"
            replace_file(self._data.root / "join", text, mode=0o600)
            await JoinServer(self._data, address, machines.extend).run()

    async def _look_on(self) -> None:
        """Report the health of the cluster after each change."""
        began, ready, before = trio.current_time(), False, Seen()
        since_ns = time.time_ns()
        async with connect_to_cluster(self._data, SUPERVISOR) as access:
            while True:
                seen = await check_health(access, self._settings.topology, since_ns=since_ns)
                if seen != before:
                    self._on_event(seen)
                    before = seen
                if not ready and self._is_cluster_complete(seen):
                    ready = True
                    self._on_event(Ready(round(trio.current_time() - began, 3)))
                await trio.sleep(_LOOK_SECONDS_READY if ready else _LOOK_SECONDS)

    def _is_cluster_complete(self, seen: Seen) -> bool:
        everybody = len(seen.apiservers), len(seen.nodes)
        return everybody == (self._settings.masters, self._settings.nodes)

    async def _stop(self, children: list[Child]) -> None:
        """Stop the nodes first, because they need the masters, and then the masters together."""
        masters = self._settings.topology.master_names
        for nodes_first in (True, False):
            async with trio.open_nursery() as nursery:
                for child in children:
                    if (child.name not in masters) is nodes_first:
                        nursery.start_soon(child.stop, _STOP_SECONDS)
