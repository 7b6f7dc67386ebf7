"""Warnings about valid pods, pod templates and workloads.

Source: kubernetes pkg/registry/{apps,batch,core}/*/strategy.go, pkg/api/job/warnings.go.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.codec import Memo
from kactors.api.go_text import quoted
from kactors.api.meta import name_of
from kactors.api.names import is_dns1123_label
from kactors.api.objects import Object
from kactors.api.validation.addresses import address_warnings
from kactors.api.validation.containers import containers_with_paths
from kactors.api.validation.persistent_volume_claims import claim_spec_warnings, fraction_warnings
from kactors.api.validation.pod_annotations import (
    APP_ARMOR,
    SECCOMP,
    SECCOMP_OF_CONTAINER,
    profile_of_annotation,
)
from kactors.api.validation.scheduling import PREFERRED, REQUIRED
from kactors.api.validation.volume_warnings import DEPRECATED_LABELS, term_warnings, volume_warnings

_ANNOTATIONS: Final = {
    "scheduler.alpha.kubernetes.io/critical-pod": (
        'non-functional in v1.16+; use the "priorityClassName" field instead'
    ),
    "security.alpha.kubernetes.io/sysctls": (
        'non-functional in v1.11+; use the "sysctls" field instead'
    ),
    "security.alpha.kubernetes.io/unsafe-sysctls": (
        'non-functional in v1.11+; use the "sysctls" field instead'
    ),
}
_OF_SECCOMP: Final = 'non-functional in v1.27+; use the "seccompProfile" field instead'
APP_ARMOR_WARNING: Final = 'deprecated since v1.30; use the "appArmorProfile" field instead'
_NO_SELECTOR: Final = "a null labelSelector results in matching no pod"
_harmless: Final[Memo[bool]] = Memo()
"""Specs without a warning, unless annotations say otherwise."""


def name_warnings(obj: Object, used: str = "Pod names and hostnames") -> list[str]:
    """Return a warning about a name that is not a DNS label, although pod names derive from it."""
    faults = is_dns1123_label(name_of(obj))
    if not faults:
        return []
    why = f"this is used in {used}, which can result in surprising behavior"
    return [f"metadata.name: {why}; a DNS label is recommended: [{' '.join(faults)}]"]


def pod_warnings(pod: Object, old: Object | None) -> list[str]:
    """Return warnings about a new pod."""
    if old is not None:
        return []
    spec: Object = pod.get("spec") or {}
    warnings = name_warnings(pod, "the Pod's hostname")
    return warnings + _warnings(spec, pod.get("metadata") or {}, "")


def pod_status_warnings(pod: Object) -> list[str]:
    """Return warnings about the addresses of a pod."""
    status: Object = pod.get("status") or {}
    return [
        warning
        for name in ("podIPs", "hostIPs")
        for index, entry in enumerate(status.get(name) or ())
        for warning in address_warnings(f"status.{name}[{index}].ip", entry.get("ip") or "")
    ]


def template_warnings(template: Object | None, path: str) -> list[str]:
    """Return warnings about a pod template."""
    if template is None:
        return []
    return _warnings(template.get("spec") or {}, template.get("metadata") or {}, f"{path}.")


def _warnings(spec: Object, meta: Object, path: str) -> list[str]:
    """Return warnings about a spec and its annotations; a ``path`` must end in a dot."""
    annotations: Object = meta.get("annotations") or {}
    has_known_annotation = any(".kubernetes.io/" in name for name in annotations)
    key = None if has_known_annotation else _harmless.key_of_pod_spec(spec)
    if _harmless.get(key):
        return []
    warnings = _find_warnings(spec, annotations, path)
    if not warnings:
        _harmless.put(key, True)
    return warnings


def _find_warnings(spec: Object, annotations: Object, path: str) -> list[str]:
    inside = f"{path}spec"
    warnings = [
        f"{inside}.nodeSelector[{key}]: {DEPRECATED_LABELS[key]}"
        for key in spec.get("nodeSelector") or ()
        if key in DEPRECATED_LABELS
    ]
    if node := (spec.get("affinity") or {}).get("nodeAffinity"):
        warnings += _node_affinity_warnings(node, f"{inside}.affinity.nodeAffinity")
    for index, constraint in enumerate(spec.get("topologySpreadConstraints") or ()):
        field_path, key = (
            f"{inside}.topologySpreadConstraints[{index}]",
            constraint.get("topologyKey") or "",
        )
        if key in DEPRECATED_LABELS:
            warnings.append(f"{field_path}.topologyKey: {key} is {DEPRECATED_LABELS[key]}")
        if constraint.get("labelSelector") is None:
            warnings.append(f"{field_path}.labelSelector: {_NO_SELECTOR}")
    warnings += [
        f"{path}metadata.annotations[{key}]: {detail}"
        for key, detail in _ANNOTATIONS.items()
        if key in annotations
    ]
    if volumes := spec.get("volumes"):
        warnings += volume_warnings(volumes, f"{inside}.volumes")
    warnings += _lists(spec, inside)
    for name in ("memory", "ephemeral-storage"):
        warnings += fraction_warnings(spec.get("overhead") or {}, name, f"{inside}.overhead")
    containers = list(containers_with_paths(spec, inside))
    if annotations:
        warnings += _profiles(spec, containers, annotations, path)
    for field_path, container in containers:
        if "resources" in container:
            warnings += _fraction_warnings(container["resources"] or {}, f"{field_path}.resources")
        if len(variables := container.get("env") or ()) > 1:
            warnings += _hidden(variables, f"{field_path}.env")
    warnings += _ports(containers)
    if (spec.get("terminationGracePeriodSeconds") or 0) < 0:
        detail = "must be >= 0; negative values are invalid and will be treated as 1"
        warnings.append(f"{inside}.terminationGracePeriodSeconds: {detail}")
    return warnings + _affinity_and_addresses(spec, inside)


def _node_affinity_warnings(affinity: Object, path: str) -> list[str]:
    warnings = []
    for index, term in enumerate((affinity.get(REQUIRED) or {}).get("nodeSelectorTerms") or ()):
        warnings += term_warnings(term, f"{path}.{REQUIRED}.nodeSelectorTerms[{index}]")
    for index, preferred in enumerate(affinity.get(PREFERRED) or ()):
        field_path = f"{path}.{PREFERRED}[{index}].preference"
        warnings += term_warnings(preferred.get("preference") or {}, field_path, values=True)
    return warnings


def _lists(spec: Object, path: str) -> list[str]:
    """Return warnings about duplicate or empty list items."""
    warnings = []
    for name, key in (("hostAliases", "ip"), ("imagePullSecrets", "name")):
        values = [item.get(key) or "" for item in spec.get(name) or ()]
        warnings += [
            f"{path}.{name}[{index}].{key}: duplicate {key} {quoted(value)}"
            for index, value in enumerate(values)
            if value in values[:index]
        ]
        if name == "imagePullSecrets":
            warnings += [
                f'{path}.{name}[{index}].name: invalid empty name ""'
                for index, value in enumerate(values)
                if not value
            ]
    return warnings


def _fraction_warnings(resources: Object, path: str) -> list[str]:
    return [
        warning
        for name in ("memory", "ephemeral-storage")
        for kind in ("limits", "requests")
        for warning in fraction_warnings(resources.get(kind) or {}, name, f"{path}.{kind}")
    ]


def _profiles(
    spec: Object, containers: Sequence[tuple[str, Object]], annotations: Object, path: str
) -> list[str]:
    """Return warnings about security profiles in deprecated annotations."""
    context: Object = spec.get("securityContext") or {}
    field_path = f"{path}metadata.annotations"
    warnings = []
    if SECCOMP in annotations and not context.get("seccompProfile"):
        warnings.append(f"{field_path}[{SECCOMP}]: {_OF_SECCOMP}")
    for _, container in containers:
        name, own = container.get("name") or "", container.get("securityContext") or {}
        key = f"{SECCOMP_OF_CONTAINER}{name}"
        if key in annotations and not own.get("seccompProfile"):
            warnings.append(f"{field_path}[{key}]: {_OF_SECCOMP}")
        key = f"{APP_ARMOR}{name}"
        if not path or key not in annotations or own.get("appArmorProfile"):
            continue  # `Strategy.early_warnings` has those of pods
        wanted = profile_of_annotation(annotations[key])
        if wanted is None or wanted != context.get("appArmorProfile"):
            warnings.append(f"{field_path}[{key}]: {APP_ARMOR_WARNING}")
    return warnings


def _hidden(variables: Sequence[Object], path: str) -> list[str]:
    """Return warnings about environment variables that hide an earlier definition."""
    warnings = []
    names: set[str] = set()
    for index, variable in enumerate(variables):
        name, value = variable.get("name") or "", variable.get("value") or ""
        reference = f"$({name})"
        if name in names and (
            variable.get("valueFrom") is not None or value == reference or reference not in value
        ):
            detail = "which may be dropped when using apply"
            hidden = f"hides previous definition of {quoted(name)}, {detail}"
            warnings.append(f"{path}[{index}]: {hidden}")
        names.add(name)
    return warnings


def _ports(containers: Sequence[tuple[str, Object]]) -> list[str]:
    """Return warnings about duplicate container ports, or ports that may overlap."""
    ports = [
        (f"{path}.ports[{index}]", port)
        for path, container in containers
        for index, port in enumerate(container.get("ports") or ())
    ]
    warnings = []
    for position, (path, port) in enumerate(ports):
        if port.get("hostIP") and not port.get("hostPort"):
            shown = " ".join(
                f"{name[0].upper()}{name[1:]}:{port.get(name) or empty}"
                for name, empty in _OF_PORTS.items()
            )
            warnings.append(f"{path}: hostIP set without hostPort: {{{shown}}}")
        if position:
            warnings += [
                f"{path}: {kind} port definition with {other}"
                for other, known in ports[:position]
                if (kind := _collision(port, known))
            ]
    names: dict[str, str] = {}
    for path, port in ports:
        name = port.get("name")
        if name and name in names:
            other = names[name]
            detail = f"services and probes that select ports by name will use {other}"
            warnings.append(f"{path}: duplicate port name {quoted(name)} with {other}, {detail}")
        elif name:
            names[name] = path
    return warnings


_OF_PORTS: Final = {"name": "", "hostPort": 0, "containerPort": 0, "protocol": "", "hostIP": ""}


def _collision(port: Object, known: Object) -> str:
    """Return how two ports overlap; empty if they do not."""
    if any(port.get(name) != known.get(name) for name in ("containerPort", "protocol")):
        return ""
    address, other = port.get("hostIP") or "", known.get("hostIP") or ""
    number, another = port.get("hostPort") or 0, known.get("hostPort") or 0
    if (address, number) == (other, another):
        return "duplicate"
    if not number or not another:
        return "overlapping"
    return "dangerously ambiguous" if number == another and not (address and other) else ""


def _affinity_and_addresses(spec: Object, path: str) -> list[str]:
    warnings = []
    for kind in ("podAffinity", "podAntiAffinity"):
        affinity: Object = (spec.get("affinity") or {}).get(kind) or {}
        field_path = f"{path}.affinity.{kind}"
        warnings += [
            f"{field_path}.{REQUIRED}[{index}].labelSelector: {_NO_SELECTOR}"
            for index, term in enumerate(affinity.get(REQUIRED) or ())
            if term.get("labelSelector") is None
        ]
        warnings += [
            f"{field_path}.{PREFERRED}[{index}].podAffinityTerm.labelSelector: {_NO_SELECTOR}"
            for index, preferred in enumerate(affinity.get(PREFERRED) or ())
            if (preferred.get("podAffinityTerm") or {}).get("labelSelector") is None
        ]
    for index, server in enumerate((spec.get("dnsConfig") or {}).get("nameservers") or ()):
        warnings += address_warnings(f"{path}.dnsConfig.nameservers[{index}]", server)
    for index, alias in enumerate(spec.get("hostAliases") or ()):
        warnings += address_warnings(f"{path}.hostAliases[{index}].ip", alias.get("ip") or "")
    return warnings


_MANY, _MANY_AT_ONCE = 100_000, 10_000
_TEMPLATE: Final = "spec.template"


def _is_new(obj: Object, old: Object | None) -> bool:
    """Return whether an object is new, or its spec has changed."""
    if old is None:
        return True
    generations = [(version.get("metadata") or {}).get("generation") for version in (obj, old)]
    return generations[0] != generations[1]


def daemon_set_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return warnings about the template of a workload."""
    if not _is_new(obj, old):
        return []
    return template_warnings((obj.get("spec") or {}).get("template"), _TEMPLATE)


def workload_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return warnings about a workload's template, and about its name, which pod names contain."""
    named = name_warnings(obj) if old is None else []
    return named + daemon_set_warnings(obj, old)


def pod_template_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return warnings about a PodTemplate."""
    return template_warnings(obj.get("template"), "template") if _is_new(obj, old) else []


def stateful_set_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return warnings about a StatefulSet's template, claims and revision history limit."""
    spec: Object = obj.get("spec") or {}
    warnings = daemon_set_warnings(obj, old)
    for index, claim in enumerate(spec.get("volumeClaimTemplates") or ()):
        field_path = f"spec.volumeClaimTemplates[{index}]{'' if old is None else '.Spec'}"
        warnings += claim_spec_warnings(claim.get("spec") or {}, field_path)
    if (spec.get("revisionHistoryLimit") or 0) < 0:
        detail = "a negative value retains all historical revisions; a value >= 0 is recommended"
        warnings.append(f"spec.revisionHistoryLimit: {detail}")
    return warnings


def _job_spec_warnings(spec: Object, path: str) -> list[str]:
    warnings = []
    many = (spec.get("completions") or 0) > _MANY and (spec.get("parallelism") or 0) > _MANY_AT_ONCE
    if spec.get("completionMode") == "Indexed" and many:
        warnings.append(
            f"{path}: In Indexed Jobs with a number of completions higher than 10^5 and a "
            "parallelism higher than 10^4, Kubernetes might not be able to track completedIndexes "
            "when a big number of indexes fail"
        )
    return warnings + template_warnings(spec.get("template"), f"{path}.template")


def job_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return warnings about a Job."""
    warnings = name_warnings(obj) if old is None else []
    return warnings + (
        _job_spec_warnings(obj.get("spec") or {}, "spec") if _is_new(obj, old) else []
    )


def cron_job_warnings(obj: Object, old: Object | None) -> list[str]:
    """Return warnings about a CronJob, for example a time zone within its schedule."""
    spec: Object = obj.get("spec") or {}
    warnings = name_warnings(obj) if old is None else []
    if _is_new(obj, old):
        job: Object = (spec.get("jobTemplate") or {}).get("spec") or {}
        warnings += _job_spec_warnings(job, "spec.jobTemplate.spec")
    if old is not None and "TZ" in (spec.get("schedule") or ""):
        docs = "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/"
        warnings.append(
            "cannot use TZ or CRON_TZ in spec.spec.schedule, use timeZone instead, see "
            f"{docs} for more details"
        )
    return warnings
