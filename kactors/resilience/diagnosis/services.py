"""Finds the Services that no event is needed to break, because their calls reach no listener."""

import re
from collections.abc import Iterator, Mapping
from difflib import SequenceMatcher
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, deep_copy, field
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.diagnosis.selectors import excuse_for, wrong_selector
from kactors.resilience.inputs.application import is_exposed
from kactors.resilience.inputs.program_settings import is_auxiliary, repository_of
from kactors.resilience.inputs.release import Release, ServicePort, Workload
from kactors.resilience.patches import patch_of
from kactors.resilience.runs.real_programs import Program
from kactors.resilience.terms import Cause, Diagnosis, Fix, Severity, as_field
from kactors.scenario.script.hooks import phases_of

_BLOCKED: Final = "no NetworkPolicy admits them"


def broken_services(
    release: Release, *, programs: Mapping[str, Program] | None = None
) -> Iterator[Diagnosis]:
    """Yield the Services with a wrong port or selector, or that a NetworkPolicy blocks.

    Args:
        programs: what real programs were seen to do, by the labels of their workloads.
    """
    heard = [(label, n) for label, program in (programs or {}).items() for n in program.ports]
    ports = [
        p for p in release.all_ports if p.is_open or (p.workloads[0].label, p.target) not in heard
    ]
    diagnoses = [diagnosis for port in ports for diagnosis in _of_port(release, port)]
    yield from sorted(diagnoses, key=lambda diagnosis: diagnosis.severity.rank)
    for service in release.of_kind("Service"):
        if release.behind(service):
            yield from _unready_addresses(release, service)
        yield from wrong_selector(release, service)


def untested_services(release: Release) -> Iterator[Notice]:
    """Yield a sentence for each reason for which Services or their ports get no calls."""
    by_reason: dict[str, list[str]] = {}
    for service in release.of_kind("Service"):
        if reason := excuse_for(release, service) or release.why_not_called(service):
            by_reason.setdefault(reason, []).append(name_of(service))
    for port in release.all_ports:
        if port.is_for_monitoring or port.is_blocked:
            guess = "it serves metrics, to judge by its name, and nothing in the release calls it"
            reason = _BLOCKED if port.is_blocked else guess
            by_reason.setdefault(reason, []).append(f"{name_of(port.service)}:{port.port['port']}")
    if names := [f"Ingress {name_of(obj)}" for obj in release.of_kind("Ingress")]:
        text = (
            f"Services were called directly, not through the Ingress: {listed(names)}; test its "
            "routes in a real cluster"
        )
        yield Notice("ingress-not-called", text)
    blocked = [workload for port in release.ports if port.is_blocked for workload in port.workloads]
    for reason, names in by_reason.items():
        case, advice = "auxiliary", "if clients depend on it, test those calls in a real cluster"
        if reason == _BLOCKED and not all(map(release.ports_of, blocked)):
            case, advice = "", "add the NetworkPolicy that admits its clients to the release"
        text = f"no calls were made to Service {listed(names)}: {reason}; {advice}"
        ports = as_field(name.replace(":", "/") for name in names)
        yield Notice("service-not-called", text, case=case, names=ports)


def _of_port(release: Release, port: ServicePort) -> Iterator[Diagnosis]:
    # A Service often has a port that the chosen values do not use, beside one that works.
    is_routed = any(
        b.port and b.names(port.service) and b.fits(port.port) for b in release.backends
    )
    has_other = any(
        other.service is port.service and not other.is_broken for other in release.ports
    )
    is_spare = port.is_for_monitoring or (has_other and not is_routed)
    if not port.is_open:
        # Declaring a port is optional, so a number is wrong only if another one goes unused.
        workload = port.workloads[0]
        declared = [entry for c in workload.containers for entry in c.get("ports") or ()]
        has_unused = not release.ports_of(workload) and not all(map(is_auxiliary, declared))
        is_sure = isinstance(port.target, str) or has_unused
        yield _with_wrong_port(
            port, Severity.OUTAGE if is_sure and not is_spare else Severity.ADVICE
        )
    elif port.is_blocked:
        yield from _with_wrong_policy(release, port, is_spare=is_spare)
    elif strays := [*port.strays, *_selected_jobs(release, port)]:
        yield _with_strays(port, strays[0])
    elif not port.is_for_monitoring and not port.is_headless:
        yield from _with_other_programs(port)


def _with_other_programs(port: ServicePort) -> Iterator[Diagnosis]:
    """Yield the Service that shares its calls among workloads which may not be alike."""
    alone = {w: attrs.evolve(port, workloads=(w,)) for w in port.workloads}
    wanted = name_of(port.service)
    meant = max(
        alone, key=lambda w: (alone[w].is_declared, SequenceMatcher(None, wanted, w.label).ratio())
    )
    for other in port.workloads:
        if repository_of(port.served_by(other)[0]) != repository_of(port.served_by(meant)[0]):
            why = "run another image"
        elif alone[meant].is_declared and not alone[other].is_declared:
            why = f"do not declare the port {port.target}"
        else:
            continue
        diagnosis, effect = _with_strays(alone[meant], other, why), "some calls may go astray"
        yield attrs.evolve(diagnosis, severity=Severity.ADVICE, effect=effect)


def _selected_jobs(release: Release, port: ServicePort) -> Iterator[Workload]:
    """Yield the Jobs whose pods get calls for a port while they run."""
    for job in release.jobs:
        if (
            job.namespace == namespace_of(port.service)
            and port.service["spec"]["selector"].items() <= job.pod_labels.items()
            and set(phases_of(job.manifest)) != {"pre-install"}
            and isinstance(port.target, int)
            and not any(container.get("readinessProbe") for container in job.containers)
        ):
            yield job


def _with_strays(port: ServicePort, stray: Workload, why: str = "") -> Diagnosis:
    workload, fix = port.workloads[0], None
    own = sorted(workload.pod_labels.items() - stray.pod_labels.items())
    own = [(key, value) for key, value in own if not re.search("version|chart", key)]
    if own and len(port.workloads) == 1:
        change = patch_of(port.service, {"spec": {"selector": dict(own[:1])}})
        fix = Fix(f"select only the pods with {'='.join(own[0])}", (change,))
    return Diagnosis(
        Severity.ADVICE if port.is_for_monitoring or port.is_headless else Severity.OUTAGE,
        Cause.SELECTS_OTHERS,
        f"Service {name_of(port.service)} also selects the pods of {stray.kind} {stray.label}, "
        f"which {why or f'do not serve the port {port.target}'}",
        port.service,
        workload=workload.label,
        fix=fix,
        effect="calls that go to these pods are refused",
        detail=stray.label,
    )


def _with_wrong_policy(
    release: Release, port: ServicePort, *, is_spare: bool
) -> Iterator[Diagnosis]:
    """Yield the policy that blocks a port.

    One that admits nothing, or only other ports of the pods, may be meant to be added to. It counts
    only if the release itself exposes the Service.
    """
    is_needed = not port.is_for_monitoring and is_exposed(release, port.service)
    workload = port.workloads[0]
    number = port.served_by(workload)[1]
    # The policy of a network plugin may admit the calls.
    has_others = any(
        re.search(".NetworkPolicy$", obj["kind"]) and "'ingress':" in repr(obj)
        for obj in release.left_out
    )
    policies = release.of_kind("NetworkPolicy", workload.namespace)
    for policy in sorted(policies, key=lambda policy: not policy["spec"].get("ingress")):
        rules = field(policy, "spec", "ingress", default=[])
        is_selected = workload.is_selected_by(policy["spec"].get("podSelector") or {})
        if not is_selected or "Ingress" not in policy["spec"]["policyTypes"]:
            continue
        entries = [entry for rule in rules for entry in rule.get("ports") or ()]
        unused = [
            entry
            for entry in entries
            if not workload.container_at(entry.get("port", 0), entry.get("protocol", "TCP"))
        ]
        if not is_needed and (not entries or (is_spare and not unused)):
            continue
        fix = None
        for wrong in (unused or entries)[:1]:  # it stays, because other pods may need it
            fixed = deep_copy(rules)
            ports = next(rule["ports"] for rule in fixed if wrong in rule.get("ports", ()))
            ports.append({"port": number, "protocol": port.protocol})
            change = patch_of(policy, {"spec": {"ingress": fixed}})
            fix = Fix(f"admit the port {number}", (change,))
        admitted = [f"{entry.get('port', 'any')}/{entry['protocol']}" for entry in entries]
        is_sure = not (is_spare or has_others) and (unused or is_needed)
        yield Diagnosis(
            Severity.OUTAGE if is_sure else Severity.ADVICE,
            Cause.POLICY_BLOCKS,
            f"the NetworkPolicy {name_of(policy)} admits "
            f"{f'the port {listed(admitted)}' if admitted else 'nothing'}, but Service "
            f"{name_of(port.service)} sends calls to the port {number}/{port.protocol} of "
            f"{workload.label}",
            policy,
            workload=workload.label,
            effect="no call gets through",
            fix=fix,
            detail=f"{name_of(port.service)}/{port.port['port']}",
        )


def _with_wrong_port(port: ServicePort, severity: Severity) -> Diagnosis:
    workload = port.workloads[0]
    title = (
        f"Service {name_of(port.service)} sends calls for port {port.port['port']} to the port "
        f"{port.target}, which {workload.label} does not declare"
    )
    entries = [entry for c in workload.containers for entry in c.get("ports") or ()]
    declared = [entry.get("name") or entry["containerPort"] for entry in entries]
    fix = None
    if len(declared) == 1 and severity is Severity.OUTAGE:
        # The whole list, because kustomize and the API server merge ports by different keys.
        ports = [{"$patch": "replace"}] + [
            other | {"targetPort": declared[0]} if other is port.port else other
            for other in port.service["spec"]["ports"]
        ]
        change = patch_of(port.service, {"spec": {"ports": ports}})
        fix = Fix(f"use the targetPort {declared[0]}", (change,))
    label, number = workload.label, str(port.port["port"])
    return Diagnosis(
        severity, Cause.TARGET_PORT, title, port.service, workload=label, fix=fix, detail=number
    )


def _unready_addresses(release: Release, service: Object) -> Iterator[Diagnosis]:
    """Yield the Service that shows unready pods to clients, or hides them from their peers."""
    spec, name, workload = service["spec"], name_of(service), release.behind(service)[0]
    is_headless = spec.get("clusterIP") == "None"
    publishes = bool(spec.get("publishNotReadyAddresses"))
    if not release.main_container(workload).get("readinessProbe"):
        return
    if publishes and not is_headless and not release.ports_of(workload):
        title = f"Service {name} also sends calls to pods of {workload.label} that are not ready"
        effect = "these calls fail whenever a pod starts"
    elif (
        is_headless
        and not publishes
        and workload.replicas > 1
        and workload.manifest["spec"].get("serviceName") == name
        and re.search(rf"\.{re.escape(name)}(?![\w-])", release.settings_of(workload))
    ):
        title = f"the pods of {workload.label} find each other by Service {name} only once ready"
        effect = "if they need their peers to become ready, they wait for each other forever"
    else:
        return
    change = patch_of(service, {"spec": {"publishNotReadyAddresses": not publishes}})
    fix = Fix(f"set publishNotReadyAddresses to {str(not publishes).lower()}", (change,))
    yield Diagnosis(
        Severity.ADVICE,
        Cause.UNREADY,
        title,
        service,
        workload=workload.label,
        effect=effect,
        fix=fix,
    )
