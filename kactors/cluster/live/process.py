"""One process of a live cluster, with its hosts and their actors.

Live only. Each master has a process, which ends with the host, and which its supervisor restarts.
All nodes share one process, which restarts a node whose host ends, like a machine that reboots.
"""

from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from traceback import format_tb
from typing import Any, Final

import attrs

from kactors.actors.live_world import LiveWorld
from kactors.actors.world_host import WorldHost
from kactors.api.service_addresses import IPV6
from kactors.apiserver.audit.auditor import AuditConfig
from kactors.apiserver.audit.outputs import AuditLogFile
from kactors.apiserver.audit.policy import load_policy
from kactors.cluster.addresses import apiservers, dns_ip
from kactors.cluster.components import masters, nodes
from kactors.cluster.dns import dns_service
from kactors.cluster.http_front import http_front
from kactors.cluster.live import identities
from kactors.cluster.live.containers.runtime import processes, with_services
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.desired_faults import FaultApplier
from kactors.cluster.live.errors import NoCluster
from kactors.cluster.live.identities import https_context
from kactors.cluster.live.joining import IssuedTokens
from kactors.cluster.live.machines.namespaces import MachineNetwork
from kactors.cluster.live.machines.setup import containers, front_for_pods, with_network
from kactors.cluster.live.network.kubelet_server import kubelet_server
from kactors.cluster.live.settings import NODES_PROCESS, LiveSettings
from kactors.cluster.live.transports import presence, transport_of
from kactors.cluster.plan import Blueprint, HostPlan
from kactors.faults.worlds import LiveTarget
from kactors.interpreter.garbage import collect_rarely
from kactors.runtime import (
    ReceiveChannel,
    SendChannel,
    move_on_after,
    open_channel,
    open_nursery,
    sleep,
    sleep_forever,
)
from kactors.runtime.disk import Disk
from kactors.runtime.random import stream
from kactors.storage.live_disk import LiveDisk
from kactors.storage.unreliable_disk import UnreliableDisk
from kactors.transport.envelope import Address, Transport

Log = Callable[[str], None]
Apply = Callable[[bytes], bytes]
"""Applies a line of desired faults; returns the line of their status. See `desired_faults`."""

_REBOOT_SECONDS: Final = 1.0
_STOP_SECONDS: Final = 5.0
_LOOK_SECONDS: Final = 0.02


def _traceback_lines(error: BaseException | None) -> str:
    """Return the source lines of an exception's traceback."""
    if error is None or error.__traceback__ is None:
        return ""
    return "\n" + "".join(format_tb(error.__traceback__)).rstrip()


def plans_of(settings: LiveSettings, blueprint: Blueprint, process: str) -> tuple[HostPlan, ...]:
    """Return the plans of the hosts in a process.

    Raises:
        NoCluster: the cluster has no such process.
    """
    if process not in settings.processes:
        raise NoCluster(
            f"there is no process {process!r}: choose one of {', '.join(settings.processes)}"
        )
    if process == NODES_PROCESS:
        plans = [_with_presence(settings, plan) for plan in nodes(blueprint)]
        if settings.images:
            plans[0] = with_services(plans[0])
        return tuple(plans)
    if process in settings.topology.node_names:
        plan = next(plan for plan in nodes(blueprint) if plan.name == process)
        plan = _with_presence(settings, plan)
        return (with_network(blueprint, plan, guest=bool(settings.cri_socket)),)
    return tuple(plan for plan in masters(blueprint) if plan.name == process)


def _with_presence(settings: LiveSettings, plan: HostPlan) -> HostPlan:
    """Return the plan of a node that stays connected to each master, if there are several."""
    if settings.masters == 1:
        return plan
    return attrs.evolve(plan, actors=(*plan.actors, presence(apiservers(settings.topology))))


async def run_process(
    data: DataDirectory,
    process: str,
    *,
    log: Log,
    until: Callable[[], Awaitable[str]],
    machine: int = 0,
    take_applier: Callable[[Apply], None] | None = None,
) -> str | None:
    """Run one process of a cluster; return the reason for an unexpected end, else ``None``.

    Args:
        process: the name of a master, or `NODES_PROCESS`.
        log: called with each event.
        until: waits for the request to stop; returns the reason.
        machine: the first process of the host's machine, whose network is used; 0 for none.
        take_applier: called before ``until`` with the object that applies faults; ``None`` if
            faults are disabled.

    Raises:
        LiveClusterError, TlsError: files are missing from the directory, or invalid.
        DiskInUseError: another process plays one of the hosts.
        EndpointError: a listening address is in use, or not permitted.
    """
    collect_rarely()
    settings = data.settings()
    is_master = process in settings.topology.master_names
    joined = not settings.has_masters
    authority: Any = (IssuedTokens if joined else identities.token_authority)(data.pki)
    blueprint = Blueprint(
        settings.topology,
        authority,
        audit=audit_log_of(settings),
        service_hosts=False,
        api_services=True,
        fault_log=log,
        signing=identities.signing_authority(data.pki) if is_master else None,
        proxy_certificate=identities.certificate_files(data.pki) if is_master else None,
        addons=(
            *((dns_service(dns_ip(settings.topology)),) if settings.runtime else ()),
            *((identities.authentication_config(data.pki),) if is_master else ()),
        ),
    )
    if machine and not is_master:
        blueprint = attrs.evolve(blueprint, runtime_of=containers(data, machine))
    if settings.images and process == NODES_PROCESS:
        blueprint = attrs.evolve(blueprint, runtime_of=processes(data, Path(settings.images)))
    with ExitStack() as disks:
        # `Hosts` decides what follows when a host has given up, and stops the actors itself.
        async with LiveWorld(
            faults=take_applier is not None,
            shutdown_seconds=0,
            on_give_up=lambda *_: sleep_forever(),
        ) as world:
            reboot = _REBOOT_SECONDS if process == NODES_PROCESS else None
            hosts = Hosts(world, log, reboot)
            for plan in plans_of(settings, blueprint, process):
                disk: Disk = disks.enter_context(LiveDisk(data.disk_of(plan.name)))
                if take_applier is not None:
                    chance = stream(world.live.seed, "disk", plan.name)
                    disk = UnreliableDisk(disk, partial(_size_of, data.disk_of(plan.name)), chance)
                if endpoint := settings.https.get(plan.name):
                    tls = https_context(data.pki)
                    second = "::1" if IPV6 in settings.ip_families else ""
                    fronts = [http_front(blueprint, plan.name, endpoint, tls, log, second)]
                    if machine:
                        fronts.append(front_for_pods(blueprint, plan.name, tls, log))
                    plan = attrs.evolve(plan, actors=(*plan.actors, *fronts))
                if machine and plan.machine is not None:
                    served = kubelet_server(blueprint, plan, https_context(data.pki, plan.name))
                    plan = attrs.evolve(plan, actors=(*plan.actors, served))
                transport = transport_of(data, settings, plan.name, inside=bool(machine))
                hosts.add(plan, transport, disk, own_network=bool(machine))
            if take_applier is not None:
                take_applier(
                    FaultApplier(LiveTarget(world), hosts.keep_down, hosts.start_again).apply
                )
            why = await hosts.run(until)
            if why is None:
                await hosts.stop()
    return why


def _size_of(directory: Path) -> int:
    """Return the size of all files in a directory."""
    size = 0
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):  # it has gone meanwhile
            size += path.stat().st_size if path.is_file() else 0
    return size


def audit_log_of(settings: LiveSettings) -> AuditConfig | None:
    """Return the configuration of the audit log; None if it is disabled.

    Raises:
        BadAuditPolicy: the policy cannot be used.
    """
    if not settings.audit_policy_file:
        return None
    policy = load_policy(Path(settings.audit_policy_file))
    return AuditConfig(policy, AuditLogFile(Path(settings.audit_log_path)).write)


@attrs.define
class Hosts:
    """The hosts of this process.

    Args:
        log: called with each event.
        reboot_seconds: the delay before a failed host is restarted here; ``None`` for never.
    """

    _world: LiveWorld
    _log: Log
    _reboot_seconds: float | None
    _plans: dict[str, HostPlan] = attrs.field(factory=dict)
    _ended: tuple[SendChannel[str], ReceiveChannel[str]] = attrs.field(
        factory=lambda: open_channel(1000)
    )
    _kept_down: set[str] = attrs.field(factory=set)

    def __attrs_post_init__(self) -> None:
        self._world.lives.on_died.append(self._on_actor_died)

    def add(
        self,
        plan: HostPlan,
        make_transport: Callable[[int], Transport],
        disk: Disk,
        *,
        own_network: bool = False,
    ) -> None:
        """Add a host, and start its actors."""
        host = self._world.add_host(plan.name, make_transport, zone=plan.zone, disk=disk)
        if own_network:
            machine: Any = host.machine
            machine.network = MachineNetwork(machine)
        self._plans[plan.name] = plan
        for actor in plan.actors:
            host.deploy_process(actor.factory, actor.name, policy=actor.policy)
        host.machine.on_crash.append(partial(self._on_crash, plan.name))

    def _on_crash(self, name: str) -> None:
        if name not in self._kept_down:  # decided now, because the fault may end before `run` looks
            self._ended[0].send_nowait(name)

    def _on_actor_died(self, address: Address) -> None:
        cell = self._world.hosts[address.host].system.cells.get(address.name)
        if cell is not None and cell.last_failure:
            self._log(f"{address} failed: {cell.last_failure}{_traceback_lines(cell.error)}")

    async def run(self, until: Callable[[], Awaitable[str]]) -> str | None:
        """Run until requested to stop, or until a host ends that is not restarted here."""
        why: str | None = None

        async def await_order() -> None:
            self._log(f"{await until()}: stopping")
            nursery.cancel_scope.cancel()

        async with open_nursery() as nursery:
            nursery.start_soon(await_order)
            async for name in self._ended[1]:
                reason = dict(self._world.given_up)[name]
                if self._reboot_seconds is None:
                    why = reason
                    nursery.cancel_scope.cancel()
                    break
                self._log(f"{name}: {reason}; starting it again")
                host = self._world.hosts[name]
                nursery.start_soon(self._start_again, host, self._reboot_seconds)
        return why

    def keep_down(self, name: str) -> None:
        """Stop a host, and do not restart it until requested."""
        self._kept_down.add(name)
        self._world.hosts[name].machine.crash()

    def start_again(self, name: str) -> None:
        """Restart a stopped host."""
        self._kept_down.discard(name)
        self._world.hosts[name].machine.restart()

    async def _start_again(self, host: WorldHost, pause: float) -> None:
        """Restart a host after a pause, unless a fault has stopped or restarted it meanwhile."""
        await sleep(pause)
        if host.name not in self._kept_down and not host.machine.up:
            host.machine.restart()

    async def stop(self) -> None:
        """Stop all actors, on each host in reverse order of their start."""
        async with open_nursery() as nursery:
            for name in self._plans:
                nursery.start_soon(self._stop_host, name)

    async def _stop_host(self, name: str) -> None:
        system = self._world.hosts[name].system
        for actor in reversed(self._plans[name].actors):
            with move_on_after(_STOP_SECONDS):
                system.stop(actor.name, seconds=_STOP_SECONDS / 2)
                while actor.name in system.cells:
                    await sleep(_LOOK_SECONDS)
