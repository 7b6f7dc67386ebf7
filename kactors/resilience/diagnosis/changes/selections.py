"""The selectors, routes and addresses that led to pods of the old release, and now lead nowhere."""

import re
from collections.abc import Iterator
from typing import Final

from kactors.api.labels import LabelSelector
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.console.plain_text import listed
from kactors.resilience.diagnosis.changes.change import Change, NewAssumption, is_typo
from kactors.resilience.inputs.backends import Backend
from kactors.resilience.inputs.custom_resources import is_custom, title_of
from kactors.resilience.inputs.program_settings import has_address
from kactors.resilience.inputs.release import OF_ONE_POD, Release, Workload, identity_of
from kactors.resilience.terms import Cause
from kactors.scenario.manifest_files import leaves_of

_CAUSES: Final = {
    "Service": Cause.SELECTOR,
    "PodDisruptionBudget": Cause.NO_BUDGET,
    "NetworkPolicy": Cause.POLICY_BLOCKS,
}
_NAME: Final = re.compile(r"[a-z][a-z0-9-]*")


def lost_selections(change: Change) -> Iterator[NewAssumption]:
    """Yield the selectors that have lost their pods, although these are still there."""
    old = {identity_of(obj): obj for obj in change.old.objects}
    for holder in change.new.objects:
        before = _selectors_in(old.get(change.former_identity(holder), {}))
        for place, selectors in _selectors_in(holder).items():
            earlier = before.get(place, [])
            idle = [s for s in selectors if not _selected(change.new, holder, [s])]
            idle = [s for s in idle if s not in earlier or _selected(change.old, holder, [s])]
            if not idle:
                continue
            selected = _selected(change.new, holder, selectors)
            were_selected = _selected(change.old, holder, earlier)
            lost = sorted(
                workload.label
                for workload, former in change.predecessors.items()
                if former in were_selected and workload not in selected
            )
            if lost:
                yield change.mistake(
                    _CAUSES.get(holder["kind"], Cause.AFFINITY),
                    holder,
                    f"{place} of {title_of(holder)} selected the pods of {lost[0]}, and now "
                    "selects none",
                    effect="it no longer applies to these pods",
                    detail=place,
                    remedy="make the selector and the labels of the pods agree",
                )


def _selectors_in(obj: Object) -> dict[str, list[Object]]:
    """Return the selectors of pods in an object, by their paths without the positions in lists."""
    if not obj or is_custom(obj):
        return {}
    if obj["kind"] == "Service":
        labels = {k: v for k, v in obj["spec"].get("selector", {}).items() if k not in OF_ONE_POD}
        return {"spec.selector": [{"matchLabels": labels}]} if labels else {}
    keys = (
        {"selector"} if obj["kind"] == "PodDisruptionBudget" else {"podSelector", "labelSelector"}
    )
    selectors: dict[str, list[Object]] = {}
    members = dict(leaves_of(obj))
    for path, member in members.items():
        is_selector = path[-1] in keys and isinstance(member, dict)
        if is_selector and not _reaches_elsewhere(members.get(path[:-1], obj), namespace_of(obj)):
            place = ".".join(part for part in path if isinstance(part, str))
            selectors.setdefault(place.removeprefix("spec.template."), []).append(member)
    return selectors


def _reaches_elsewhere(rule: Object, namespace: str) -> bool:
    """Return whether a peer of a policy, or a term of an affinity, may mean other namespaces."""
    others = {*(rule.get("namespaces") or ())} - {namespace}
    return bool(others) or rule.get("namespaceSelector") is not None


def _selected(release: Release, holder: Object, selectors: list[Object]) -> set[Workload]:
    namespace, parsed = namespace_of(holder), list(map(LabelSelector.from_object, selectors))
    return {
        owner
        for owner in (*release.workloads, *release.jobs)
        for selector in parsed
        if owner.namespace == namespace and selector.matches(owner.pod_labels)
    }


def lost_backends(change: Change) -> Iterator[NewAssumption]:
    """Yield the routes that reached a port of a Service, and now name one that it lacks."""
    reached = {
        (identity_of(backend.caller), backend.name)
        for backend in change.old.backends
        if any(map(backend.fits, _ports_of(change.old, backend)))
    }
    for backend in change.new.backends:
        ports = _ports_of(change.new, backend)
        # `references` knows when a route may name a port of the pods.
        is_certain = not (backend.is_guess or backend.by_target or backend.port == "use-annotation")
        was_reached = (identity_of(backend.caller), backend.name) in reached
        if is_certain and was_reached and ports and not any(map(backend.fits, ports)):
            yield change.mistake(
                Cause.BACKEND,
                backend.caller,
                f"{title_of(backend.caller)} now sends calls to the port {backend.port} of Service "
                f"{backend.name}, which has only {listed(str(port['port']) for port in ports)}",
                effect="these calls fail",
                detail=f"{backend.name} {backend.port}",
                remedy="make the ports of the route and the Service agree",
            )


def _ports_of(release: Release, backend: Backend) -> list[Object]:
    services = filter(backend.names, release.of_kind("Service"))
    return [port for service in services for port in service["spec"].get("ports") or ()]


def lost_addresses(change: Change) -> Iterator[NewAssumption]:
    """Yield the settings that named a port of one of the release's Services, and no longer do."""
    services = {identity_of(service): service for service in change.new.of_kind("Service")}
    for caller, former in change.predecessors.items():
        before, after = change.old.settings_of(former), change.new.settings_of(caller)
        new_names = sorted({*_NAME.findall(after)} - {*_NAME.findall(before)})
        for service in change.old.of_kind("Service", caller.namespace):
            name, heir = name_of(service), services.get(identity_of(service))
            called = called_ports(before, service)
            if not called or change.new.custom.may_create(*identity_of(service)):
                continue
            if heir and (not is_proxied(heir) or called_ports(after, heir)):
                continue
            typos = [other for other in new_names if is_typo(other, name)]
            typos = [t for t in typos if ("Service", caller.namespace, t) not in services]
            if called_ports(after, service):
                why = f"still name it, but {'that port' if heir else 'it'} is gone"
            elif heir and (port := re.search(rf"(?<![\w.-]){name}(\.[\w.-]+)?:(\d+)\b", after)):
                why = f"now name its port {port[2]}, which it lacks"
            elif typos:
                why = f"now name {typos[0]}, which is no Service"
            else:
                continue
            yield change.mistake(
                Cause.ADDRESS,
                caller.manifest,
                f"the settings of {caller.label} named Service {name} at the port {called[0]}, "
                f"and {why}",
                effect="these connections fail",
                detail=name,
                remedy="make the address and the Service agree",
            )


def is_proxied(service: Object) -> bool:
    """Return whether clients can reach only the ports that a Service lists."""
    spec = service["spec"]
    has_cluster_ip = spec.get("clusterIP") != "None" and spec.get("type") != "ExternalName"
    return bool(has_cluster_ip and spec.get("ports"))


def called_ports(settings: str, service: Object) -> list[int]:
    """Return the ports of a Service that settings may mean."""
    numbers = [port["port"] for port in service["spec"].get("ports") or ()]
    return [number for number in numbers if has_address(settings, service, number)]
