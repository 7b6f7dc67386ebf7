"""Finds the Services whose selector misses the pods that they are meant for.

A Service may rightly select none of the manifests' pods: its pods may belong to an operator, to
another release or to a component that is switched off, or get a label at run time. So a selector
counts as wrong only if names, ports or labels show which workload is meant.
"""

import re
from collections.abc import Iterator
from difflib import SequenceMatcher
from functools import cached_property
from typing import Final

import attrs

from kactors.api.meta import labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.console.plain_text import listed
from kactors.resilience.inputs.custom_resources import ANY, Product, derives_from, title_of
from kactors.resilience.inputs.program_settings import has_name, repository_of
from kactors.resilience.inputs.release import OF_ONE_POD, Release, ServicePort, Workload
from kactors.resilience.patches import patch_of
from kactors.resilience.terms import Cause, Diagnosis, Fix, Severity

#: Labels that say which application a pod belongs to.
_IDENTITY: Final = re.compile(r"app|name|component|release|k8s-app|app\.kubernetes\.io/.*")
#: Labels that an election or a built-in controller gives to pods.
_ROLE: Final = re.compile("leader|primary|master|active|standby|follower|replica|-hash=|job-name=")
#: Labels that a program may set, if it is permitted to: states, and those with its own prefix.
_STATE: Final = re.compile("role|state|status|mode|ready|serving|healthy|sealed|current|/")
#: Labels that tell the versions of a canary or blue-green deployment apart.
_VARIANT: Final = re.compile("(version|track|colou?r|slot)$")


@attrs.frozen(eq=False, slots=False)
class _Candidate:
    """A workload for which a Service without pods may be meant."""

    release: Release
    service: Object
    workload: Workload

    @cached_property
    def wrong(self) -> dict[str, str]:
        """The labels of the selector that its pods lack."""
        labels = self.workload.pod_labels
        given = OF_ONE_POD if self.workload.kind in {"StatefulSet", "Pod"} else ()
        selector = self.service["spec"]["selector"]
        return {k: v for k, v in selector.items() if labels.get(k) != v and k not in given}

    @property
    def fixed(self) -> dict[str, str]:
        """The labels by which it finds its own pods, which therefore never change."""
        return dict(field(self.workload.manifest, "spec", "selector", "matchLabels", default={}))

    @property
    def is_named(self) -> bool:
        """Whether it has the name of the Service, or gives that as its ``serviceName``."""
        manifest = self.workload.manifest
        return name_of(self.service) in {name_of(manifest), manifest["spec"].get("serviceName")}

    @cached_property
    def declared(self) -> float:
        """The share of the Service's ports that its containers declare."""
        ports = self.service["spec"].get("ports") or ()
        hits = sum(ServicePort(self.service, p, (self.workload,)).is_declared for p in ports)
        return hits / max(1, len(ports))

    @property
    def may_serve(self) -> bool:
        """Whether its ports do not speak against it."""
        targets = [port["targetPort"] for port in self.service["spec"].get("ports") or ()]
        return (
            bool(self.declared)
            or not (targets and self.workload.containers[0].get("ports"))
            or any(isinstance(n, int) and self.release.mentions(self.workload, n) for n in targets)
        )

    @cached_property
    def is_unselected(self) -> bool:
        """Whether no other Service leads to it, although it runs here."""
        services = self.release.of_kind("Service", self.workload.namespace)
        is_selected = any(self.workload in self.release.behind(other) for other in services)
        return self.workload in self.release.workloads and not is_selected

    @property
    def is_misspelt(self) -> bool:
        """Whether each wrong label differs from one of its labels in a few letters."""
        return all(
            any(
                _likeness(key, own_key) > 0.8
                if value == own
                else key == own_key
                and (_likeness(value, own) > 0.8 or sorted(value) == sorted(own))
                for own_key, own in self.workload.pod_labels.items()
            )
            for key, value in self.wrong.items()
        )

    @property
    def has_service_labels(self) -> bool:
        """Whether the Service's own labels say that it belongs to these pods."""
        own, labels = labels_of(self.service), self.workload.pod_labels
        keys = list(filter(_IDENTITY.fullmatch, own.keys() & labels.keys()))
        return bool(keys) and all(own[key] == labels[key] for key in keys)

    @property
    def is_related(self) -> bool:
        """Whether it shares a label or a part of its name with the Service."""
        names = (name_of(self.service), name_of(self.workload.manifest))
        shares_label = len(self.wrong) < len(self.service["spec"]["selector"])
        shares_name = derives_from(*names) or derives_from(names[1], names[0])
        # Charts and kustomizations begin all their names with the same prefix.
        shares_name |= self.declared == 1 and len({name.split("-")[0] for name in names}) == 1
        return shares_label or shares_name or self.is_misspelt or self.has_service_labels

    @property
    def is_for_other_component(self) -> bool:
        """Whether the Service's name or labels repeat the difference, which suggests intent."""
        own, labels = labels_of(self.service), self.workload.pod_labels
        name, other = name_of(self.service), name_of(self.workload.manifest)
        words = _words(name) - _words(other)
        is_apart = not (self.is_unselected or derives_from(name, other))
        return any(
            words & (_words(value) - _words(" ".join(labels.values())))
            or (key in labels and is_apart and derives_from(name, value))
            or (key in labels and _VARIANT.search(key))
            or (key in labels and own.get(key) == value and not self.is_misspelt)
            for key, value in self.wrong.items()
        )

    @cached_property
    def severity(self) -> Severity | None:
        """The severity of the selector's error; None if nothing shows that it is meant."""
        if self.is_named or (self.declared == 1 and self.is_unselected):
            return Severity.OUTAGE
        if not self.is_related:
            return None
        if self.is_for_other_component:
            return Severity.ADVICE if self.declared == 1 and len(self.wrong) == 1 else None
        selector = self.service["spec"]["selector"]
        is_one_off = len(self.wrong) == 1 < len(selector) and (
            self.has_service_labels or selector.keys() - self.wrong.keys() == self.fixed.keys()
        )
        if not (self.may_serve or self.is_misspelt or is_one_off):
            return None
        # A program that creates pods often gives them its own labels, and another component.
        is_for_spawned = (
            not (self.declared or self.is_misspelt or self.is_unselected)
            and len(self.wrong) < len(selector)
            and self.release.permits("pods", "create")
        )
        return Severity.ADVICE if is_for_spawned else Severity.OUTAGE

    @property
    def rank(self) -> tuple[float, ...]:
        """A key that is greatest for the workload which is most likely meant."""
        likeness = _likeness(name_of(self.service), name_of(self.workload.manifest))
        is_sure = self.severity is Severity.OUTAGE
        return is_sure, self.is_named, -len(self.wrong), self.declared, self.is_misspelt, likeness

    @property
    def may_get_labels(self) -> bool:
        """Whether its pods may get the missing labels at run time."""
        is_fixed = any(key in self.fixed or _IDENTITY.fullmatch(key) for key in self.wrong)
        if is_fixed or self.is_misspelt:
            return False
        labels = {key: f"{key}={value}" for key, value in self.wrong.items()}
        if not self.release.permits("pods", "patch", "update"):
            is_partial = len(labels) < len(self.service["spec"]["selector"])
            return is_partial and all(map(_ROLE.search, labels.values()))
        settings = self.release.settings_of(self.workload)
        return (self.is_related or bool(self.declared)) and all(
            _ROLE.search(label) or _STATE.search(label) or has_name(settings, key)
            for key, label in labels.items()
        )


def _likeness(one: str, other: str) -> float:
    # A common prefix such as app.kubernetes.io/ would make all keys alike.
    return SequenceMatcher(None, one.rpartition("/")[2], other.rpartition("/")[2]).ratio()


def _words(text: str) -> set[str]:
    return set(re.findall("[a-z0-9]+", text.lower()))


def _as_workload(pod: Product) -> Workload:
    pairs = (label.partition("=") for label in reversed(pod.labels) if ANY not in label)
    metadata = {"name": pod.name, "namespace": pod.namespace, "labels": {k: v for k, _, v in pairs}}
    manifest = {"kind": "Pod", "metadata": metadata, "spec": {"containers": [{}]}}
    return Workload(title_of(pod.owner), manifest)


def _candidates(release: Release, service: Object) -> list[_Candidate]:
    """Return the workloads in the namespace of a Service, the most likely one first."""
    namespace = namespace_of(service)
    own = [w for w in release.workloads if w.namespace == namespace and w.replicas]
    candidates = [_Candidate(release, service, w) for w in own if w.pod_labels]
    for pod in release.custom.of_kind("Pod", namespace):
        candidate = _Candidate(release, service, _as_workload(pod))
        # A database often has the name of its application, so a label has to point to its pods.
        labels, selector = candidate.workload.pod_labels, service["spec"]["selector"]
        is_meant = candidate.is_misspelt or any(
            labels[key] == selector[key] or not _IDENTITY.fullmatch(key)
            for key in labels.keys() & selector.keys()
        )
        if labels and (ANY not in pod.labels or is_meant):
            candidates.append(candidate)
    return sorted((c for c in candidates if c.wrong), key=lambda c: c.rank, reverse=True)


def _may_have_pods(guess: Product, service: Object, meant: _Candidate | None) -> bool:
    """Return whether a custom resource with unknown effects could explain a selector."""
    wrong = meant.wrong if meant else service["spec"]["selector"]
    group, kind = guess.owner["apiVersion"].partition("/")[0], guess.owner["kind"].lower()
    rival = meant.workload if meant and (meant.is_named or meant.declared) else None
    usual = _words(f"app component instance release {rival.pod_labels if rival else ''}")
    if wrong.items() <= guess.mentions or any(
        kind in _words(f"{key.rpartition('/')[2]} {value}") - usual
        or ("/" in key and derives_from(group, key.partition("/")[0]))
        for key, value in wrong.items()
    ):
        return True
    if rival is None:
        return any(derives_from(name, guess.name) for name in (name_of(service), *wrong.values()))
    # Often all objects of a release have the same name, which then says nothing.
    shared = {name_of(rival.manifest), *rival.pod_labels.values()}
    return guess.name not in shared and any(derives_from(v, guess.name) for v in wrong.values())


def excuse_for(release: Release, service: Object) -> str:
    """Return why a Service may have pods although it selects no workload; empty if it has none."""
    selector, namespace = service["spec"].get("selector"), namespace_of(service)
    if not selector or release.behind(service):
        return ""
    start = "it selects no pod of these manifests, but"
    candidates = _candidates(release, service)
    meant = next((c for c in candidates if c.severity is Severity.OUTAGE), None)
    # Labels that an operator's pods share with a workload at these ports do not speak for them.
    telling = meant.wrong if meant and meant.declared else selector
    for pod in release.custom.of_kind("Pod", namespace):
        if pod.is_selected_by(selector) and pod.is_selected_by(telling):
            return f"{start} those of {title_of(pod.owner)}"
    for candidate in candidates:
        if candidate.may_get_labels and not (meant and meant.is_misspelt):
            labels = listed(map("=".join, candidate.wrong.items()))
            return f"the manifests cannot tell whether pods get {labels} at run time"
    for guess in release.custom.of_kind(ANY, namespace):
        if _may_have_pods(guess, service, meant):
            return f"{start} names suggest that its pods come from {title_of(guess.owner)}"
    return ""


def wrong_selector(release: Release, service: Object) -> Iterator[Diagnosis]:
    """Yield the diagnosis of a Service that selects nothing, or another workload than its own."""
    selector = service["spec"].get("selector")
    if not selector or service["spec"]["type"] == "ExternalName" or excuse_for(release, service):
        return
    owners = (*release.workloads, *release.jobs)
    matching = [w for w in owners if selector.items() <= w.pod_labels.items()]
    if release.behind(service):
        yield from _missed_namesake(release, service)
    elif not matching:
        for candidate in _candidates(release, service):
            if candidate.severity:
                yield _without_pods(candidate, candidate.severity)
                return
    elif all(w.namespace != namespace_of(service) for w in matching):
        yield Diagnosis(
            Severity.OUTAGE,
            Cause.SELECTOR,
            f"Service {name_of(service)} is in the namespace {namespace_of(service)}, but the "
            f"pods of {matching[0].label} are in {matching[0].namespace}",
            service,
            effect="it has no endpoints",
        )


def _missed_namesake(release: Release, service: Object) -> Iterator[Diagnosis]:
    """Yield the Service that leads to other pods than those of the workload with its name."""
    behind, name = release.behind(service), name_of(service)
    for workload in release.workloads:
        if (workload.namespace, name_of(workload.manifest)) != (namespace_of(service), name):
            continue
        is_uncalled = workload not in behind and not release.ports_of(workload)
        if is_uncalled and workload.replicas and workload.containers[0].get("ports"):
            # The other pods may be a newer version, or a proxy that has a Service to call.
            namesake = _Candidate(release, service, workload)
            images = {repository_of(w.containers[0]) for w in (workload, behind[0])}
            has_own = any(port.service is not service for port in release.ports_of(behind[0]))
            is_sure = namesake.is_unselected and namesake.declared and has_own and len(images) > 1
            yield Diagnosis(
                Severity.OUTAGE if is_sure else Severity.ADVICE,
                Cause.SELECTOR,
                f"Service {name} selects the pods of {behind[0].label}, and not those of the "
                f"{workload.kind} with its name",
                service,
                workload=workload.label,
                effect="its calls may go to the wrong program",
            )


def _without_pods(candidate: _Candidate, severity: Severity) -> Diagnosis:
    service, workload, wrong = candidate.service, candidate.workload, candidate.wrong
    selector, labels = service["spec"]["selector"], workload.pod_labels
    patch = {key: labels.get(key) for key in wrong}
    # Without a misspelt key, the rest of the selector may match other pods too.
    kept = {(key, labels[key]) for key in selector if key in labels}
    others = [other for other in candidate.release.workloads if other is not workload]
    if not kept or any(kept <= other.pod_labels.items() for other in others):
        patch |= candidate.fixed or labels
    change = patch_of(service, {"spec": {"selector": patch}})
    has_row = workload in candidate.release.workloads
    return Diagnosis(
        severity,
        Cause.SELECTOR,
        f"Service {name_of(service)} selects no pod: those of {workload.label} lack the label "
        f"{'='.join(next(iter(wrong.items())))}",
        service,
        workload=workload.label if has_row else "",
        effect="" if has_row else "it has no endpoints",
        fix=Fix(f"select the pods of {workload.label}", (change,)),
    )
