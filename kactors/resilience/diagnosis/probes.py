"""Finds the probes and the ports of a pod that contradict the rest of its manifest.

Only a port name that does not exist, and a probe of the node, are certain to fail. The others
depend on the program.
"""

import re
from collections import Counter
from collections.abc import Iterator
from typing import Final

import attrs

from kactors.api.objects import Object, field
from kactors.node.runtime.addresses import port_of_probe
from kactors.resilience.inputs.program_settings import is_auxiliary, settings_in
from kactors.resilience.inputs.release import Release, Workload
from kactors.resilience.patches import patch_of
from kactors.resilience.runs.assumptions import allowed_start_s
from kactors.resilience.runs.real_programs import PROBES
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause, Diagnosis, Fix, Severity, as_field

_LOOPBACK: Final = r"(?:127\.0\.0\.1|localhost)"
_PORT_SETTING: Final = re.compile(
    r"(?im)^(-*(?:(?:http|server|web|app)[-_.])?(?:port|listen(?:[-_.]?(?:port|addr|address))?))"
    r"[=\s](?:[\d.]*:)?(\d{2,5})$"
)
#: A setting that gives a certificate or switches TLS on, and signs that it is for a client.
_SERVES_TLS: Final = re.compile(
    r"(?im)^([\w.-]*(?:tls|ssl|https)[\w.-]*?(?:cert|crt|enabled?)[\w.-]*)(?:=(?!false|0$|no$|$)|$)"
)
_OF_CLIENTS: Final = re.compile(
    r"(?i)client|[_.-]ca|db|database|sql|postgres|redis|mongo|kafka|ldap|smtp|mail|s3|^ssl_cert_"
)


@attrs.frozen(eq=False)
class _Probe:
    """A probe that connects to a port.

    Attributes:
        number: the number of the port; -1 if the container has none of that name.
    """

    workload: Workload
    container: Object
    kind: str
    action: str
    number: int

    @property
    def spec(self) -> Object:
        return dict(self.container[self.kind][self.action])

    @property
    def name(self) -> str:
        return f"the {self.kind} of {self.workload.label}"


def wrong_probes(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    """Yield the diagnoses of a workload's probes and ports."""
    release = trial.installation.release
    for container in workload.containers:
        ports = tuple(container.get("ports") or ())
        probes = [
            _Probe(workload, container, kind, action, port_of_probe(container[kind], ports) or 0)
            for kind in PROBES
            for action in ("httpGet", "tcpSocket", "grpc")
            if action in container.get(kind, ())
        ]
        command = " ".join(field(container, "readinessProbe", "exec", "command", default=()))
        for number in re.findall(rf"{_LOOPBACK}:(\d+)", command)[:1]:
            probe = _Probe(workload, container, "readinessProbe", "exec", int(number))
            yield from _unknown_ports(trial, [probe] if _is_unknown(release, probe) else [])
        yield from _unknown_ports(trial, [p for p in probes if _is_unknown(release, p)])
        # Of a real program, the run has shown whether it answers.
        if workload.label in trial.down or not trial.installation.is_real(container["image"]):
            yield from _wrong_schemes([p for p in probes if p.action == "httpGet"])
            yield from _wrong_hosts(release, workload, container, probes)
            yield from _unused_port_setting(release, workload, container)
            yield from _impatient_liveness(workload, container)
    yield from _shared_ports(workload)


def _is_unknown(release: Release, probe: _Probe) -> bool:
    """Return whether a probe has an unknown name, or a number that seems meant for another port."""
    workload, number = probe.workload, probe.number
    ports, declared = release.ports_of(workload), probe.container.get("ports") or ()
    is_of_service = bool(declared) and any(port.port["port"] == number for port in ports)
    is_behind_proxy = not declared and any(c.get("ports") for c in workload.containers)
    return number == -1 or (
        (len(declared) == 1 or is_of_service or is_behind_proxy)
        and not workload.container_at(number, "TCP")
        and not release.mentions(workload, number)
        and not any(is_auxiliary(port) for port in declared)
    )


def _fix(summary: str, probes: list[_Probe], fields: Object) -> Fix:
    workload, container = probes[0].workload, probes[0].container
    part = "containers" if container in workload.spec["containers"] else "initContainers"
    changed = {"name": container["name"]} | {p.kind: {p.action: fields} for p in probes}
    return Fix(summary, (patch_of(workload.manifest, workload.nested({part: [changed]})),))


def _unknown_ports(trial: Trial, probes: list[_Probe]) -> Iterator[Diagnosis]:
    if not probes:
        return
    first = min(probes, key=lambda probe: probe.number != -1)
    workload, container, is_name = first.workload, first.container, first.number == -1
    is_down = workload.label in trial.down
    if not is_name and trial.installation.is_real(container["image"]):
        return
    choices = [port["containerPort"] for port in container.get("ports") or ()]
    if not choices and len(workload.containers) == 1:
        choices = [port.target for port in trial.installation.release.ports_of(workload)]
    fix = None
    # A port for TLS would not answer a plain probe, for which programs then have another one.
    has_tls_port = any("https" in port.get("name", "") for port in container.get("ports") or ())
    is_plain = first.spec.get("scheme") == "HTTP"
    if len({*choices}) == 1 and first.action != "exec" and not (has_tls_port and is_plain):
        fix = _fix(f"probe the port {choices[0]}", probes, {"port": choices[0]})
    # A kubelet discards the result of a probe without a port, so a liveness probe kills nothing.
    is_sure = is_name and is_down and first.kind != "livenessProbe"
    effect = "the probe is never run" if is_name else "it fails unless the program listens there"
    yield Diagnosis(
        Severity.BROKEN if is_sure else Severity.ADVICE,
        Cause.PROBE_PORT,
        f"{first.name} names the port {first.spec.get('port', first.number)}, which its container "
        f"{container['name']} does not declare",
        workload.manifest,
        workload=workload.label,
        fix=fix,
        effect="no pod ever becomes ready" if is_sure else effect,
        remedy="" if is_name else "declare that port if the program listens there, or correct it",
        detail=f"{container['name']}/{as_field(probe.kind for probe in probes)}",
    )


def _wrong_schemes(probes: list[_Probe]) -> Iterator[Diagnosis]:
    plain = [probe for probe in probes if probe.spec.get("scheme") != "HTTPS"]
    for probe in plain[:1]:
        ports = probe.container.get("ports") or ()
        name = next((p.get("name", "") for p in ports if p["containerPort"] == probe.number), "")
        settings = _SERVES_TLS.findall(settings_in(probe.container))
        settings = [setting for setting in settings if not _OF_CLIENTS.search(setting)]
        if any(other.number == probe.number and other not in plain for other in probes):
            sign = "another probe speaks HTTPS to it"
        elif "https" in name or probe.number in {443, 8443}:
            sign = "its name or number stands for HTTPS"
        elif settings and [port["containerPort"] for port in ports] == [probe.number]:
            sign = f"it is the only port of a container with {settings[0]}"
        else:
            return
        same = [other for other in plain if other.number == probe.number]
        yield _advice(
            Cause.PROBE_SCHEME,
            probe.workload,
            probe.container["name"],
            f"{probe.name} speaks HTTP to the port {probe.spec['port']}, although {sign}",
            "no pod becomes healthy if the port expects TLS",
            _fix("probe with the scheme HTTPS", same, {"scheme": "HTTPS"}),
        )


def _wrong_hosts(
    release: Release, workload: Workload, container: Object, probes: list[_Probe]
) -> Iterator[Diagnosis]:
    if workload.spec.get("hostNetwork"):
        return
    effect = "nothing answers there"
    if local := [p for p in probes if re.fullmatch(_LOOPBACK, p.spec.get("host", ""))]:
        title = f"{local[0].name} has the host {local[0].spec['host']}, which is the node"
        fix = _fix("remove the host", local, {"host": None})
        diagnosis = _advice(Cause.LOOPBACK, workload, container["name"], title, effect, fix)
        # Some network plugins forward a host port from the node's loopback address, too.
        is_forwarded = any(
            p.get("hostPort") for c in workload.containers for p in c.get("ports", ())
        )
        yield diagnosis if is_forwarded else attrs.evolve(diagnosis, severity=Severity.BROKEN)
    served = [port.served_by(workload) for port in release.ports_of(workload)]
    numbers = [probe.number for probe in probes] + [n for c, n in served if c is container]
    for number in dict.fromkeys(numbers):
        pattern = rf"(?i)(?:bind|listen)[\w.-]*[=\s]{_LOOPBACK}:{number}\b"
        if re.search(pattern, settings_in(container)):
            title = (
                f"container {container['name']} of {workload.label} listens only on localhost at "
                f"the port {number}, which a probe or a Service calls from outside"
            )
            yield _advice(Cause.LOOPBACK, workload, str(number), title, "these calls are refused")


def _unused_port_setting(
    release: Release, workload: Workload, container: Object
) -> Iterator[Diagnosis]:
    """Yield the container that is told to listen at another port than the only one it declares."""
    declared = [port["containerPort"] for port in container.get("ports") or ()]
    told = _PORT_SETTING.search(settings_in(container))
    if told and len(declared) == 1 and not release.mentions(workload, declared[0]):
        title = (
            f"container {container['name']} of {workload.label} declares the port {declared[0]}, "
            f"but its setting {told[1]} is {told[2]}"
        )
        effect = "calls to that port are refused"
        yield _advice(Cause.TARGET_PORT, workload, container["name"], title, effect)


def _impatient_liveness(workload: Workload, container: Object) -> Iterator[Diagnosis]:
    """Yield the probe that allows less time for the start than the readiness probe expects."""
    expected_s = container.get("readinessProbe", {}).get("initialDelaySeconds", 0)
    if "startupProbe" not in container and (allowed_s := allowed_start_s(container)) < expected_s:
        change = {"name": container["name"], "livenessProbe": {"initialDelaySeconds": expected_s}}
        patch = patch_of(workload.manifest, workload.nested({"containers": [change]}))
        is_sidecar = container not in workload.spec["containers"]
        yield _advice(
            Cause.KILLED_AT_START,
            workload,
            container["name"],
            f"the livenessProbe of {workload.label} kills it after {allowed_s:g} s, but its "
            f"readinessProbe expects a start of {expected_s} s",
            "a start that takes so long never ends",
            None if is_sidecar else Fix("delay the liveness probe as much", (patch,)),
        )


def _shared_ports(workload: Workload) -> Iterator[Diagnosis]:
    counts = Counter(
        key
        for container in workload.containers
        for key in {(p["containerPort"], p.get("protocol")) for p in container.get("ports") or ()}
    )
    for number in sorted(number for (number, _), count in counts.items() if count > 1):
        title = f"several containers of {workload.label} declare the port {number}"
        effect = "only one of them can listen on it"
        yield _advice(Cause.PORT_CONFLICT, workload, str(number), title, effect)


def _advice(
    cause: Cause, workload: Workload, detail: str, title: str, effect: str, fix: Fix | None = None
) -> Diagnosis:
    severity, subject, label = Severity.ADVICE, workload.manifest, workload.label
    return Diagnosis(
        severity, cause, title, subject, workload=label, detail=detail, effect=effect, fix=fix
    )
