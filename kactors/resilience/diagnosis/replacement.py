"""Finds what keeps a pod from being placed or replaced, though the simulated cluster hides it.

That cluster has spare nodes, and shared volumes in place of those that the manifests lack.
"""

from collections.abc import Iterator

from kactors.api.meta import name_of
from kactors.api.objects import field
from kactors.node.claimed_volumes import claims_of
from kactors.node.pods.volumes import as_mounted
from kactors.resilience.diagnosis.causes import replaced_at_once
from kactors.resilience.inputs.release import HOSTNAME, REQUIRED, Release, Workload
from kactors.resilience.patches import patch_of
from kactors.resilience.runs.installation import Installation, hook_seconds
from kactors.resilience.runs.trial import Trial
from kactors.resilience.terms import Cause, Diagnosis, Fix, Severity, as_field
from kactors.scenario.stand_ins import is_stand_in


def hindered_replacements(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    """Yield the diagnoses of all these kinds in a workload."""
    release, rollout = trial.installation.release, trial.row(workload.label).get("rollout")
    yield from _wrong_affinities(trial, workload)
    if workload.label in trial.down:
        yield from _taken_host_ports(release, workload)
    if rollout is None or rollout.stuck:
        return
    yield from _short_grace_period(workload)
    if workload.kind == "Deployment" and not replaced_at_once(workload, workload.replicas):
        yield from _unknown_volume(trial.installation, workload)
        if not trial.installation.cluster.is_given:
            yield from _spare_node(workload)


def _unknown_volume(installation: Installation, workload: Workload) -> Iterator[Diagnosis]:
    release = installation.release
    used = [claim for _, claim in claims_of(as_mounted({"metadata": {}, "spec": workload.spec}))]
    claims = filter(is_stand_in, release.of_kind("PersistentVolumeClaim", workload.namespace))
    # Whoever gives one volume to several replicas knows that it can be shared.
    names = [name for name in map(name_of, claims) if name in used and workload.replicas == 1]
    for name in names[:1]:
        yield Diagnosis(
            Severity.ADVICE,
            Cause.DISK_IN_ROLLOUT,
            f"a new pod of {workload.label} cannot get the volume {name} while the old one has it, "
            "if that PVC, which the release lacks, is ReadWriteOnce",
            workload.manifest,
            workload=workload.label,
            event="rollout",
            effect="a rollout to another node then never ends",
            detail=name,
        )


def _host_ports(workload: Workload) -> list[tuple[int, str]]:
    key = "containerPort" if workload.spec.get("hostNetwork") else "hostPort"
    ports = [port for container in workload.containers for port in container.get("ports") or ()]
    return [(port[key], port.get("protocol", "TCP")) for port in ports if port.get(key)]


def _spare_node(workload: Workload) -> Iterator[Diagnosis]:
    terms = field(workload.spec, "affinity", "podAntiAffinity", REQUIRED, default=())
    is_alone = any(
        term["topologyKey"] == HOSTNAME and workload.is_selected_by(term.get("labelSelector"))
        for term in terms
        if "pod-template-hash" not in term.get("matchLabelKeys", ())
    )
    if is_alone or _host_ports(workload):
        yield Diagnosis(
            Severity.ADVICE,
            Cause.NO_ROOM_FOR_SURGE,
            f"a rollout of {workload.label} needs {workload.replicas + 1} nodes, because of its "
            f"{'anti-affinity' if is_alone else 'host port'}",
            workload.manifest,
            workload=workload.label,
            event="rollout",
            effect="with fewer nodes it never ends",
        )


def _taken_host_ports(release: Release, workload: Workload) -> Iterator[Diagnosis]:
    for other in release.workloads:
        shared = [port for port in _host_ports(workload) if port in _host_ports(other)]
        if shared and other is not workload and "DaemonSet" in {other.kind, workload.kind}:
            # The user's nodes may have labels that keep them apart.
            keys = ("nodeSelector", "affinity")
            is_sure = all(workload.spec.get(key) == other.spec.get(key) for key in keys)
            yield Diagnosis(
                Severity.BROKEN if is_sure else Severity.ADVICE,
                Cause.PORT_CONFLICT,
                f"{workload.label} and {other.label} need the port {shared[0][0]} of their nodes",
                workload.manifest,
                workload=workload.label,
                detail=other.label,
            )


def _wrong_affinities(trial: Trial, workload: Workload) -> Iterator[Diagnosis]:
    """Yield the required rules that select no pod, or those of the whole release."""
    release, label, titles = trial.installation.release, workload.label, dict[str, str]()
    for kind in ("podAffinity", "podAntiAffinity"):
        for term in field(workload.spec, "affinity", kind, REQUIRED, default=()):
            selected = [w for w in release.workloads if w.is_selected_by(term.get("labelSelector"))]
            if "namespaceSelector" not in term:
                namespaces = term.get("namespaces") or [workload.namespace]
                selected = [other for other in selected if other.namespace in namespaces]
            others = [other.label for other in selected if other is not workload]
            if kind == "podAffinity" and not selected:
                titles[kind] = f"the pod affinity of {label} selects no pod of the release"
            elif kind == "podAntiAffinity" and others and workload in selected:
                title = f"the anti-affinity of {label} also selects the pods of {others[0]}"
                titles.setdefault(kind, title)
    for title in [*titles.values()][:1]:
        yield Diagnosis(
            Severity.ADVICE,
            Cause.AFFINITY,
            title,
            workload.manifest,
            workload=label,
            effect="its pods stay pending unless the cluster has a node that suits them",
            detail=as_field(titles),
        )


def _short_grace_period(workload: Workload) -> Iterator[Diagnosis]:
    grace_s = workload.spec.get("terminationGracePeriodSeconds", 30)
    if 0 < grace_s <= (hook_s := max(map(hook_seconds, workload.containers))):
        longer = workload.nested({"terminationGracePeriodSeconds": hook_s + 30})
        yield Diagnosis(
            Severity.ADVICE,
            Cause.GRACE_PERIOD,
            f"the preStop hook of {workload.label} takes all of its grace period of {grace_s} s",
            workload.manifest,
            workload=workload.label,
            event="rollout",
            effect="it is killed before it can finish its calls",
            fix=Fix("lengthen the grace period", (patch_of(workload.manifest, longer),)),
        )
