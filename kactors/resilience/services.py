"""Finds the Services that no event is needed to break, because they lead to no port of any pod."""

from collections.abc import Iterator

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.resilience.patches import patch_of
from kactors.resilience.problems import Cause, Remedy
from kactors.resilience.release import Release, ServicePort, Workload


@attrs.frozen
class BrokenService:
    """A Service that cannot reach the workload for which it is evidently meant."""

    cause: Cause
    workload: Workload
    title: str
    remedy: Remedy | None


def broken_services(release: Release, *, has_operator: bool) -> Iterator[BrokenService]:
    """Yield the Services with a port or a selector that matches nothing.

    Args:
        has_operator: whether the release has custom resources, which may stand for further pods.
    """
    for port in release.ports:
        if port.is_broken:
            yield _with_wrong_port(port)
    for service in release.of_kind("Service"):
        if service["spec"].get("selector") and not release.behind(service) and not has_operator:
            candidates = list(_meant_workloads(release, service))
            if len(candidates) == 1:
                yield _with_wrong_selector(service, candidates[0])


def _with_wrong_port(port: ServicePort) -> BrokenService:
    workload = port.workloads[0]
    title = (
        f"Service {name_of(port.service)} sends calls for port {port.port['port']} to the port "
        f"{port.target}, which {workload.label} does not declare"
    )
    declared = [
        declared.get("name") or declared["containerPort"]
        for container in workload.containers
        for declared in container.get("ports") or ()
    ]
    remedy = None
    if len(declared) == 1:
        # The whole list, because kustomize and the API server merge ports by different keys.
        ports = [{"$patch": "replace"}] + [
            other | {"targetPort": declared[0]} if other is port.port else other
            for other in port.service["spec"]["ports"]
        ]
        change = patch_of(port.service, {"spec": {"ports": ports}})
        remedy = Remedy(f"use the targetPort {declared[0]}", (change,))
    return BrokenService(Cause.TARGET_PORT, workload, title, remedy)


def _meant_workloads(release: Release, service: Object) -> Iterator[Workload]:
    """Yield the workloads that no Service selects, and that have all ports of this one.

    Programs also label their own pods, as a leader does. Then another Service selects them all.
    """
    selected = {w for other in release.of_kind("Service") for w in release.behind(other)}
    for workload in release.workloads:
        ports = [
            ServicePort(service, port, (workload,)) for port in service["spec"].get("ports", ())
        ]
        if (
            workload.namespace == namespace_of(service)
            and workload not in selected
            and workload.replicas
            and workload.pod_labels
            and ports
            and all(workload.container_at(port.target, port.protocol) for port in ports)
        ):
            yield workload


def _with_wrong_selector(service: Object, workload: Workload) -> BrokenService:
    selector, labels = service["spec"]["selector"], workload.pod_labels
    wrong = [key for key in selector if labels.get(key) != selector[key]]
    patch = {key: labels.get(key) for key in wrong}
    if not selector.keys() & labels.keys():
        patch |= labels
    title = (
        f"Service {name_of(service)} selects no pod: those of {workload.label} lack the label "
        f"{wrong[0]}={selector[wrong[0]]}"
    )
    change = patch_of(service, {"spec": {"selector": patch}})
    return BrokenService(
        Cause.SELECTOR, workload, title, Remedy(f"select the pods of {workload.label}", (change,))
    )
