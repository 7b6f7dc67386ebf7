"""The Linux namespaces in which the hosts of a live cluster with real containers run.

A live cluster runs on a real computer, under a supervisor process (``kactors up``). Each of its
*hosts* is a master (control plane) or a node. To give the hosts separate addresses and container
runtimes, each gets a *machine*: a set of namespaces that one shell process keeps alive. The host's
kactors process (`MachineChild`) gets the ID of that process, and enters its network.

* A master's machine is only a network namespace.
* A node's machine also has its own mounts, PIDs and host name, and runs a containerd.
* The *guest* is the single node of a cluster that uses an existing container runtime
  (``settings.cri_socket``). Its machine enters the namespaces of that runtime.
* The *switch* is a further network namespace with a bridge, to which all hosts are connected. VXLAN
  tunnels connect it to the switches of *peers*, the other computers of the same cluster.

The first process of a machine ends with the supervisor, even if that is killed, and the namespaces
end with it. Only cgroups can remain. Their name depends on the cluster's directory, so the next
start finds and removes them.

The shell scripts are in `kactors.cluster.live.machines.scripts`. The supervisor uses
`machines_for`.
"""

import subprocess
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final
from zlib import crc32

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.cluster.live.child import Child
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.desired_faults import DesiredFaults
from kactors.cluster.live.errors import LiveClusterError
from kactors.cluster.live.events import OnEvent
from kactors.cluster.live.machines.containerd import (
    GUEST,
    GuestGroups,
    prepare_directories,
    prepare_node,
    runtime_process,
)
from kactors.cluster.live.machines.namespaces import WayOut
from kactors.cluster.live.machines.plan import wiring_of
from kactors.cluster.live.machines.scripts import (
    DEVICE,
    extension_scripts,
    guest_script,
    master_script,
    node_script,
    switch_script,
    wire_scripts,
)
from kactors.cluster.live.settings import LiveSettings
from kactors.transport.ca import CA_CERTIFICATE

_SWITCH: Final = "switch"
#: The time limit for a machine's script to print ``ready``.
_READY_SECONDS: Final = 60.0
#: The time limits for the cleanup of the machines, and for that of the guest.
_END_SECONDS: Final = 20.0
_GUEST_SECONDS: Final = 2.0
_POLL_SECONDS: Final = 0.02
#: The commands that run a script in new namespaces.
_UNSHARE_NETWORK: Final = ("unshare", "--net")
_UNSHARE_NODE: Final = (
    "unshare",
    "--net",
    "--uts",
    "--mount",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
)
_CGROUP_ROOT: Final = Path("/sys/fs/cgroup")
#: A VXLAN identifier has 24 bits.
_VXLAN_ID_MASK: Final = 0xFFFFFF


@attrs.frozen
class Machine:
    """The processes that keep the namespaces of one host, or of the switch, alive.

    Attributes:
        process: the process that the supervisor has started. Killing it ends the machine.
        pid: the ID of the first process inside the namespaces, by which others enter them. It is
            ``process`` itself, except for a node with its own PIDs.
    """

    process: trio.Process
    pid: int


class Machines:
    """The machines of one cluster, which exist between calls of `begin` and `end`.

    Args:
        data: the cluster's directory; ``data.groups`` is the path of its cgroup.
        ended: called with the host's name when a machine has ended.
    """

    def __init__(
        self, data: DataDirectory, settings: LiveSettings, ended: Callable[[str], None]
    ) -> None:
        self._data = data
        self._settings = settings
        self._ended = ended
        self._machines: dict[str, Machine] = {}
        self._lock = trio.Lock()
        self._connected_peers: set[str] = set()

    @property
    def _guest_groups(self) -> GuestGroups:
        return GuestGroups(self._data.node(GUEST))

    async def begin(self, nursery: trio.Nursery) -> None:
        """Remove the remains of an earlier start, and create the network between the hosts.

        Raises:
            LiveClusterError: the network or the machine cannot be created.
        """
        self._nursery = nursery
        remove_groups(self._data.groups)
        self._machines[_SWITCH] = await self._start_machine_process(
            _SWITCH, _UNSHARE_NETWORK, switch_script()
        )
        # The network has no route to the outside, so nodes pull images through an HTTP proxy.
        await nursery.start(WayOut(self.switch).run)
        for peer in self._settings.peers:
            await self.extend(peer)

    async def extend(self, peer: str) -> None:
        """Connect the switch to that of another computer; repeated calls have no effect.

        Args:
            peer: the address of that computer.

        Raises:
            LiveClusterError: the tunnel cannot be created.
        """
        if peer in self._connected_peers:
            return
        outside, inside = extension_scripts(
            self.switch, self._settings.address, peer, self._tunnel_id(peer)
        )
        await _run(["sh", "-c", outside])
        await _run_in(self.switch, inside)
        self._connected_peers.add(peer)

    def _tunnel_id(self, peer: str) -> int:
        """Return the VXLAN identifier of the tunnel to a peer; both ends compute the same one.

        It is a hash of the cluster's CA certificate. The kernel refuses a second tunnel with the
        same identifier, so the address of the computer that has joined is hashed, too. The first
        such computer is an exception; kactors 0.4.0 at the other end has the same rule.
        """
        joined_address = ""
        if self._settings.has_masters:  # The peer has joined this computer.
            peers = self._data.settings().peers
            if peers and peer != peers[0]:
                joined_address = peer
        elif self._data.later_join.exists():  # This computer has joined, and was not the first.
            joined_address = self._settings.address
        certificate = (self._data.pki / CA_CERTIFICATE).read_bytes()
        return crc32(certificate + joined_address.encode()) & _VXLAN_ID_MASK

    async def end(self) -> None:
        """Stop all machines, and remove their networks and mounts."""
        self._nursery.cancel_scope.cancel()
        if self._settings.cri_socket and GUEST in self._machines:
            # The guest's network namespace outlives the cluster, so its link to the switch must be
            # deleted. That fails if the link is already gone.
            with trio.CancelScope(shield=True), suppress(LiveClusterError):
                await _run_in(self._machines[GUEST].pid, f"ip link del {DEVICE}")
        for machine in self._machines.values():
            machine.process.kill()
        with trio.move_on_after(_END_SECONDS, shield=True):  # also during a cancellation
            for machine in self._machines.values():
                await machine.process.wait()
                # The first process of a PID namespace ends only after all others in it.
                while Path(f"/proc/{machine.pid}").exists():
                    await trio.sleep(_POLL_SECONDS)
        # This step has its own time limit, so that it runs even if the previous one timed out.
        with trio.move_on_after(_END_SECONDS, shield=True):
            while not remove_groups(self._data.groups):
                await trio.sleep(_POLL_SECONDS)
        # Other users of the guest's runtime may keep its cgroups busy, so this limit is short.
        with trio.move_on_after(_GUEST_SECONDS, shield=True):
            while self._settings.cri_socket and not self._guest_groups.end():
                await trio.sleep(_POLL_SECONDS)

    async def ensure(self, host: str) -> int:
        """Start a host's machine if necessary; return the ID of its first process.

        Raises:
            LiveClusterError: the network or the machine cannot be created.
        """
        async with self._lock:
            machine = self._machines.get(host)
            if machine is None or machine.process.returncode is not None:
                machine = self._machines[host] = await self._create_machine(host)
            return machine.pid

    def kill(self, host: str) -> None:
        """Kill a host's machine immediately."""
        if (machine := self._machines.get(host)) is not None:
            machine.process.kill()

    def freeze(self, host: str, *, frozen: bool) -> bool:
        """Freeze or resume a host's containers.

        Returns:
            Whether this has included the host's kactors process, as it does with cgroups v1.
        """
        unified = Path(f"{_CGROUP_ROOT}{self._data.groups}/{host}/cgroup.freeze")
        if unified.exists():  # cgroups v2, where the node's group holds only its pods
            unified.write_text("1" if frozen else "0", "ascii")
        state = self._freezer_path(host) / "freezer.state"  # cgroups v1
        if not state.exists():
            return False
        state.write_text("FROZEN" if frozen else "THAWED", "ascii")
        return True

    def join(self, host: str, pid: int) -> None:
        """Add a process to a host's freezer cgroup, if there is one, so `freeze` affects it."""
        group = self._freezer_path(host)
        if group.parent.parent.exists():  # the freezer of cgroups v1
            group.mkdir(parents=True, exist_ok=True)
            (group / "cgroup.procs").write_text(str(pid), "ascii")

    def _freezer_path(self, host: str) -> Path:
        return Path(f"{_CGROUP_ROOT}/freezer{self._data.groups}/{host}")

    @property
    def switch(self) -> int:
        """The process whose network namespace contains the bridge between the hosts."""
        return self._machines[_SWITCH].pid

    def pid(self, host: str) -> int:
        """Return the ID of the first process in a host's latest machine; 0 if it has had none."""
        machine = self._machines.get(host)
        return 0 if machine is None else machine.pid

    async def _create_machine(self, host: str) -> Machine:
        """Start a host's machine, and connect it to the switch."""
        if self._settings.cri_socket and host == GUEST:
            runtime = runtime_process(self._settings.cri_socket)
            prepare_directories(self._data, host)
            self._guest_groups.begin()
            wrapper = ("nsenter", f"--target={runtime}", "--net", "--mount", "--")
            machine = await self._start_machine_process(host, wrapper, guest_script())
        elif host in self._settings.topology.node_names:
            directory = prepare_node(self._data, host)
            machine = await self._start_machine_process(
                host, _UNSHARE_NODE, node_script(str(directory))
            )
        else:
            machine = await self._start_machine_process(host, _UNSHARE_NETWORK, master_script())
        self.join(host, machine.pid)
        switch = self._machines[_SWITCH].pid
        # An earlier machine of this host may have left its port at the switch.
        await _run_in(switch, f"ip link del {host} 2>/dev/null || true")
        inside, outside = wire_scripts(host, switch, wiring_of(self._settings, host))
        await _run_in(machine.pid, inside)
        await _run_in(switch, outside)
        return machine

    async def _start_machine_process(
        self, host: str, wrapper: tuple[str, ...], script: str
    ) -> Machine:
        """Run a machine's script under ``wrapper``, and wait until it prints ``ready``."""
        log = self._data.log_of(f"{host}-machine")
        log.parent.mkdir(parents=True, exist_ok=True)
        with log.open("ab") as file:
            process = await trio.lowlevel.open_process(
                [*wrapper, "sh", "-c", script],
                # The script ends when this pipe closes, as it does when the supervisor dies.
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=file,
                start_new_session=True,
            )
        assert process.stdout is not None, "stdout is a pipe"
        reply = b""
        with trio.move_on_after(_READY_SECONDS):
            reply = bytes(await process.stdout.receive_some())
        if reply.strip() != b"ready":
            process.kill()
            lines = log.read_text(errors="replace").splitlines() or ["it printed nothing"]
            raise LiveClusterError(
                f"the machine of {host} cannot be created: {lines[-1]}; see {log}"
            )
        pid = process.pid
        if "--fork" in wrapper:  # `unshare` stays outside, and its child is in the namespaces.
            children = Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="ascii")
            pid = int(children.split()[0])
        self._nursery.start_soon(self._watch, host, process)
        return Machine(process, pid)

    async def _watch(self, host: str, process: trio.Process) -> None:
        """Wait until a machine's process ends, and report it."""
        await process.wait()
        self._ended(host)


async def _run_in(pid: int, script: str) -> None:
    """Run a script in the network namespace of a process. Raises: `LiveClusterError`."""
    await _run(["nsenter", f"--target={pid}", "--net", "--", "sh", "-c", script])


async def _run(command: list[str]) -> None:
    """Run a command. Raises: `LiveClusterError`."""
    done = await trio.run_process(
        command, capture_stderr=True, check=False, stdin=subprocess.DEVNULL
    )
    if done.returncode:
        raise LiveClusterError(f"the network cannot be created: {done.stderr.decode().strip()}")


def remove_groups(name: str) -> bool:
    """Remove a cgroup, given by its path, and its children; return whether none is left."""
    clean = True
    tops_v1 = _CGROUP_ROOT.glob(f"*{name}")  # one below each controller
    tops_v2 = _CGROUP_ROOT.glob(name.lstrip("/"))
    for top in (*tops_v1, *tops_v2):
        # A cgroup can be removed only after its children, so the deepest come first.
        for group in sorted((*top.rglob("*/"), top), key=lambda path: -len(path.parts)):
            with suppress(FileNotFoundError):
                try:
                    group.rmdir()
                except OSError:
                    if not group.is_file():  # A cgroup's files go with it.
                        clean = False
        if top.exists():
            clean = False
    return clean


class MachineChild(Child):
    """The kactors process of a host that has a machine; `Child` restarts it when it ends.

    If the machine ends, the process is killed, and its restart creates a new machine.
    """

    def __init__(
        self,
        data: DataDirectory,
        name: str,
        on_event: OnEvent,
        desired: DesiredFaults | None,
        machines: Machines,
    ) -> None:
        super().__init__(data, name, on_event, desired)
        self._machines = machines

    async def _command(self) -> list[str]:
        """Return the command line, with the process ID of the host's machine."""
        return [*await super()._command(), str(await self._machines.ensure(self.name))]

    def _started(self, pid: int) -> None:
        """Add the new process to its machine's control groups."""
        self._machines.join(self.name, pid)


@asynccontextmanager
async def machines_for(
    data: DataDirectory, settings: LiveSettings, on_event: OnEvent, desired: DesiredFaults | None
) -> AsyncIterator[tuple[Callable[[str], Child], Machines | None]]:
    """Run the machines of a cluster, if it has real containers.

    Args:
        on_event: called with each start and each end of a process.
        desired: the faults to inject inside the processes; None if such faults are disabled.

    Yields:
        A function that returns the `Child` for a process name, and the machines, or else None.

    Raises:
        LiveClusterError: the machines cannot be created.
    """
    if not settings.runtime:
        yield lambda name: Child(data, name, on_event, desired), None
        return
    children: dict[str, Child] = {}

    def kill_child(host: str) -> None:
        if host in children:
            children[host].kill()

    machines = Machines(data, settings, kill_child)

    def new_child(name: str) -> Child:
        children[name] = MachineChild(data, name, on_event, desired, machines)
        return children[name]

    async with trio.open_nursery() as nursery:
        await machines.begin(nursery)
        try:
            yield new_child, machines
        finally:
            children.clear()
            await machines.end()
