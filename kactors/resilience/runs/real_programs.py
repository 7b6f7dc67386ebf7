"""Real programs: the ports at which they listen once installed, and the probes that kill them.

A simulated container listens where its manifest says so, and starts in time. A real one may not.
"""

from collections.abc import Iterator
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of, uid_of
from kactors.api.objects import Object
from kactors.console.plain_text import listed
from kactors.controllers.pods import node_of
from kactors.node.runtime.addresses import port_of_probe
from kactors.resilience.inputs.release import Release, ServicePort, Workload
from kactors.resilience.patches import patch_of
from kactors.resilience.terms import Cause, Diagnosis, Fix, Severity
from kactors.scenario.runner.run_environment import RunEnvironment

PROBES: Final = ("startupProbe", "readinessProbe", "livenessProbe")
_PATIENT: Final = {"periodSeconds": 5, "failureThreshold": 60}


@attrs.frozen
class Program:
    """The real containers of one pod.

    Attributes:
        ports: the TCP ports at which they accept connections from outside.
        is_killed: whether a failed probe has ended one of them.
    """

    ports: tuple[int, ...]
    is_killed: bool

    @classmethod
    def of(cls, environment: RunEnvironment, pod: Object) -> "Program":
        """Return the present state of a pod's programs."""
        life = dict(environment.cluster.observer.lives()).get(node_of(pod))
        events = environment.records.events("Pod", namespace_of(pod), name_of(pod))
        return cls(
            life.runtime.networks.program_ports(uid_of(pod)) if life else (),
            any(event.reason == "Killing" and " probe" in event.message for event in events),
        )

    def missed_port(self, release: Release, workload: Workload) -> ServicePort | None:
        """Return a port of a Service, if the programs listen at none of them, but at others."""
        ports = [port for port in release.ports_of(workload) if port.protocol == "TCP"]
        is_served = any(port.served_by(workload)[1] in self.ports for port in ports)
        return ports[0] if ports and self.ports and not is_served else None


def diagnose_program(release: Release, workload: Workload, program: Program) -> Iterator[Diagnosis]:
    """Yield the reason for which the real containers of a workload have not come up."""
    label, manifest = workload.label, workload.manifest
    listens = f"but its program listens at {listed(map(str, program.ports))}"
    for container in workload.spec["containers"]:
        ports = tuple(container.get("ports") or ())
        for kind in PROBES:
            number = port_of_probe(container.get(kind, {}), ports) or 0
            if program.ports and number > 0 and number not in program.ports:
                title = f"the {kind} of {label} calls the port {number}, {listens}"
                yield Diagnosis(Severity.BROKEN, Cause.PROBE_PORT, title, manifest, workload=label)
                return
    if port := program.missed_port(release, workload):
        number = port.served_by(workload)[1]
        title = f"Service {name_of(port.service)} calls the port {number} of {label}, {listens}"
        yield Diagnosis(
            Severity.OUTAGE,
            Cause.TARGET_PORT,
            title,
            port.service,
            workload=label,
            detail=str(port.port["port"]),
        )
    elif program.is_killed and not program.ports:
        containers = [
            {"name": container["name"], "startupProbe": probe | _PATIENT | {"successThreshold": 1}}
            for container in workload.spec["containers"]
            if (probe := container.get("startupProbe") or container.get("livenessProbe"))
        ]
        change = patch_of(manifest, workload.nested({"containers": containers}))
        # It may also be waiting for something that only the user's cluster has.
        yield Diagnosis(
            Severity.ADVICE,
            Cause.KILLED_AT_START,
            f"the probes of {label} kill its program before it listens",
            manifest,
            workload=label,
            fix=Fix("give it a startup probe that waits for 300 s", (change,)),
        )
