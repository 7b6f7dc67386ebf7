"""Finds the addresses in a workload's settings at which it cannot reach another one.

All of these are advice, because only the program knows whether it uses a setting.
"""

import re
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.console.plain_text import listed
from kactors.resilience.diagnosis.references import is_own_name
from kactors.resilience.inputs.network_policies import blocker_of, blocker_of_dns
from kactors.resilience.inputs.release import Release, ServicePort, Workload, template_of
from kactors.resilience.terms import Cause, Diagnosis, Severity

#: A Service with its port, as in ``db:5432`` or ``db-0.db:5432``, or without: ``DB_HOST=db``.
_ADDRESS: Final = re.compile(
    r"(?:(?<=://)|(?<![\w./$-]))(?:[a-z0-9-]+-\d+\.)??(?P<name>[a-z][a-z0-9-]*)"
    r"(?:\.(?P<namespace>[a-z0-9-]+)\.svc[a-z.]*)?:(?P<port>\d{2,5})(?![\w.-])"
    r"|(?i:host(?:name)?)\"?[=:] ?\"?(?P<host>[a-z][a-z0-9-]*)\"?$",
    re.MULTILINE,
)
#: A login before a host, whose password would be taken for a port in ``shop:1234@db``.
_LOGIN: Final = re.compile(r"""(?<=://)[^\s/"']*@|:(?!//)[^\s"',;:@]*@""")


def failing_connections(release: Release) -> Iterator[Diagnosis]:
    """Yield the unknown names and ports of Services, and the NetworkPolicies in between."""
    policies = release.of_kind("NetworkPolicy")
    for caller in release.workloads:
        for match in _ADDRESS.finditer(_LOGIN.sub("@", release.settings_of(caller))):
            name, namespace = match["name"] or match["host"], match["namespace"] or caller.namespace
            yield from _of_address(release, caller, namespace, name, int(match["port"] or 0))
        if policy := blocker_of_dns(policies, _pod_of(caller)):
            title = f"the NetworkPolicy {name_of(policy)} lets {caller.label} send no DNS queries"
            yield _advice(Cause.POLICY_BLOCKS, title, policy, caller, "dns")


def _of_address(
    release: Release, caller: Workload, namespace: str, name: str, number: int
) -> Iterator[Diagnosis]:
    services = {name_of(service): service for service in release.of_kind("Service", namespace)}
    start = f"the settings of {caller.label} name"
    if name not in services:
        known = [f"{name_of(s)}.{namespace_of(s)}" for s in release.of_kind("Service")]
        known += [f"{p.name}.{namespace}" for p in release.custom.of_kind("Service", namespace)]
        is_pod = re.search(r"-\d+$", name)
        is_operated = release.custom.may_create("Service", namespace, name)
        if known and is_own_name(release, name) and not is_pod and not is_operated:
            name = f"{name}.{namespace}"
            (near,) = get_close_matches(name, known, n=1, cutoff=0)
            title = f"{start} the host {name}, which is no Service; the closest one is {near}"
            yield _advice(Cause.ADDRESS, title, caller.manifest, caller, name)
        return
    if caller.spec.get("hostNetwork") and caller.spec.get("dnsPolicy") == "ClusterFirst":
        title = f"{start} Service {name}, which hostNetwork without ClusterFirstWithHostNet hides"
        yield _advice(Cause.ADDRESS, title, caller.manifest, caller, f"{name} hostNetwork")
    spec = services[name]["spec"]
    numbers = [port["port"] for port in spec.get("ports") or ()]
    is_proxied = spec.get("selector") and spec.get("clusterIP") != "None"
    if number and number not in numbers and is_proxied:
        title = f"{start} {name}:{number}, but that Service has only {listed(map(str, numbers))}"
        yield _advice(Cause.ADDRESS, title, caller.manifest, caller, f"{name}/{number}")
    blocked = [port.port for port in release.ports if port.is_broken]  # `services` reports these
    for entry in spec.get("ports") or ():
        is_meant = entry["port"] == number if number else len(numbers) == 1
        if not is_meant or any(entry is other for other in blocked):
            continue
        for callee in release.behind(services[name])[:1]:
            port = ServicePort(services[name], entry, (callee,))
            target = port.served_by(callee)[1], port.protocol
            is_open = callee.container_at(number, port.protocol) or release.mentions(callee, number)
            if port.is_headless and number and number != target[0] and not is_open:
                title = (
                    f"{start} {name}:{number}, but that Service is headless, so calls are not "
                    f"passed on to the port {target[0]}"
                )
                yield _advice(Cause.ADDRESS, title, caller.manifest, caller, f"{name}/{number}")
            policies, labels = release.of_kind("NetworkPolicy"), release.namespace_labels
            policy = blocker_of(policies, _pod_of(caller), _pod_of(callee), target, labels)
            has_peers = port.is_headless and caller.replicas > 1
            if policy and (callee is not caller or has_peers):
                title = (
                    f"the NetworkPolicy {name_of(policy)} keeps {caller.label} from calling "
                    f"Service {name} at the port {entry['port']}, which its settings name"
                )
                yield _advice(Cause.POLICY_BLOCKS, title, policy, caller, f"{name}/{entry['port']}")


def _pod_of(workload: Workload) -> Object:
    metadata = {"namespace": workload.namespace, "labels": workload.pod_labels}
    return (template_of(workload.manifest) or {}) | {"metadata": metadata}


def _advice(cause: Cause, title: str, subject: Object, caller: Workload, detail: str) -> Diagnosis:
    effect = "these connections fail"
    return Diagnosis(
        Severity.ADVICE, cause, title, subject, workload=caller.label, effect=effect, detail=detail
    )
