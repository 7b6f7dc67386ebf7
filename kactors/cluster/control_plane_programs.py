"""Programs that masters run in the place of the scheduler or of the controller manager.

A program reaches the apiserver of its master, as kubeadm sets it up, through an HTTP front of its
own. The front's name begins with that of the component, and it sends the program's requests: so
faults of messages strike a program as they strike the component that it replaces.

Source of the flags: kubernetes cmd/kubeadm/app/phases/controlplane/manifests.go.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import attrs
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from kactors.actors import Actor
from kactors.actors.world_host import PROGRAM_POLICY, WorldHost
from kactors.apiserver.authentication.user import (
    KUBE_CONTROLLER_MANAGER,
    KUBE_SCHEDULER,
    component_user,
    service_account_user,
)
from kactors.client.config import ClientConfig
from kactors.client.leader_election import LeaderElectionConfig
from kactors.cluster.addresses import CONTROLLER_MANAGER, SCHEDULER
from kactors.cluster.components import NodeLifecycleTimes
from kactors.cluster.errors import ClusterError
from kactors.cluster.http_front import http_front, kubeconfig
from kactors.cluster.plan import CONTROLLER_LIMIT, ActorPlan, Blueprint
from kactors.controllers.controller_manager import CONTROLLERS, ControllerManager, ManagerConfig
from kactors.programs.factory import make_program
from kactors.programs.processes.garbage import collect_now_and_then
from kactors.runtime import sleep

#: Below ``/var`` a program never sees the machine's own files.
_FOLDER: Final = "/var/run/kubernetes"
_USERS: Final = {CONTROLLER_MANAGER: KUBE_CONTROLLER_MANAGER, SCHEDULER: KUBE_SCHEDULER}
#: The loopback ports of the HTTP front ends.
_PORTS: Final = {CONTROLLER_MANAGER: 6444, SCHEDULER: 6445}
_RESTART_SECONDS: Final = 1.0
#: Exits, and virtual seconds, after which a program that has never led counts as the wrong one.
_ENDS_MAX: Final = 3
_LEADS_SECONDS: Final = 90.0
#: The controllers of simulated volumes, which stand in for a storage driver.
_VOLUME_CONTROLLERS: Final = "simulated-volume-controllers"


class ControlPlaneProgram(Actor):
    """Runs a program in place of a component, and restarts it whenever it ends.

    Args:
        line: the command line that was given.
        program: the result of `make_program`.
        holder: returns the holder of the component's Lease, or None without a Lease.
    """

    def __init__(self, line: str, program: Any, holder: Callable[[], str | None]) -> None:
        self._line = line
        self.program = program
        self._holder = holder
        self._former = ""

    async def on_start(self) -> None:
        """Start the program."""
        self.start_soon(collect_now_and_then, name="garbage")
        self.start_soon(self._run, name=f"program {self.name}")

    async def _run(self) -> None:
        """Run the program, and restart it whenever it ends."""
        while True:
            self._former = self._holder() or self._former
            await self.program.live()
            await sleep(_RESTART_SECONDS)

    @property
    def leading(self) -> bool:
        """True if the program holds the Lease, and has acquired it since its last start."""
        holder = self._holder() or ""
        held_by_this_host = holder.partition("_")[0] == self.host.name
        return held_by_this_host and holder != self._former and self.program.running

    def check(self, time: float) -> None:
        """Check that the program can replace its component.

        Args:
            time: the virtual time since the start of the cluster, in seconds.

        Raises:
            ClusterError: the program ends repeatedly, or has never acquired the Lease.
        """
        if self._holder() is not None:
            return
        exits = self.program.exits
        if len(exits) >= _ENDS_MAX:
            last = getattr(self.program, "output", "").strip().rpartition("\n")[2]
            last_words = f", and says {last!r}" if last else ""
            why = f"it ends with status {exits[-1].status}{last_words}"
        elif time >= _LEADS_SECONDS:
            why = f"in {time:.0f} s it has not taken the Lease kube-system/{self.name}"
        else:
            return
        raise ClusterError(f"{self._line!r} does not work as a {self.name}: {why}")


def control_plane_programs(
    blueprint: Blueprint,
    host: WorldHost,
    holder_of: Callable[[str], str | None],
    opened: ExitStack,
) -> Iterator[ActorPlan]:
    """Yield the plans of a master's HTTP front ends and of the topology's programs.

    Args:
        holder_of: returns the holder of a Lease of ``kube-system``, or None without a Lease.
        opened: closes the files of the programs at the end of the cluster.

    Raises:
        ProgramError: a command line names no program.
    """
    folder = Path(opened.enter_context(TemporaryDirectory(prefix="kactors-")))
    for name, line in blueprint.topology.replaced.items():
        endpoint = f"127.0.0.1:{_PORTS[name]}"
        token = blueprint.authority.for_user(component_user(_USERS[name]))
        front = http_front(blueprint, host.name, endpoint, None, tokens={host.name: token})
        yield attrs.evolve(front, name=f"{name}-http")
        files = {"kubeconfig": kubeconfig(token, f"http://{endpoint}")}
        flags = _flags_of_all(blueprint)
        if name == CONTROLLER_MANAGER:
            files |= _authority_files(blueprint)
            flags |= _manager_flags(blueprint)
        paths = {}
        for flag, text in files.items():
            file = folder / f"{name}.{flag}"
            file.write_text(text, encoding="utf-8")
            flags[flag] = f"{_FOLDER}/{file.name}"
            paths[flags[flag]] = str(file)
        words = shlex.split(line)
        words += [
            f"--{flag}={value}" for flag, value in flags.items() if not _has_flag(words, flag)
        ]
        program = make_program(
            host, shlex.join(words), name=name, environment={}, restart_after=None, files=paths
        )
        factory = partial(ControlPlaneProgram, line, program, partial(holder_of, name))
        yield ActorPlan(name, factory, PROGRAM_POLICY)
    if CONTROLLER_MANAGER in blueprint.topology.replaced:
        yield _volume_controllers(blueprint)


def _has_flag(words: list[str], flag: str) -> bool:
    return any(word.partition("=")[0] in {f"--{flag}", f"-{flag}"} for word in words)


def _flags_of_all(blueprint: Blueprint) -> dict[str, str]:
    """Return the flags common to all components; their HTTPS servers are not used."""
    times = blueprint.configured("election", LeaderElectionConfig, name="")
    return {
        "leader-elect": "true",
        "leader-elect-lease-duration": f"{times.lease_duration}s",
        "leader-elect-renew-deadline": f"{times.renew_deadline}s",
        "leader-elect-retry-period": f"{times.retry_period}s",
        "secure-port": "0",
    }


def _manager_flags(blueprint: Blueprint) -> dict[str, str]:
    """Return further flags of the controller manager; knobs have the names of their fields."""
    times = blueprint.configured("node-lifecycle", NodeLifecycleTimes)
    return {
        "controllers": "*,bootstrap-signer-controller,token-cleaner-controller",
        "use-service-account-credentials": "true",
        "node-monitor-period": f"{times.monitor_period}s",
        "node-monitor-grace-period": f"{times.grace.monitor}s",
        "node-startup-grace-period": f"{times.grace.startup}s",
        "node-eviction-rate": str(times.rates.normal),
        "secondary-node-eviction-rate": str(times.rates.secondary),
        "large-cluster-size-threshold": str(times.rates.large_zone),
        "unhealthy-zone-threshold": str(times.rates.unhealthy_share),
    }


def _authority_files(blueprint: Blueprint) -> dict[str, str]:
    """Return the files of the cluster's authority, by the flags that take them."""
    signing = blueprint.signing
    if signing is None:
        return {}
    key = signing.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    return {
        "root-ca-file": signing.pem,
        "cluster-signing-cert-file": signing.pem,
        "cluster-signing-key-file": key,
    }


def _volume_controllers(blueprint: Blueprint) -> ActorPlan:
    """Return the controllers of simulated volumes, which stand in for a storage driver."""

    def as_account(name: str) -> ClientConfig:
        return blueprint.client_of(service_account_user("kube-system", name), CONTROLLER_LIMIT)

    config = ManagerConfig(
        controllers={
            name: kind for name, kind in CONTROLLERS.items() if name.startswith("simulated-")
        },
        client=blueprint.client_of(component_user(KUBE_CONTROLLER_MANAGER), CONTROLLER_LIMIT),
        as_account=as_account,
        election=blueprint.election(_VOLUME_CONTROLLERS),
    )
    return ActorPlan(_VOLUME_CONTROLLERS, partial(ControllerManager, config))
