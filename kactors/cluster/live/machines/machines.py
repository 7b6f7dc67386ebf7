"""The machines of a cluster's hosts, which the supervisor creates.

Each host has a network namespace and an address in the cluster's own network. A node also has its
own mounts and PIDs, and a containerd. All of these belong to the first process of the machine,
which ends with its supervisor, even if that is killed. Only control groups can remain: their name
depends on the cluster's directory, and the next start removes them.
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
_READY_SECONDS: Final = 60.0
_END_SECONDS: Final = 20.0
_GUEST_SECONDS: Final = 2.0
_LOOK_SECONDS: Final = 0.02
_OF_MASTER: Final = ("unshare", "--net")
_OF_NODE: Final = (
    "unshare",
    "--net",
    "--uts",
    "--mount",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
)
_GROUPS: Final = Path("/sys/fs/cgroup")


@attrs.frozen
class Machine:
    """The network namespace of one host, with the process that keeps it alive.

    Attributes:
        process: the process that keeps the machine's namespaces.
        pid: the process ID of the first process in it.
    """

    process: trio.Process
    pid: int


class Machines:
    """The machines of one cluster; an async context manager that ends them.

    Args:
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
        self._extended: set[str] = set()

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
            _SWITCH, (*_OF_MASTER,), switch_script()
        )
        await nursery.start(WayOut(self.switch).run)
        for peer in self._settings.peers:
            await self.extend(peer)

    async def extend(self, peer: str) -> None:
        """Connect the network to that of another machine; repeated calls have no effect.

        Args:
            peer: the address of that machine.

        Raises:
            LiveClusterError: the machine cannot be connected.
        """
        if peer in self._extended:
            return
        # The kernel refuses a second tunnel with the same identifier. That of the first one has no
        # address in it, because its other end may run an older kactors.
        if self._settings.has_masters:
            first, *_ = (*self._data.settings().peers, peer)
            joined = "" if peer == first else peer
        else:
            joined = self._settings.address if self._data.later_join.exists() else ""
        number = crc32((self._data.pki / CA_CERTIFICATE).read_bytes() + joined.encode()) & 0xFFFFFF
        here, there = extension_scripts(self.switch, self._settings.address, peer, number)
        await _run(["sh", "-c", here])
        await _run_in(self.switch, there)
        self._extended.add(peer)

    async def end(self) -> None:
        """Stop all machines, and remove their networks and mounts."""
        self._nursery.cancel_scope.cancel()
        if self._settings.cri_socket and GUEST in self._machines:
            with trio.CancelScope(shield=True), suppress(LiveClusterError):  # it may be gone
                await _run_in(self._machines[GUEST].pid, f"ip link del {DEVICE}")
        for machine in self._machines.values():
            machine.process.kill()
        with trio.move_on_after(_END_SECONDS, shield=True):  # nothing survives that
            for machine in self._machines.values():
                await machine.process.wait()
                # The first process of a machine is the last to go: it waits for all others.
                while Path(f"/proc/{machine.pid}").exists():
                    await trio.sleep(_LOOK_SECONDS)
        with trio.move_on_after(_END_SECONDS, shield=True):  # also if a process was never reaped
            while not remove_groups(self._data.groups):
                await trio.sleep(_LOOK_SECONDS)
        with trio.move_on_after(_GUEST_SECONDS, shield=True):  # somebody else's pods may be there
            while self._settings.cri_socket and not self._guest_groups.end():
                await trio.sleep(_LOOK_SECONDS)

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
        """Freeze or resume a host's containers; return whether that includes its own process."""
        unified = Path(f"{_GROUPS}{self._data.groups}/{host}/cgroup.freeze")
        if unified.exists():  # in version 2 of cgroups, the node's group holds only its pods
            unified.write_text("1" if frozen else "0", "ascii")
        state = self._freezer_path(host) / "freezer.state"
        if not state.exists():
            return False
        state.write_text("FROZEN" if frozen else "THAWED", "ascii")
        return True

    def join(self, host: str, pid: int) -> None:
        """Add a process to a host's machine, to be frozen with it."""
        group = self._freezer_path(host)
        if group.parent.parent.exists():
            group.mkdir(parents=True, exist_ok=True)
            (group / "cgroup.procs").write_text(str(pid), "ascii")

    def _freezer_path(self, host: str) -> Path:
        return Path(f"{_GROUPS}/freezer{self._data.groups}/{host}")

    @property
    def switch(self) -> int:
        """The process whose network namespace contains the bridge between the hosts."""
        return self._machines[_SWITCH].pid

    def pid(self, host: str) -> int:
        """Return the ID of the first process in a host's machine; 0 if it is not running."""
        machine = self._machines.get(host)
        return 0 if machine is None else machine.pid

    async def _create_machine(self, host: str) -> Machine:
        if self._settings.cri_socket and host == GUEST:
            runtime = runtime_process(self._settings.cri_socket)
            prepare_directories(self._data, host)
            self._guest_groups.begin()
            around = ("nsenter", f"--target={runtime}", "--net", "--mount", "--")
            machine = await self._start_machine_process(host, around, guest_script())
        elif host in self._settings.topology.node_names:
            directory = prepare_node(self._data, host)
            machine = await self._start_machine_process(host, _OF_NODE, node_script(str(directory)))
        else:
            machine = await self._start_machine_process(host, _OF_MASTER, master_script())
        self.join(host, machine.pid)
        switch = self._machines[_SWITCH].pid
        await _run_in(switch, f"ip link del {host} 2>/dev/null || true")  # of an earlier machine
        inside, outside = wire_scripts(host, switch, wiring_of(self._settings, host))
        await _run_in(machine.pid, inside)
        await _run_in(switch, outside)
        return machine

    async def _start_machine_process(
        self, host: str, around: tuple[str, ...], script: str
    ) -> Machine:
        log = self._data.log_of(f"{host}-machine")
        log.parent.mkdir(parents=True, exist_ok=True)
        with log.open("ab") as file:
            process = await trio.lowlevel.open_process(
                [*around, "sh", "-c", script],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=file,
                start_new_session=True,
            )
        assert process.stdout is not None, "it was asked for"
        reply = b""
        with trio.move_on_after(_READY_SECONDS):
            reply = bytes(await process.stdout.receive_some())
        if reply.strip() != b"ready":
            process.kill()
            lines = log.read_text(errors="replace").splitlines() or ["it printed nothing"]
            raise LiveClusterError(f"the machine of {host} cannot be created: {lines[-1]}")
        pid = process.pid
        if "--fork" in around:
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
    """Remove the cgroups of a cluster; return whether none is left."""
    clean = True
    for top in (*_GROUPS.glob(f"*{name}"), *_GROUPS.glob(name.lstrip("/"))):  # versions 1 and 2
        for group in sorted((*top.rglob("*/"), top), key=lambda path: -len(path.parts)):
            with suppress(FileNotFoundError):
                try:
                    group.rmdir()
                except OSError:
                    clean = clean and group.is_file()
        clean = clean and not top.exists()
    return clean


class MachineChild(Child):
    """A process in the machine of its host; both are restarted together."""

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
    """Run the machines of a cluster, if it needs them; yield them with a process factory.

    Args:
        on_event: called with each start and each end of a process.
        desired: faults within the processes; ``None`` if there never are any.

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
