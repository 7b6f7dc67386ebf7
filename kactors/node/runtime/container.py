"""One simulated container, whose state at any time follows from its behaviour."""

from collections.abc import Mapping
from math import inf

import attrs

from kactors.api.objects import Object
from kactors.api.pods import all_containers
from kactors.interpreter import classes
from kactors.node.runtime.addresses import declares, describe_failure, port_of_probe, probed_port
from kactors.node.runtime.behaviour import Fate
from kactors.node.runtime.cri import (
    ContainerState,
    ContainerStatus,
    ProbeKind,
    Stoppable,
    VolumeDir,
)
from kactors.runtime import Clock, Random, sleep
from kactors.runtime.clock import NANOSECONDS


@classes.define
class SimulatedContainer:
    """A container without processes; times are nanoseconds of the host's monotonic clock.

    Attributes:
        first: its status at the start.
        fate: its behaviour.
        ports: the ports that it declares or probes.
        mounts: the mounted directories by mount path.
        environment: the environment variables.
        random: the random stream of its probes; ``None`` if none can fail by chance.
        started: when it was started.
        jumped_before_ns: how far the wall clock had jumped by that time.
        ends: when it ends; infinity if it runs on.
        exit_code, reason: how it ends.
        timer: the scheduled notification about its end.
        unreachable: whether a fault of the pod's network made its latest probe time out.
        jumped_ns: how far the wall clock has jumped between its start and its end.
        is_init: whether it is an init container, and not a sidecar.
        foreign_ports: the ports that only other containers of its pod declare.
    """

    first: ContainerStatus
    fate: Fate
    ports: tuple[Object, ...]
    mounts: Mapping[str, VolumeDir]
    environment: Mapping[str, str]
    random: Random | None
    started: int
    jumped_before_ns: int
    ends: float
    exit_code: int
    reason: str
    timer: Stoppable | None = None
    unreachable: bool = False
    jumped_ns: int = 0
    is_init: bool = False
    foreign_ports: tuple[tuple[int, str], ...] = ()

    def status(self, now: int) -> ContainerStatus:
        """Return the container's status at a time."""
        if now < self.ends:
            return self.first
        return attrs.evolve(
            self.first,
            state=ContainerState.EXITED,
            finished_ns=self.first.started_ns + int(self.ends) - self.started + self.jumped_ns,
            exit_code=self.exit_code,
            reason=self.reason,
        )

    def answers(self, now: int) -> bool:
        """Return whether the container accepts connections and commands."""
        hangs = time_after(self.started, self.fate.hangs)
        return time_after(self.started, self.fate.up) <= now < min(hangs, self.ends)

    def hangs(self, now: int) -> bool:
        """Return whether the container is running but unresponsive."""
        return time_after(self.started, self.fate.hangs) <= now < self.ends

    def cpu_nanos(self, now: int) -> int:
        """Return the CPU time that the container has used, in nanoseconds."""
        return (int(min(now, self.ends)) - self.started) * self.fate.cpu_milli // 1000

    def disarm(self) -> None:
        """Cancel the notification about the container's end."""
        if self.timer is not None:
            self.timer.cancel()
            self.timer = None

    async def probe(self, kind: ProbeKind, probe: Object, now: int) -> bool:
        """Execute a probe, with its timeout; return whether it succeeds.

        Raises:
            ProbeErrored: see `probed_port`.
        """
        wanted = probed_port(probe, self.ports)
        if now < time_after(self.started, self.fate.up) or now >= self.ends:
            return False
        # The kernel completes a handshake for a process that hangs, so a TCP probe succeeds.
        if self.hangs(now) and not ("tcpSocket" in probe and self.fate.up <= self.fate.hangs):
            await sleep(float(probe.get("timeoutSeconds") or 1))
            return False
        if wanted is not None and not declares(self.ports, wanted, "TCP"):
            return False
        failure = self.fate.liveness_failure
        if kind is ProbeKind.READINESS:
            if now < time_after(self.started, self.fate.ready):
                return False
            failure = self.fate.readiness_failure
        return not (failure > 0 and self.random and self.random.chance(failure))

    def why_unhealthy(self, probe: Object, ip: str, now: int) -> str:
        """Return the error of a failed probe of the container at an address."""
        port = port_of_probe(probe, self.ports)
        listens = self.answers(now) and declares(self.ports, port or 0, "TCP")
        hangs = self.unreachable or self.hangs(now)
        return describe_failure(probe, ip, port, hangs=hangs, listens=listens)


class Lifetimes:
    """When the containers of a host began and ended, by its wall clock as that is set now.

    The jumps of the clock are kept here, because a container's log outlives the container.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._jumped_before_boot_ns = clock.jumped_ns
        self._jumps: dict[tuple[str, str], tuple[int, int]] = {}

    def note_jumps(self, container: SimulatedContainer) -> None:
        """Record the jumps of the clock at a container's start or end."""
        container.jumped_ns = self._clock.jumped_ns - container.jumped_before_ns
        key = container.first.pod_uid, container.first.id
        if key in self._jumps or self._clock.jumped_ns != self._jumped_before_boot_ns:
            self._jumps[key] = container.jumped_before_ns, container.jumped_ns

    def of(self, status: ContainerStatus) -> tuple[int, float]:
        """Return the start and the end of a container."""
        key = status.pod_uid, status.id
        before_ns, during_ns = self._jumps.get(key, (self._jumped_before_boot_ns, 0))
        moved_ns = self._clock.jumped_ns - before_ns
        end_ns = max(status.started_ns, (status.finished_ns or inf) - during_ns)
        return status.started_ns + moved_ns, end_ns + moved_ns


def foreign_ports(pod: Object, container: Object) -> tuple[tuple[int, str], ...]:
    """Return the numbers and protocols of the ports that only a pod's other containers declare."""
    own = _declared(container)
    return tuple(p for other in all_containers(pod) for p in _declared(other) if p not in own)


def _declared(container: Object) -> list[tuple[int, str]]:
    ports = container.get("ports") or ()
    return [(port["containerPort"], port.get("protocol") or "TCP") for port in ports]


def time_after(began: int, seconds: float) -> float:
    """Return the time ``seconds`` after ``began``, in whole nanoseconds, or infinity."""
    return inf if seconds == inf else began + round(seconds * NANOSECONDS)
