"""Turns the user's objects into a release that can be installed in an empty cluster.

Objects are validated as by an API server. Those that need software which does not run here are
left out, and those that the release expects to exist are made up. Both are reported.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Final

import attrs

from kactors.api.dumps.kinds import is_known, modernised
from kactors.api.errors import ApiError
from kactors.api.features import MINOR
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object, deep_copy, field
from kactors.api.patch.apply.merge import find_fault
from kactors.api.patch.apply.shapes import shape_of
from kactors.api.pod_counts import initial_pods
from kactors.api.redaction import Redactor
from kactors.api.registry import REGISTRY
from kactors.api.releases import (
    FIELDS_SINCE,
    OLDEST_MINOR,
    find_removed,
    later_fields,
    public_registry,
)
from kactors.api.resource import Resource
from kactors.api.schema.conform import conform
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.custom_resources import CustomResources, is_custom, title_of
from kactors.resilience.inputs.release import (
    Identity,
    Release,
    identity_of,
    keeps_running,
    template_of,
)
from kactors.resilience.inputs.resource_table import Table
from kactors.resilience.inputs.rollouts import (
    as_deployment,
    holder_of,
    is_retired,
    is_rollout,
    unknown_strategy_fields,
)
from kactors.resilience.inputs.stand_ins import (
    assumptions_about,
    autoscalers_for,
    missing_objects,
    with_produced_keys,
)
from kactors.resilience.inputs.sync_rules import marked, sync_warnings, unmarked
from kactors.resilience.terms import INSTALL, Refusal, as_field
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_rendering import Deployer
from kactors.scenario.script.hooks import HOOK, SYNC_HOOK, is_synced, phases_of, sync_phases_of
from kactors.scenario.stand_ins import STAND_IN

#: Each event runs in a cluster of its own, and again for each patch. At these sizes that is slow.
_PODS_MAX: Final = 2_000
_WORKLOADS_MAX: Final = 300
_OBJECTS_MAX: Final = 5_000
#: Set by an API server; files that were saved with ``kubectl get`` have them.
_SERVER_FIELDS: Final = (
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "managedFields",
    "selfLink",
    "ownerReferences",
    "finalizers",
)
#: The versions of workloads that were removed before the oldest release that can be simulated.
_BEFORE_OLDEST: Final = re.compile(r"(apps|extensions)/v1beta[12]")
#: Kinds without which the rest of a chart can be tested, as their absence causes no finding.
_DISPENSABLE: Final = ("Ingress", "IngressClass", "CronJob", "RoleBinding", "ClusterRoleBinding")
_DROPPED: Final = (
    "unknown fields were dropped: {names}; correct their spelling and indentation, or remove them"
)
_AS_DEPLOYMENTS: Final = (
    "these Argo Rollouts were checked as Deployments, so their steps, analyses and switches of "
    "traffic were not simulated: {names}; test those in a real cluster"
)
_LEFT_OUT: Final = {
    "Node": "Nodes among the manifests were ignored (give them with --cluster): {names}",
    "APIService": "aggregated APIs were not called: {names}; test them in a real cluster",
}


class InvalidObjects(InvalidScenario):
    """No API server accepts some objects; ``refusals`` has all reasons."""

    def __init__(self, refusals: Sequence[Refusal]) -> None:
        super().__init__(refusals[0].text)
        self.refusals = refusals


@attrs.frozen
class Intake:
    """A release, and the differences between it and the user's objects.

    Attributes:
        given: the user's objects, as they were read, but with their namespaces.
        warnings: a sentence for each part that is left out.
        assumptions: a sentence for each kind of object that was made up.
        refusals: the reasons for which Helm fails, although the release can be tested.
        of_upgrade_hooks: those in hooks that an installation does not send to the API server.
        unknown_fields: the path of each field that was dropped, with its object.
    """

    release: Release
    given: tuple[Object, ...] = ()
    warnings: tuple[Notice, ...] = ()
    assumptions: tuple[str, ...] = ()
    refusals: tuple[Refusal, ...] = ()
    of_upgrade_hooks: tuple[Refusal, ...] = ()
    unknown_fields: tuple[tuple[Object, str], ...] = ()


def take_in(
    objects: Iterable[Object],
    *,
    namespace: str,
    minor: int,
    has_programs: bool = False,
    is_chart: bool = False,
    deployer: Deployer = Deployer.HELM,
    table: Table | None = None,
) -> Intake:
    """Validate objects, and return them as a release in today's API versions.

    Args:
        namespace: the namespace of objects without one.
        minor: the release of Kubernetes.
        has_programs: whether some containers are real programs, which may need CRDs and Jobs.
        is_chart: whether to collect refusals; otherwise a removed API version is an error.
        table: the effects of custom resources; by default the built-in ones.

    Raises:
        InvalidObjects: an API server would refuse an object.
        InvalidScenario: the release is too large.
    """
    table, objects = table or Table(), list(objects)
    reader, invalid = _Reader(namespace, minor, has_programs, is_chart, deployer, table), []
    for obj in objects:  # a custom resource may come before its CRD
        if has_programs and obj["kind"] == "CustomResourceDefinition" and not _is_never_run(obj):
            reader.groups.add(str(field(obj, "spec", "group")))
    objects = [marked(original, deployer) for original in objects]
    # A Rollout may take its pod template from an object that comes later.
    for obj in sorted(objects, key=is_rollout):
        try:
            reader.add(obj)
        except InvalidScenario as problem:
            if is_chart and _skips(obj, "-install", "-upgrade"):
                warning = Notice(
                    "invalid-hook",
                    "a hook that is not run here would fail: {names}; correct it before you deploy",
                )
                reader.note(warning, title_of(obj), str(problem))
            else:
                invalid.append(Refusal(INSTALL, obj, str(problem), detail="invalid"))
        _check_count(len(reader.workloads), _WORKLOADS_MAX, "workloads")
        _check_count(len(reader.kept) + len(invalid), _OBJECTS_MAX, "objects")
    later = [r for r in (*invalid, *reader.refusals) if is_chart and _skips(r.subject, "-install")]
    refusals = tuple(r for r in (*invalid, *reader.refusals) if r not in later)
    for _, obj, *_ in (refusal for refusal in invalid if refusal not in later):
        if not is_chart or obj["kind"] not in _DISPENSABLE or not reader.workloads:
            raise InvalidObjects(refusals)
    unused = tuple(obj for identity, obj in reader.given.items() if identity not in reader.kept)
    deployments = [obj for obj in reader.kept.values() if obj["kind"] == "Deployment"]
    custom = CustomResources((*unused, *deployments), table)
    kept = [*with_produced_keys([*reader.kept.values()], custom), *autoscalers_for(custom)]
    missing = missing_objects(kept, custom)
    release = Release((*missing, *kept), left_out=unused, table=table)
    notes = (
        Notice(
            note.code,
            note.replace("{names}", listed(names.values())),
            case="" if note in reader.strict else note.case,
            **note.fields,
            names=as_field(names),
        )
        for note, names in reader.notes.items()
    )
    _check_pods(release)
    return Intake(
        release,
        tuple(map(unmarked, (*reader.given.values(), *(refusal.subject for refusal in invalid)))),
        (*notes, *custom.warnings()),
        tuple(assumptions_about(missing, custom)),
        refusals,
        tuple(later),
        tuple(reader.unknown_fields),
    )


@attrs.define
class _Reader:
    """The objects so far, by their identities.

    Attributes:
        kept: those that are installed, with their defaults.
        notes: the names to which each warning applies, each with the text that stands for it.
        strict: the notes that apply to some name without a case.
        groups: the API groups of the installed CRDs.
    """

    namespace: str
    minor: int
    has_programs: bool
    is_chart: bool
    deployer: Deployer
    table: Table
    given: dict[Identity, Object] = attrs.field(factory=dict)
    kept: dict[Identity, Object] = attrs.field(factory=dict)
    workloads: set[Identity] = attrs.field(factory=set)
    notes: dict[Notice, dict[str, str]] = attrs.field(factory=dict)
    strict: set[Notice] = attrs.field(factory=set)
    refusals: list[Refusal] = attrs.field(factory=list)
    unknown_fields: list[tuple[Object, str]] = attrs.field(factory=list)
    groups: set[str] = attrs.field(factory=set)

    def add(self, original: Object) -> None:
        name = title_of(original)
        if (obj := self._converted(original)) is None:
            text = (
                "objects in old API versions were left out: {names}; convert them to a current "
                "version"
            )
            self.note(Notice("objects-left-out", text, reason="old-version"), name)
            return
        resource = _resource_of(obj)
        self._check_version(original, resource)
        obj = with_namespace(obj, self.namespace)
        identity, group = identity_of(obj), obj["apiVersion"].rpartition("/")[0]
        if not isinstance(identity[1], str):
            raise _invalid(obj, ["metadata.namespace must be a string: put it in quotes"])
        if resource is None:  # several groups have a Gateway, or a NetworkPolicy
            identity = (f"{obj['kind']}.{group}", *identity[1:])
        if identity in self.given and (phases_of(obj) or phases_of(self.given[identity])):
            obj = _joined_hooks(self.given[identity], obj)
        elif identity in self.given:
            text = (
                "of several objects with the same name, the last one was used: {names}; remove "
                "or rename the others"
            )
            case = "auxiliary" if obj == self.given[identity] else ""
            self.note(Notice("objects-left-out", text, case=case, reason="duplicate"), name)
            if obj["kind"] != "CustomResourceDefinition":
                self._refuse(obj, "is in the chart more than once", helm=3, detail="duplicate")
        given = obj
        if resource is not None:
            obj, unknown = validated(obj, resource, self.minor)
            self._check_fields(given, resource, unknown)
            self._note_later_fields(obj, name, resource)
        if is_rollout(obj) and group not in self.groups and not _is_never_run(obj):
            self._add_deployment_for(obj)
        self.given[identity] = given
        for warning in sync_warnings(obj, self.deployer):
            self.note(warning, name)
        # An operator may define further kinds at run time, but hardly those of other projects.
        is_defined = group in self.groups or bool(self.groups and not self.table.entry_of(obj))
        if _is_installed(obj, resource, self.has_programs, is_defined=is_defined):
            self.kept[identity] = obj
            if resource is not None and keeps_running(obj):
                self.workloads.add(identity)
        elif resource is not None and obj["kind"] in _LEFT_OUT and not _is_never_run(obj):
            text = _LEFT_OUT[obj["kind"]]
            self.note(Notice("objects-left-out", text, case="auxiliary", reason="kind"), name)

    def _add_deployment_for(self, rollout: Object) -> None:
        """Add a Deployment for a Rollout, unless its template is missing or its name is taken."""
        if (holder := holder_of(rollout, self.given.values())) is None:
            return
        retired = identity_of(holder) if is_retired(holder, rollout) else None
        deployment = as_deployment(rollout, holder)
        if (identity := identity_of(deployment)) in self.given and identity != retired:
            return
        resource = REGISTRY.of_object(deployment)
        deployment, unknown = validated(deployment, resource, self.minor)
        self._note_dropped(rollout, [*unknown, *unknown_strategy_fields(rollout)])
        if retired:
            self.kept.pop(retired, None)
        self.kept[identity] = deployment
        self.workloads.add(identity)
        self.note(Notice("rollout-as-deployment", _AS_DEPLOYMENTS), name_of(rollout))

    def note(self, warning: Notice, name: str, text: str = "") -> None:
        """Add a name to a warning, whose text has ``{names}`` in the place of their list."""
        self.notes.setdefault(warning, {})[name] = text or name
        if not warning.case:
            self.strict.add(warning)

    def _refuse(self, obj: Object, text: str, *, helm: int, detail: str) -> None:
        if self.is_chart and not is_synced(obj) and not _is_never_run(obj):
            title = f"{obj['kind']}/{name_of(obj)} {text}"
            self.refusals.append(Refusal(INSTALL, obj, title, helm=helm, detail=detail))

    def _note_dropped(self, obj: Object, paths: Sequence[str]) -> None:
        # Most of a CRD is a schema, whose unknown keywords say nothing about the workloads.
        case = "schema" if obj["kind"] == "CustomResourceDefinition" else ""
        for path in paths:
            self.note(Notice("fields-dropped", _DROPPED, case=case), f"{path} of {title_of(obj)}")
            if not _is_never_run(obj):
                self.unknown_fields.append((obj, path))

    def _check_fields(self, obj: Object, resource: Resource, unknown: Sequence[str]) -> None:
        """Report the fields that are dropped, and those that only server-side apply refuses."""
        self._note_dropped(obj, unknown)
        if obj["kind"] == "CustomResourceDefinition":  # most of it is a schema of any content
            return
        if unknown:
            self._refuse(
                obj, f"has the unknown field {listed(unknown)}", helm=4, detail=as_field(unknown)
            )
        elif self.is_chart and (fault := find_fault(shape_of(resource.schema), obj)):
            self._refuse(
                obj, f"cannot be applied: {' '.join(fault.split())}", helm=4, detail="apply"
            )

    def _note_later_fields(self, obj: Object, name: str, resource: Resource) -> None:
        warning = (
            f"these fields worked, although Kubernetes 1.{self.minor} lacks them: {{names}}; "
            "remove them, or choose a later --kubernetes"
        )
        for plural, part in {resource.plural: obj, "pods": template_of(obj)}.items():
            if part and plural in FIELDS_SINCE:
                for path, _ in later_fields(plural, part, self.minor):
                    self.note(Notice("field-of-later-release", warning), f"{path} of {name}")

    def _converted(self, obj: Object) -> Object | None:
        """Return an object in today's API version; None if it cannot be tested in that."""
        version, kind = obj["apiVersion"], obj["kind"]
        if is_known(version, kind) and (
            _BEFORE_OLDEST.fullmatch(version) or find_removed(version, kind)
        ):
            return modernised(obj)
        if (removed := find_removed(version, kind)) is None:
            return obj
        resource = removed[0]
        if resource.conversion is None or kind == "CustomResourceDefinition":
            self._check_version(obj, resource)
            return None
        try:
            conformed = conform(resource.schema, obj, self.minor)
        except ApiError as problem:
            raise _invalid(obj, [str(problem)]) from None
        self._check_fields(obj, resource, list(map(Redactor(obj).mask, conformed.unknown)))
        converted = resource.conversion.to_stored(conformed.obj)
        for webhook in converted.get("webhooks") or ():
            webhook["sideEffects"] = "None"  # which v1 requires, and only dry runs depend on
        return converted

    def _check_version(self, obj: Object, resource: Resource | None) -> None:
        """Object to a built-in kind in a version that the cluster does not serve."""
        if resource is None or _is_served(obj, self.minor) or _is_never_run(obj):
            return
        version, newest = obj["apiVersion"], resource.api_version
        minors = [minor for minor in range(OLDEST_MINOR, MINOR + 1) if _is_served(obj, minor)]
        remedies = [] if version == newest else [f"use {newest}"]
        if minors:
            remedies.append(f"give --kubernetes 1.{minors[0 if MINOR in minors else -1]}")
        text = f"{obj['kind']}/{name_of(obj)} has an API version that 1.{self.minor} does not serve"
        remedy = f"for {version}, {' or '.join(remedies)}"
        if self.is_chart:
            self.refusals.append(Refusal(INSTALL, obj, text, remedy, detail=version))
        elif MINOR not in minors:
            raise InvalidScenario(f"{text}: {remedy}")
        else:
            text = (
                f"these API versions worked, although 1.{self.minor} lacks them: {{names}}; use "
                "older ones, or choose a later --kubernetes"
            )
            self.note(Notice("field-of-later-release", text), version)


def _joined_hooks(first: Object, second: Object) -> Object:
    """Return one object for two of the same name that Helm creates at different times."""
    phases = [phase for twin in (first, second) for phase in phases_of(twin) if phase != "never"]
    obj = min((second, first), key=lambda twin: (bool(phases_of(twin)), _is_never_run(twin)))
    marks = {HOOK: ",".join(dict.fromkeys(phases))} if phases_of(obj) else {}
    if marks and is_synced(obj):
        marks = {SYNC_HOOK: ",".join(sync_phases_of(first) + sync_phases_of(second)) or "Skip"}
    if not marks and "pre-install" in phases and not template_of(obj):
        marks = {STAND_IN: "true"}  # which exists before the hooks, and afterwards
    return {**obj, "metadata": {**obj["metadata"], "annotations": annotations_of(obj) | marks}}


def _is_never_run(obj: Object) -> bool:
    """Return whether an object is a hook of tests or of the release's deletion only."""
    return _skips(obj, "-install", "-upgrade", "-rollback")


def _skips(obj: Object, *actions: str) -> bool:
    """Return whether an object is a hook, and none of its phases ends with one of some actions."""
    phases = phases_of(obj) if isinstance(obj["metadata"].get("annotations"), dict) else []
    return bool(phases) and not any(phase.endswith(actions) for phase in phases)


def _check_count(count: int, most: int, noun: str) -> None:
    if count > most:
        raise InvalidScenario(
            f"the release has more {noun} than the limit of {most:,}: check a part of it at a time"
        )


def _check_pods(release: Release) -> None:
    pods = {workload.label: workload.replicas for workload in release.workloads}
    jobs = (*release.of_kind("Job"), *release.of_kind("CronJob"))
    pods |= {title_of(job): initial_pods(job) for job in jobs}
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
        # The API server fills in further fields, such as a Job's selector, before it validates.
        created = deep_copy(conformed.obj)
        created["metadata"] |= {"uid": "generated", "creationTimestamp": "2000-01-01T00:00:00Z"}
        resource.strategy.prepare_for_create(created)
        faults = list(map(str, resource.strategy.validate(created)))
    except ApiError as problem:
        faults = [str(problem)]
    if faults:
        raise _invalid(obj, faults)
    if keeps_running(conformed.obj) and obj["spec"].get("replicas") is None:
        conformed.obj["spec"].pop("replicas", None)  # an upgrade resets only a given number
    if obj["kind"] == "Service":
        _forget_addresses(conformed.obj.setdefault("spec", {}))
    return conformed.obj, [*map(Redactor(obj).mask, conformed.unknown)] if conformed.unknown else []


def _invalid(obj: Object, faults: Sequence[str]) -> InvalidScenario:
    text = Redactor(obj).mask("; ".join(faults[:5]))
    return InvalidScenario(f"{title_of(obj)} is invalid: {text}")


def _forget_addresses(spec: Object) -> None:
    """Remove the addresses of a Service, which belong to the range of another cluster."""
    for key in ("clusterIPs", "ipFamilies", "ipFamilyPolicy"):
        spec.pop(key, None)
    if spec.get("clusterIP") != "None":
        spec.pop("clusterIP", None)


def _is_served(obj: Object, minor: int) -> bool:
    return public_registry(minor).find_kind(obj["apiVersion"], obj["kind"]) is not None


def _resource_of(obj: Object) -> Resource | None:
    """Return the resource of a built-in kind; None for a custom one.

    Raises:
        InvalidScenario: the kind or its version does not exist in a built-in group.
    """
    if (resource := REGISTRY.find_kind(obj["apiVersion"], obj["kind"])) or is_custom(obj):
        return resource
    versions = [other.api_version for other in REGISTRY if other.kind == obj["kind"]]
    hint = f"its apiVersion is {versions[0]}" if versions else "check the spelling of both"
    raise InvalidScenario(
        f"{name_of(obj)}: there is no kind {obj['kind']} in {obj['apiVersion']}; {hint}"
    )


def with_namespace(obj: Object, namespace: str) -> Object:
    """Return an object in its own namespace or a given one; in none if its kind has none."""
    resource = REGISTRY.find_kind(obj["apiVersion"], obj["kind"])
    metadata = {key: value for key, value in obj["metadata"].items() if key != "namespace"}
    if resource is None or resource.namespaced:
        metadata["namespace"] = obj["metadata"].get("namespace") or namespace
    return {**obj, "metadata": metadata}


def _is_installed(
    obj: Object, resource: Resource | None, has_programs: bool, *, is_defined: bool
) -> bool:
    if resource is None:
        return is_defined  # `CustomResources` warns of the others
    if _is_never_run(obj) or obj["kind"] == "Node":
        return False
    # Only a running program gives a meaning to these.
    return has_programs or obj["kind"] not in {"APIService", "CustomResourceDefinition"}
