"""The other versions of a release: the one that it replaces, and its renderings for upgrades."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.features import MINOR
from kactors.api.meta import annotations_of, name_of, namespace_of
from kactors.api.objects import Object
from kactors.api.releases import minor_of
from kactors.resilience.intake import Intake, InvalidObjects, as_stored
from kactors.resilience.problems import INSTALL, Cause, Problem, Refusal, Severity
from kactors.resilience.release import identity_of
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Source, chart_at, read_source, versions_defined_by
from kactors.scenario.manifest_rendering import RELEASE_NAME, ChartOptions
from kactors.scenario.script.helm import hooks_in_order, is_kept, phases_of, stays

#: The events in which a release is upgraded to itself, upgraded from an older one, and rolled back.
ROLLOUT: Final = "rollout"
UPGRADE: Final = "helm-upgrade"
ROLLBACK: Final = "helm-rollback"
_ABSENT: Final = object()
_SOME_ADDRESS: Final = "10.96.0.100"


@attrs.frozen(eq=False, kw_only=True)
class Lifecycle:
    """What is known about a release besides its objects.

    Attributes:
        rendered: the objects for an installation, before any patch.
        upgrades: the objects that the chart renders for an upgrade, by its event.
        previous: the objects of the old release; None if there is none.
        previous_given: those objects without their defaults.
        problems: those with CRDs and Namespaces, which the simulation provides in any case.
    """

    is_chart: bool = False
    rendered: Sequence[Object] = ()
    upgrades: Mapping[str, Sequence[Object]] = attrs.field(factory=dict)
    previous: Sequence[Object] | None = None
    previous_given: Sequence[Object] = ()
    refusals: Sequence[Refusal] = ()
    problems: Sequence[Problem] = ()

    def taken_in(self, intake: Intake, take: Callable[[Sequence[Object]], Intake]) -> "Lifecycle":
        """Return it with valid objects, like those of the release itself.

        Raises:
            InvalidScenario: an object of the old release is invalid.
        """
        try:
            old = None if self.previous is None else take(self.previous)
        except InvalidScenario as problem:
            raise InvalidScenario(f"--from: {problem}") from None
        upgrades, refusals = {}, [*self.refusals, *intake.refusals]
        # Helm reads all objects of the installed release, even if the new one has replaced them.
        refusals += [
            Refusal(UPGRADE, subject, f"in the old release, {text}", "run helm mapkubeapis first")
            for _, subject, text, other_version, _ in (old.refusals if old else ())
            if other_version
            and not phases_of(subject)
            and subject["kind"] != "CustomResourceDefinition"
        ]
        for event, given in self.upgrades.items():
            reasons: Sequence[Refusal]
            try:
                upgrade = take(given)
                upgrades[event], reasons = upgrade.release.objects, upgrade.refusals
            except InvalidObjects as problem:
                reasons = problem.refusals
            refusals += [
                reason._replace(event=event, text=f"in an upgrade, {reason.text}")
                for reason in reasons
                if all(reason.text != known.text for known in intake.refusals)
            ]
        return attrs.evolve(
            self, rendered=intake.release.objects, upgrades=upgrades, refusals=refusals,
            previous=old.release.objects if old else None, previous_given=old.given if old else (),
        )  # fmt: skip

    def upgraded(self, objects: Sequence[Object], event: str) -> tuple[Object, ...]:
        """Return the release's objects, which may have been patched, as an upgrade has them."""
        if event not in self.upgrades:
            return tuple(objects)
        versions = (self.rendered, objects, self.upgrades[event])
        return tuple(_merged(*({identity_of(o): o for o in given} for given in versions)).values())


def _merged(base: Any, patched: Any, upgraded: Any) -> Any:
    """Return a value with the changes of two others that stem from it."""
    versions = (base, patched, upgraded)
    if base in (upgraded, patched):
        return patched if upgraded == base else upgraded
    if all(isinstance(version, dict) for version in versions):
        merged = {
            key: _merged(*(version.get(key, _ABSENT) for version in versions))
            for key in patched | upgraded
        }
        return {key: value for key, value in merged.items() if value is not _ABSENT}
    if all(isinstance(version, list) and len(version) == len(base) for version in versions):
        return list(map(_merged, *versions))
    return upgraded


def read_lifecycle(
    path: Path, options: ChartOptions, source: Source, old: Source | None
) -> Lifecycle:
    """Render a chart again for its upgrades; manifests are the same in each.

    Args:
        source: the objects that the path stands for.
        old: the release that it replaces.
    """
    previous = None if old is None else old.objects
    if not chart_at(path) or not source.objects:
        return Lifecycle(previous=previous)
    upgrades, refusals = {}, list(_undefined_kinds(source))
    namespace = options.namespace or "default"
    problems = list(_early_hooks((), source.objects, INSTALL, namespace))
    for event, installed in ((ROLLOUT, source), (UPGRADE, old)):
        if installed is None:
            continue
        found = [_as_found(obj, installed, options) for obj in filter(stays, installed.objects)]
        try:
            new = read_source(path, attrs.evolve(options, is_upgrade=True, installed=found))
        except InvalidScenario as problem:
            reason = " ".join(str(problem).partition("\n")[2].split("Use --debug")[0].split())
            chart = {"kind": "Chart", "metadata": {"name": path.resolve().name}}
            text = f"the chart does not render for an upgrade: {reason or problem}"
            refusals.append(Refusal(event, chart, text))
        else:
            upgrades[event] = new.objects
            problems += _early_hooks(installed.objects, new.objects, event, namespace)
            problems += _unknown_kinds(installed, new, event)
            problems += _moved_crds(installed, new, event, _crds_of(source))
    return Lifecycle(
        is_chart=True,
        upgrades=upgrades,
        previous=previous,
        refusals=refusals,
        problems=problems,
    )


def _as_found(obj: Object, source: Source, options: ChartOptions) -> Object:
    """Return an installed object as ``lookup`` finds it.

    Source: helm pkg/action/validate.go, ``setMetadataVisitor``.
    """
    namespace = options.namespace or "default"
    found = as_stored(obj, namespace, minor_of(options.kubernetes))
    if not phases_of(obj) and not source.is_in_crds(obj):
        owner = {RELEASE_NAME: options.release, "meta.helm.sh/release-namespace": namespace}
        _fill(found["metadata"], "annotations", {}).update(owner)
        _fill(found["metadata"], "labels", {})["app.kubernetes.io/managed-by"] = "Helm"
    if found["kind"] == "Service":
        _fill(found, "spec", {"clusterIP": _SOME_ADDRESS})
    return {"status": {}} | found


def _fill(obj: Object, key: str, defaults: Object) -> Object:
    """Return a member with defaults added; it may have been no map, in an invalid object."""
    member: Object = defaults | (obj[key] if isinstance(obj.get(key), dict) else {})
    obj[key] = member
    return member


def _early_hooks(
    old: Sequence[Object], new: Sequence[Object], event: str, namespace: str
) -> Iterator[Problem]:
    """Yield the Namespaces that Helm creates after a hook that is in them."""
    phase = "pre-install" if event == INSTALL else "pre-upgrade"
    present = {namespace, *(namespace_of(obj) for obj in old)}
    present |= {name_of(obj) for obj in old if obj["kind"] == "Namespace"}
    later = {name_of(o): o for o in new if o["kind"] == "Namespace" and name_of(o) not in present}
    for hook in hooks_in_order(new, phase):
        stored = as_stored(hook, namespace, MINOR)  # which drops a needless namespace
        name = name_of(hook) if hook["kind"] == "Namespace" else namespace_of(stored)
        if (missing := later.pop(name, None)) and hook["kind"] != "Namespace":
            yield Problem(
                Severity.BROKEN, Cause.HOOK_ORDER,
                f"the {phase} hook {hook['kind']} {name_of(hook)} needs Namespace {name}, which "
                "does not exist then",
                missing, event=event, effect=f"helm {phase.removeprefix('pre-')} fails",
            )  # fmt: skip


def _undefined_kinds(source: Source) -> Iterator[Refusal]:
    """Yield the custom resources whose CRD is a template: Helm looks up all kinds beforehand."""
    for obj, definition in _custom_resources(source):
        if not source.is_in_crds(definition) and not phases_of(obj):
            text = (
                f"Helm does not know the kind of {obj['kind']} {name_of(obj)}, because its CRD is "
                "a template, and not in the folder crds"
            )
            yield Refusal(INSTALL, definition, text)


def _type_of(obj: Object) -> str:
    return f"{obj['apiVersion']}/{obj['kind']}"


def _custom_resources(source: Source) -> list[tuple[Object, Object]]:
    """Return the objects whose CRD is in the same release, each with that CRD."""
    definitions = {version: obj for obj in source.objects for version in versions_defined_by(obj)}
    return [(o, definitions[_type_of(o)]) for o in source.objects if _type_of(o) in definitions]


def _unknown_kinds(old: Source, new: Source, event: str) -> Iterator[Problem]:
    """Yield the CRDs that an upgrade needs, although it ignores the folder ``crds``.

    Source: helm pkg/action/install.go, ``installCRDs``, which upgrade.go does not call.
    """
    served = {name for obj in old.objects for name in (_type_of(obj), *versions_defined_by(obj))}
    for obj, definition in _custom_resources(new):
        is_sent = not phases_of(obj) or any(phase.endswith("-upgrade") for phase in phases_of(obj))
        if is_sent and new.is_in_crds(definition) and _type_of(obj) not in served:
            # The output of `helm get manifest` lacks the CRDs of that folder.
            yield Problem(
                Severity.BROKEN if old.chart else Severity.ADVICE, Cause.REFUSED,
                f"{obj['kind']} {name_of(obj)} needs {obj['apiVersion']} of the CRD "
                f"{name_of(definition)}, which the old release lacks",
                definition, event=event,
                effect="helm upgrade ignores the folder crds, and fails unless you apply it first",
            )  # fmt: skip


def _crds_of(source: Source) -> dict[str, Object]:
    return {name_of(o): o for o in source.objects if o["kind"] == "CustomResourceDefinition"}


def _moved_crds(
    old: Source, new: Source, event: str, wanted: Mapping[str, Object]
) -> Iterator[Problem]:
    """Yield the CRDs that become templates, which Helm does not own, or cease to be templates.

    Args:
        wanted: the CRDs that a new installation would have.
    """
    after = _crds_of(new)
    for name, crd in _crds_of(old).items():
        notes, heir = annotations_of(crd), after.get(name)
        was_owned = not old.is_in_crds(crd) and not phases_of(crd)
        is_owned = heir is not None and not new.is_in_crds(heir) and not phases_of(heir)
        if heir and is_owned and not was_owned and RELEASE_NAME not in notes:
            yield Problem(
                Severity.BROKEN if old.chart else Severity.ADVICE, Cause.REFUSED,
                f"the CRD {name} becomes a template, but the old release does not own it",
                heir, event=event, effect="helm upgrade fails without --take-ownership",
            )  # fmt: skip
        elif was_owned and not is_owned and not is_kept(crd):
            is_sure = old.chart and name in wanted
            yield Problem(
                Severity.BROKEN if is_sure else Severity.ADVICE, Cause.LOST_DATA,
                f"the upgrade deletes the CRD {name}, for which it renders no ordinary template",
                wanted.get(name, crd), event=event,
                effect="all its custom resources in the cluster are deleted, as the installed CRD "
                "lacks the annotation helm.sh/resource-policy: keep",
            )  # fmt: skip
