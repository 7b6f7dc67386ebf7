"""Turns the user's objects into a release that can be installed in an empty cluster.

Objects are validated as by an API server. Those that need software which does not run here are
left out, and those that the release expects to exist are made up. Both are reported.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

import attrs

from kactors.api.errors import ApiError, UnknownKind
from kactors.api.meta import annotations_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.pod_counts import initial_pods
from kactors.api.redaction import Redactor
from kactors.api.registry import REGISTRY
from kactors.api.releases import find_removed, public_registry
from kactors.api.resource import Resource
from kactors.api.schema.conform import conform
from kactors.plain_text import listed
from kactors.resilience.release import STAND_IN, Release, identity_of, keeps_running, template_of
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import leaves_of
from kactors.scenario.script.helm import HOOK, phases_of
from kactors.whatif.kinds import is_known, modernised

#: Each event runs in a cluster of its own, and again for each patch. At these sizes that is slow.
_PODS_MAX: Final = 2_000
_WORKLOADS_MAX: Final = 300
_OBJECTS_MAX: Final = 5_000
#: Set by an API server; files that were saved with ``kubectl get`` have them.
_SERVER_FIELDS: Final = (
    "uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "selfLink",
    "ownerReferences", "finalizers",
)  # fmt: skip
#: Fields that the API server fills in before it validates an object.
_COMPLETED: Final = {
    "Job": ("spec.selector", "spec.template.metadata.labels"),
    "Service": ("spec.clusterIP", "spec.ipFamil", "spec.healthCheckNodePort"),
    "CustomResourceDefinition": ("status.",),
}
#: Kinds that only a running program gives a meaning to, and what is not tested without them.
_NEEDS_PROGRAM: Final = {
    "APIService": "aggregated APIs were not called",
}
_NOT_TESTED: Final = {
    "Node": "Nodes among the manifests were ignored (give them with --cluster)",
}
_BUILT_IN: Final = {
    ("PriorityClass", "", "system-cluster-critical"),
    ("PriorityClass", "", "system-node-critical"),
    *(("Namespace", "", name) for name in ("default", "kube-system", "kube-public")),
}
#: The fields of a pod spec that name a ConfigMap or a Secret.
_REFERENCES: Final = {
    "configMap": "ConfigMap", "configMapRef": "ConfigMap", "configMapKeyRef": "ConfigMap",
    "secret": "Secret", "secretRef": "Secret", "secretKeyRef": "Secret",
}  # fmt: skip


@attrs.frozen
class Intake:
    """A release, and the differences between it and the user's objects.

    Attributes:
        given: the user's objects, as they were read, but with their namespaces.
        warnings: a sentence for each part that is left out.
        assumptions: a sentence for each kind of object that was made up.
        has_custom_resources: whether some objects are of kinds that an operator defines.
    """

    release: Release
    given: tuple[Object, ...]
    warnings: tuple[str, ...]
    assumptions: tuple[str, ...]
    has_custom_resources: bool


def take_in(
    objects: Iterable[Object], *, namespace: str, minor: int, has_programs: bool = False
) -> Intake:
    """Validate objects, and return them as a release.

    Args:
        namespace: the namespace of objects without one.
        minor: the release of Kubernetes.
        has_programs: whether some containers are real programs, which may need CRDs and Jobs.

    Raises:
        InvalidScenario: an API server would refuse an object, or the release is too large.
    """
    given: dict[tuple[str, str, str], Object] = {}
    kept: dict[tuple[str, str, str], Object] = {}
    left_out: dict[str, list[str]] = {}
    workloads, defined = set(), False
    for original in objects:
        is_old = _is_old_version(original, minor)
        if is_old and not is_known(original["apiVersion"], original["kind"]):
            name = f"{original['kind']} {name_of(original)}"
            left_out.setdefault("objects in old API versions were left out", []).append(name)
            continue
        obj = modernised(original) if is_old else original
        resource = _resource_of(obj)
        located = _in_namespace(obj, namespace, resource is None or resource.namespaced)
        name, identity = f"{obj['kind']} {name_of(obj)}", identity_of(located)
        if identity in given and (phases_of(located) or phases_of(given[identity])):
            located = _joined_hooks(given[identity], located)
        elif identity in given:
            left_out.setdefault(
                "of several objects with the same name, the last one was used", []
            ).append(name)
        given[identity] = located
        if resource is not None:
            located, unknown = validated(located, resource, minor)
            if unknown:
                paths = [f"{path} of {name}" for path in unknown]
                left_out.setdefault("unknown fields were dropped", []).extend(paths)
        reason = _why_left_out(located, resource, has_programs, has_definitions=defined)
        if reason is None:
            kept[identity] = located
            defined = defined or obj["kind"] == "CustomResourceDefinition"
            if resource is not None and keeps_running(located):
                workloads.add(identity)
            _check_count(len(workloads), _WORKLOADS_MAX, "workloads")
            _check_count(len(kept), _OBJECTS_MAX, "objects")
        elif reason:
            left_out.setdefault(reason, []).append(name)
    missing = _missing_objects(list(kept.values()))
    names = [f"{obj['kind']} {name_of(obj)}" for obj in missing if obj["kind"] != "Namespace"]
    unused = tuple(obj for identity, obj in given.items() if identity not in kept)
    release = Release((*missing, *kept.values()), left_out=unused)
    _check_pods(release)
    return Intake(
        release,
        tuple(given.values()),
        tuple(f"{reason}: {listed(names)}" for reason, names in left_out.items()),
        (f"These objects exist, though the manifests lack them: {listed(names)}.",)
        if names
        else (),
        release.has_operator,
    )


def _joined_hooks(first: Object, second: Object) -> Object:
    """Return one object for two of the same name that Helm creates at different times."""
    phases = [*phases_of(first), *phases_of(second)]
    obj = min((second, first), key=lambda twin: (bool(phases_of(twin)), _is_never_run(twin)))
    marks = {HOOK: ",".join(dict.fromkeys(phases))} if phases_of(obj) else {}
    if not marks and "pre-install" in phases and not template_of(obj):
        marks = {STAND_IN: "true"}  # which exists before the hooks, and afterwards
    return {**obj, "metadata": {**obj["metadata"], "annotations": annotations_of(obj) | marks}}


def _is_never_run(obj: Object) -> bool:
    """Return whether an object is a hook of tests or of the release's deletion only."""
    phases = phases_of(obj)
    return bool(phases) and not any(
        p.endswith(("-install", "-upgrade", "-rollback")) for p in phases
    )


def _check_count(count: int, most: int, noun: str) -> None:
    if count > most:
        raise InvalidScenario(
            f"the release has more {noun} than the limit of {most:,}: check a part of it at a time"
        )


def _check_pods(release: Release) -> None:
    pods = {workload.label: workload.replicas for workload in release.workloads}
    jobs = (*release.of_kind("Job"), *release.of_kind("CronJob"))
    pods |= {f"{job['kind']} {name_of(job)}": initial_pods(job) for job in jobs}
    if (total := sum(pods.values())) > _PODS_MAX:
        label = max(pods, key=pods.__getitem__)
        raise InvalidScenario(
            f"the release asks for {total:,} pods ({label} for {pods[label]:,}), and the limit is "
            f"{_PODS_MAX:,}: give fewer replicas for this check"
        )


def validated(obj: Object, resource: Resource, minor: int) -> tuple[Object, Sequence[str]]:
    """Return an object with its defaults, and the paths of the fields that its kind lacks.

    Raises:
        InvalidScenario: an API server would refuse it.
    """
    metadata = {key: value for key, value in obj["metadata"].items() if key not in _SERVER_FIELDS}
    plain = {key: value for key, value in obj.items() if key != "status"} | {"metadata": metadata}
    try:
        conformed = conform(resource.schema, plain, minor)
        resource.strategy.default(conformed.obj)
        errors = map(str, resource.strategy.validate(conformed.obj))
        faults = [text for text in errors if not text.startswith(_COMPLETED.get(obj["kind"], ()))]
    except ApiError as problem:
        faults = [str(problem)]
    if faults:
        text = Redactor(obj).mask("; ".join(faults[:5]))
        raise InvalidScenario(f"{obj['kind']} {name_of(obj)} is invalid: {text}")
    if keeps_running(conformed.obj) and obj["spec"].get("replicas") is None:
        conformed.obj["spec"].pop("replicas", None)  # an upgrade resets only a given number
    if obj["kind"] == "Service":
        _forget_addresses(conformed.obj.setdefault("spec", {}))
    return conformed.obj, [*map(Redactor(obj).mask, conformed.unknown)] if conformed.unknown else []


def _forget_addresses(spec: Object) -> None:
    """Remove the addresses of a Service, which belong to the range of another cluster."""
    for key in ("clusterIPs", "ipFamilies", "ipFamilyPolicy"):
        spec.pop(key, None)
    if spec.get("clusterIP") != "None":
        spec.pop("clusterIP", None)


def _is_old_version(obj: Object, minor: int) -> bool:
    """Return whether an object has a version that was removed only after a release."""
    try:
        public_registry(minor).of_object(obj)
    except UnknownKind:
        return False
    return find_removed(obj["apiVersion"], obj["kind"]) is not None


def _resource_of(obj: Object) -> Resource | None:
    """Return the resource of a built-in kind; None for a custom one.

    Raises:
        InvalidScenario: the kind or its version does not exist in a built-in group.
    """
    try:
        return REGISTRY.of_object(obj)
    except UnknownKind:
        pass
    if removed := find_removed(obj["apiVersion"], obj["kind"]):
        raise InvalidScenario(
            f"{obj['kind']} {name_of(obj)} has the removed version {obj['apiVersion']}. "
            f"{removed[1]}"
        )
    group = obj["apiVersion"].rpartition("/")[0]
    if "." in group and not any(resource.group == group for resource in REGISTRY):
        return None
    versions = [other.api_version for other in REGISTRY if other.kind == obj["kind"]]
    hint = f"its apiVersion is {versions[0]}" if versions else "check the spelling of both"
    raise InvalidScenario(
        f"{name_of(obj)}: there is no kind {obj['kind']} in {obj['apiVersion']}; {hint}"
    )


def as_stored(obj: Object, namespace: str) -> Object:
    """Return an object with the namespace that it gets, if its kind has namespaces."""
    try:
        return _in_namespace(obj, namespace, REGISTRY.of_object(obj).namespaced)
    except UnknownKind:
        return _in_namespace(obj, namespace, True)


def _in_namespace(obj: Object, namespace: str, namespaced: bool) -> Object:
    metadata = {key: value for key, value in obj["metadata"].items() if key != "namespace"}
    if namespaced:
        metadata["namespace"] = obj["metadata"].get("namespace") or namespace
    return {**obj, "metadata": metadata}


def _why_left_out(
    obj: Object, resource: Resource | None, has_programs: bool, *, has_definitions: bool
) -> str | None:
    """Return why an object is not installed: empty if that makes no difference, None if it is."""
    kind = obj["kind"]
    if resource is None:
        if has_programs and has_definitions:
            return None
        return "custom resources had no operator, so whatever it would create was not tested"
    if _is_never_run(obj):
        return ""
    if kind in _NOT_TESTED:
        return _NOT_TESTED[kind]
    if has_programs or keeps_running(obj):
        return None
    return "" if kind == "CustomResourceDefinition" else _NEEDS_PROGRAM.get(kind)


# -- objects that the release expects to exist -----------------------------------------------------


def _missing_objects(objects: Sequence[Object]) -> list[Object]:
    """Return a stand-in for each object that the given ones name and do not contain."""
    present = {*map(identity_of, objects), *_BUILT_IN}
    missing: dict[tuple[str, str, str], Object] = {}
    for obj in objects:
        namespaces = [_new("Namespace", namespace_of(obj))] if namespace_of(obj) else []
        for stand_in in (*namespaces, *needs_of(obj)):
            if identity_of(stand_in) not in present:
                known = missing.setdefault(identity_of(stand_in), stand_in)
                known.get("data", {}).update(stand_in.get("data", {}))
    return list(missing.values())


def needs_of(obj: Object) -> Iterator[Object]:
    """Yield a stand-in for each object that the pods of an object need."""
    if (template := template_of(obj)) is None:
        return
    spec, namespace = template["spec"], namespace_of(obj)
    templates = list(map(name_of, obj["spec"].get("volumeClaimTemplates") or ()))
    account = spec.get("serviceAccountName") or spec.get("serviceAccount") or "default"
    if account != "default":
        yield _new("ServiceAccount", account, namespace)
    if name := spec.get("priorityClassName"):
        yield _new("PriorityClass", name, group="scheduling.k8s.io/", value=1000)
    if name := spec.get("runtimeClassName"):
        yield _new("RuntimeClass", name, group="node.k8s.io/", handler="runc")
    for volume in spec.get("volumes") or ():
        name = field(volume, "persistentVolumeClaim", "claimName")
        if name and volume["name"] not in templates:
            # Shared, because a finding must not rest on a property of a made-up object.
            claim = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1"}}}
            yield _new("PersistentVolumeClaim", name, namespace, spec=claim)
    for kind, name, keys in references_in(spec):
        yield _new(kind, name, namespace, data=dict.fromkeys(keys, "MQ=="))


def references_in(spec: Object) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the kind, the name and the keys of each ConfigMap and Secret that a pod spec needs."""
    for path, source in leaves_of(spec):
        kind = _REFERENCES.get(str(path[-1]))
        if kind and isinstance(source, dict) and not source.get("optional"):
            name = source.get("name") or source.get("secretName")
            keys = [item["key"] for item in (source, *source.get("items", ())) if "key" in item]
            if name and name != "kube-root-ca.crt":
                yield kind, name, keys


def _new(kind: str, name: str, namespace: str = "", group: str = "", **fields: Any) -> Object:
    metadata: Object = {"name": name, "annotations": {STAND_IN: "true"}}
    metadata |= {"namespace": namespace} if namespace else {}
    return {"apiVersion": f"{group}v1", "kind": kind, "metadata": metadata, **fields}
