"""PodSecurity: enforces the Pod Security Standards that a namespace's labels select.

The label ``enforce`` refuses pods. The label ``warn`` sends warnings to the client, and ``audit``
annotates audit events; both also apply to workloads. A request that sets a stricter level gets
warnings about existing pods that violate it.

Source: ``staging/src/k8s.io/pod-security-admission/admission`` of Kubernetes.
"""

import re
from collections.abc import Iterable, Mapping
from typing import ClassVar, Final, NamedTuple

import attrs

from kactors.api.errors import Invalid
from kactors.api.features import MINOR, PATCHES
from kactors.api.field_errors import FieldError, aggregate, invalid
from kactors.api.meta import annotations_of, labels_of, name_of, owners_of
from kactors.api.objects import Object, field
from kactors.api.pod_security import LEVELS, pod_security_violations
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.cache.watchers import Scope
from kactors.interpreter import classes

_PREFIX: Final = "pod-security.kubernetes.io/"
MODES: Final = ("enforce", "audit", "warn")
VERSION: Final = re.compile(r"latest|v1\.(0|[1-9][0-9]*)")
_TEMPLATES: Final = {
    "podtemplates": ("template",),
    "replicationcontrollers": ("spec", "template"),
    "replicasets.apps": ("spec", "template"),
    "deployments.apps": ("spec", "template"),
    "statefulsets.apps": ("spec", "template"),
    "daemonsets.apps": ("spec", "template"),
    "jobs.batch": ("spec", "template"),
    "cronjobs.batch": ("spec", "jobTemplate", "spec", "template"),
}


#: Subresources of pods that change nothing which the standards are about.
_IGNORED: Final = frozenset(("binding", "eviction", "status"))
#: Pods that are examined when a namespace's level changes.
_PODS_MAX: Final = 3000


class Standard(NamedTuple):
    """A level and a version of the Pod Security Standards."""

    level: str = "privileged"
    version: str = "latest"

    def __str__(self) -> str:
        return f'"{self.level}:{self.version}"'

    def is_stricter_than(self, other: "Standard") -> bool:
        """Return whether the level is a stricter one."""
        return LEVELS.index(self.level) > LEVELS.index(other.level)

    def violations(self, pod: Object, minor: int = MINOR) -> list[str]:
        """Return the violations of a pod or a pod template, as far as a release knows the rules."""
        newest = max(minor, min(PATCHES))
        wanted = newest if self.version == "latest" else int(self.version.removeprefix("v1."))
        return pod_security_violations(
            self.level,
            pod.get("spec") or {},
            version=f"v1.{min(wanted, newest)}",
            annotations=annotations_of(pod),
        )


class Policy(NamedTuple):
    """The standards of a namespace, one for each mode."""

    enforce: Standard = Standard()
    audit: Standard = Standard()
    warn: Standard = Standard()

    @property
    def is_privileged(self) -> bool:
        """True if no mode restricts pods."""
        return all(standard.level == "privileged" for standard in self)


@classes.frozen(kw_only=True)
class PodSecurityConfiguration:
    """The configuration of the plugin.

    Attributes:
        defaults: the standards of namespaces without labels.
        usernames: the users who may create any pods.
        namespaces: the namespaces that may have any pods.
        runtime_classes: the RuntimeClasses whose pods are not checked.
    """

    defaults: Policy = attrs.Factory(Policy)
    usernames: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()
    runtime_classes: tuple[str, ...] = ()


class PodSecurity(Plugin):
    """The admission plugin PodSecurity."""

    configuration: ClassVar[PodSecurityConfiguration] = PodSecurityConfiguration()
    operations: ClassVar[tuple[Operation, ...]] = (Operation.CREATE, Operation.UPDATE)
    resources = frozenset(
        {"namespaces", "pods", "pods/ephemeralcontainers", "pods/resize", *_TEMPLATES}
    )

    async def validate(self, request: AdmissionRequest) -> None:
        """Check a pod, the pod template of a workload, or the labels of a namespace.

        Raises:
            Forbidden: the pod violates the enforced standard.
            Invalid: a label of the namespace has an unknown level or version.
        """
        exempt = self.configuration
        if request.is_on("", "namespaces"):
            if faults := _label_faults(request):
                raise Invalid("Namespace", request.name, faults)
            request.warnings += self._about_namespace(request)
            return
        is_pod = request.resource.qualified_name == "pods"
        if is_pod and request.old is not None and not _is_significant(request):
            return
        path = () if is_pod else _TEMPLATES[request.resource.qualified_name]
        pod: Object = field(request.new, *path, default={})
        for name, names, reason in (
            (request.namespace, exempt.namespaces, "namespace"),
            (request.user.name, exempt.usernames, "user"),
            (field(pod, "spec", "runtimeClassName"), exempt.runtime_classes, "runtimeClass"),
        ):
            if name in names:
                request.note(f"{_PREFIX}exempt", reason)
                return
        namespace = await self.find("namespaces", "", request.namespace)
        labels = {} if namespace is None else labels_of(namespace)
        policy = self._policy(labels)
        if is_pod:
            request.note(
                f"{_PREFIX}enforce-policy", f"{policy.enforce.level}:{policy.enforce.version}"
            )
        if policy.is_privileged:
            return
        if request.notes is not None:
            _note_violations(request, pod, policy.audit, labels)
        if is_pod and (violations := policy.enforce.violations(pod, request.resource.minor)):
            raise request.refusal(f"violates PodSecurity {policy.enforce}: {', '.join(violations)}")
        if violations := policy.warn.violations(pod, request.resource.minor):
            request.warnings.append(
                f"would violate PodSecurity {policy.warn}: {', '.join(violations)}"
            )

    def _policy(self, labels: Mapping[str, str]) -> Policy:
        """Return the standards that a namespace's labels select.

        An invalid label selects the strictest level to enforce, and none for the other modes.

        Source: ``staging/src/k8s.io/pod-security-admission/api/helpers.go``, `PolicyToEvaluate`.
        """
        if not any(name.startswith(_PREFIX) for name in labels):
            return self.configuration.defaults
        standards = []
        for mode, default in zip(MODES, self.configuration.defaults, strict=True):
            level = labels.get(f"{_PREFIX}{mode}", default.level)
            if level not in LEVELS:
                level = "restricted" if mode == "enforce" else "privileged"
            version = labels.get(f"{_PREFIX}{mode}-version", default.version)
            standards.append(Standard(level, version if VERSION.fullmatch(version) else "latest"))
        enforced, audited, warned = standards
        is_valid = labels.get(f"{_PREFIX}enforce") in LEVELS
        if f"{_PREFIX}warn" not in labels and is_valid and enforced.is_stricter_than(warned):
            version = warned.version if f"{_PREFIX}warn-version" in labels else enforced.version
            warned = Standard(enforced.level, version)
        return Policy(enforced, audited, warned)

    def _about_namespace(self, request: AdmissionRequest) -> list[str]:
        """Return warnings for labels without effect, or for pods that violate a new level."""
        labels = labels_of(request.new)
        policy, standard = self._policy(labels), self._policy(labels).enforce
        if request.old is not None:
            before = self._policy(labels_of(request.old)).enforce
            changed = standard.version != before.version and standard.level != "privileged"
            if not (standard.is_stricter_than(before) or changed):
                return []
        if request.shown_namespace in self.configuration.namespaces:
            return self._ignored(request.shown_namespace, policy, labels)
        return [] if request.old is None else self._about_pods(request, standard)

    def _ignored(self, name: str, policy: Policy, labels: Mapping[str, str]) -> list[str]:
        """Return a warning if an exempt namespace has labels that select a standard.

        Source: `exemptNamespaceWarning`.
        """
        if policy.is_privileged or policy == self.configuration.defaults:
            return []
        modes = ", ".join(
            f"{mode}={standard.level}:{standard.version}"
            for mode, standard in zip(MODES, policy, strict=True)
            if standard.level != "privileged"
            and not labels.keys().isdisjoint((f"{_PREFIX}{mode}", f"{_PREFIX}{mode}-version"))
        )
        exemption = f'namespace "{name}" is exempt from Pod Security, and the policy ({modes})'
        return [f"{exemption} will be ignored"]

    def _about_pods(self, request: AdmissionRequest, standard: Standard) -> list[str]:
        """Return warnings for existing pods that violate the new level of their namespace."""
        entries = self.backend.caches.of("", "pods").select(Scope(request.name))
        pods = _most_telling(
            entry.object
            for entry in entries
            if field(entry.object, "spec", "runtimeClassName")
            not in self.configuration.runtime_classes
        )
        names: dict[str, list[str]] = {}
        for pod in pods[:_PODS_MAX]:
            if violations := standard.violations(pod, request.resource.minor):
                reasons = ", ".join(violation.partition(" (")[0] for violation in violations)
                names.setdefault(reasons, []).append(name_of(pod))
        warnings = []
        if len(pods) > _PODS_MAX:
            warnings.append(
                f"new PodSecurity enforce level only checked against the first {_PODS_MAX} of "
                f"{len(pods)} existing pods"
            )
        if names:
            warnings.append(
                f'existing pods in namespace "{request.name}" violate the new PodSecurity enforce '
                f"level {standard}"
            )
        return warnings + sorted(
            f"{_shown(pod_names)}: {reasons}" for reasons, pod_names in names.items()
        )


def _note_violations(
    request: AdmissionRequest, pod: Object, audited: Standard, labels: dict[str, str]
) -> None:
    """Annotate the audit events with a pod's violations and with errors in the labels."""
    if faults := _faults_of(labels, {}):
        request.note(f"{_PREFIX}error", f"Failed to parse policy: {aggregate(faults)}")
    if violations := audited.violations(pod, request.resource.minor):
        message = f"would violate PodSecurity {audited}: {', '.join(violations)}"
        request.note(f"{_PREFIX}audit-violations", message)


def _shown(names: list[str]) -> str:
    """Return the first of several pod names, and the number of the others."""
    others = len(names) - 1
    if others == 0:
        return min(names)
    if others == 1:
        return f"{min(names)} (and 1 other pod)"
    return f"{min(names)} (and {others} other pods)"


def _most_telling(pods: Iterable[Object]) -> list[Object]:
    """Return pods in the order in which to check them: first one of each controller."""
    seen: set[str] = set()
    first, others = [], []
    for pod in pods:
        owner = next((owner for owner in owners_of(pod) if owner.get("controller")), None)
        if owner is not None and owner["uid"] in seen:
            others.append(pod)
            continue
        first.append(pod)
        if owner is not None:
            seen.add(owner["uid"])
    return first + others


def _is_significant(request: AdmissionRequest) -> bool:
    """Return whether an update changes the images or containers of a pod.

    The standards depend on nothing else that can change. Source: `isSignificantPodUpdate`.
    """
    return request.subresource not in _IGNORED and _container_images(
        request.new
    ) != _container_images(request.existing)


def _container_images(pod: Object) -> list[list[tuple[str, str]]]:
    return [
        [
            (
                container["name"] if kind == "ephemeralContainers" else "",
                container.get("image") or "",
            )
            for container in field(pod, "spec", kind, default=())
        ]
        for kind in ("containers", "initContainers", "ephemeralContainers")
    ]


def _label_faults(request: AdmissionRequest) -> list[FieldError]:
    """Return errors for the invalid labels that a request sets on a namespace."""
    before = {} if request.old is None else labels_of(request.old)
    return _faults_of(labels_of(request.new), before)


def _faults_of(labels: dict[str, str], before: dict[str, str]) -> list[FieldError]:
    """Return errors for the invalid labels that differ from those before.

    Source: ``staging/src/k8s.io/pod-security-admission/api/helpers.go``, `PolicyToEvaluate`.
    """
    faults = []
    for mode in MODES:
        key = f"{_PREFIX}{mode}"
        level, version = labels.get(key), labels.get(f"{key}-version")
        if level is not None and level not in LEVELS and level != before.get(key):
            detail = f"must be one of {', '.join(LEVELS)}"
            faults.append(invalid(f"metadata.labels[{key}]", level, detail))
        if version is None or version == before.get(f"{key}-version"):
            continue
        if not VERSION.fullmatch(version):
            label_path = f"metadata.labels[{key}-version]"
            faults.append(invalid(label_path, version, 'must be "latest" or "v1.x"'))
    return faults
