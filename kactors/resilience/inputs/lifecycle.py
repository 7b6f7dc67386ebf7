"""The other versions of a release: the one that it replaces, and its renderings for upgrades."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import starmap
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.dumps.dump import Dump, read_dump
from kactors.api.objects import Object
from kactors.api.patch.merge_patch import apply_merge_patch
from kactors.api.volume_binding import default_storage_class
from kactors.cluster.builtin_manifests import zonal_disks
from kactors.evidence.notice import Notice
from kactors.resilience import DUMP_COMMAND
from kactors.resilience.inputs.custom_resources import title_of
from kactors.resilience.inputs.intake import Intake, InvalidObjects, with_namespace
from kactors.resilience.inputs.prerequisites import (
    early_hooks,
    moved_crds,
    undefined_kinds,
    unknown_kinds,
)
from kactors.resilience.inputs.release import Identity, identity_of
from kactors.resilience.inputs.rollouts import is_rollout
from kactors.resilience.terms import INSTALL, Cause, Diagnosis, Refusal, Severity
from kactors.scenario.charts.rendering import excuse_for, reason_of
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Source, chart_at, read_source
from kactors.scenario.manifest_rendering import (
    RELEASE_NAME,
    ChartOptions,
    Deployer,
    helm_major,
)
from kactors.scenario.script.hooks import (
    HELM_RELEASE,
    applier_of,
    helm_release_of,
    is_upgrade_hook,
    phases_of,
    stays,
)

#: The events in which a release is upgraded to itself, upgraded from an older one, and rolled back.
ROLLOUT: Final = "rollout"
UPGRADE: Final = "helm-upgrade"
ROLLBACK: Final = "helm-rollback"
_ABSENT = sentinel("_ABSENT")
#: The warnings about the references of Flux that are mistakes if a change brings them.
_REMEDIES: Final = {
    "source-not-found": "add it to the cluster, or correct the reference",
    "dependency-cycle": "remove one of the dependencies",
}
#: The kinds whose deletion loses data.
STORES: Final = ("Namespace", "PersistentVolumeClaim")


@attrs.frozen(eq=False, kw_only=True)
class Lifecycle:
    """What is known about a release besides its objects.

    Attributes:
        rendered: the objects for an installation, before any patch.
        upgrades: the objects that the chart renders for an upgrade, by its event.
        previous: the objects of the old release; None if there is none.
        previous_given: those objects without their defaults.
        of_peers: the objects that other applications of the cluster have after the same change,
            each with its keys or ports.
        diagnoses: those with CRDs, Namespaces and Flux's references, which no simulation shows.
        warnings: the limits of the renderings for upgrades.
    """

    is_chart: bool = False
    deployer: Deployer = Deployer.HELM
    rendered: Sequence[Object] = ()
    upgrades: Mapping[str, Sequence[Object]] = attrs.field(factory=dict)
    previous: Sequence[Object] | None = None
    previous_given: Sequence[Object] = ()
    of_peers: Mapping[Identity, set[str]] = attrs.field(factory=dict)
    refusals: Sequence[Refusal] = ()
    diagnoses: Sequence[Diagnosis] = ()
    warnings: Sequence[Notice] = ()

    def taken_in(self, intake: Intake, take: Callable[[Sequence[Object]], Intake]) -> "Lifecycle":
        """Return it with valid objects, like those of the release itself.

        Raises:
            InvalidScenario: an object of the old release is invalid.
        """
        try:
            old = None if self.previous is None else take(self.previous)
            if old and (moved := self._handed_over(old, intake)):
                old = take([obj for obj in old.given if identity_of(obj) not in moved])
        except InvalidScenario as problem:
            raise InvalidScenario(f"--from: {problem}") from None
        upgrades, refusals = {}, [*self.refusals, *intake.refusals]
        # Helm reads all objects of the installed release, even if the new one has replaced them.
        refusals += [
            Refusal(UPGRADE, subject, f"in the old release, {text}", "run helm mapkubeapis first")
            for _, subject, text, other_version, *_ in (old.refusals if old else ())
            if other_version
            and applier_of(subject) is Deployer.HELM
            and not phases_of(subject)
            and subject["kind"] != "CustomResourceDefinition"
        ]
        if ROLLOUT not in self.upgrades:
            refusals += [reason._replace(event=ROLLOUT) for reason in intake.of_upgrade_hooks]
        for event, given in self.upgrades.items():
            reasons: Sequence[Refusal]
            try:
                upgrade = take(given)
                upgrades[event] = upgrade.release.objects
                reasons = (*upgrade.refusals, *upgrade.of_upgrade_hooks)
            except InvalidObjects as problem:
                reasons = problem.refusals
            refusals += [
                reason._replace(event=event, text=f"in an upgrade, {reason.text}")
                for reason in reasons
                if all(reason.text != known.text for known in intake.refusals)
            ]
        return attrs.evolve(
            self,
            rendered=intake.release.objects,
            upgrades=upgrades,
            refusals=refusals,
            previous=old.release.objects if old else None,
            previous_given=old.given if old else (),
            diagnoses=[*self.diagnoses, *(_new_unknown_fields(old, intake) if old else ())],
        )

    def _handed_over(self, old: Intake, new: Intake) -> set[Identity]:
        """Return the objects that move to a peer; one with data may be pruned on the way."""
        gone = {*map(identity_of, old.given)} - {*map(identity_of, new.given)}
        return {key for key in gone if key in self.of_peers and key[0] not in STORES}

    def upgraded(self, objects: Sequence[Object], event: str) -> tuple[Object, ...]:
        """Return the release's objects, which may have been patched, as an upgrade has them."""
        if event not in self.upgrades:
            return tuple(objects)
        versions = (self.rendered, objects, self.upgrades[event])
        return tuple(_merged(*({identity_of(o): o for o in given} for given in versions)).values())


def _new_unknown_fields(old: Intake, new: Intake) -> Iterator[Diagnosis]:
    """Yield the misspelt or misplaced fields that a change adds; the old release bore its own."""

    def key_of(obj: Object, path: str) -> tuple[str, str]:
        return "Deployment" if is_rollout(obj) else obj["kind"], path.rpartition(".")[2]

    known = set(starmap(key_of, old.unknown_fields))
    refused = [one.subject for one in new.refusals if one.helm in {0, helm_major()}]
    for obj, path in new.unknown_fields:
        is_new = key_of(obj, path) not in known
        # Most of a CRD is a schema of any content.
        if is_new and obj not in refused and obj["kind"] != "CustomResourceDefinition":
            yield Diagnosis(
                Severity.BROKEN,
                Cause.REFUSED,
                f"{title_of(obj)} now has the unknown field {path}",
                obj,
                detail=path,
                effect="the API server refuses the object, or drops the field",
                remedy="correct the name or the indentation of the field",
            )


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
        return list(map(_merged, *versions, strict=True))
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
    if old and old.chart and not old.original and options.deployer is Deployer.FLUX:
        # Without the label, the objects of a bare chart would count as plain manifests.
        origin = {"metadata": {"labels": {HELM_RELEASE: options.release}}}
        previous = tuple(apply_merge_patch(obj, origin) for obj in old.objects)
    if not chart_at(path) or not source.objects:
        return Lifecycle(deployer=options.deployer, previous=previous)
    # Argo CD applies CRDs and Namespaces like all objects, and before those that need them.
    by_helm, namespace = options.deployer is not Deployer.ARGO_CD, options.namespace or "default"
    # Flux applies the objects beside a HelmRelease before its chart.
    by_flux = options.deployer is Deployer.FLUX
    beside = [obj for obj in source.objects if by_flux and not helm_release_of(obj)]
    refusals = [r for r in undefined_kinds(source) if by_helm and r.subject not in beside]
    diagnoses = list(early_hooks(beside, source.objects, INSTALL, namespace) if by_helm else ())
    upgrades, warnings = {}, []
    for event, installed in ((ROLLOUT, source), (UPGRADE, old)):
        if installed is None:
            continue
        # The output of `helm get manifest` lacks the folder crds.
        stored = [] if installed.chart else list(filter(source.is_in_crds, source.objects))
        stored += [_for_lookup(obj, installed, options) for obj in filter(stays, installed.objects)]
        upgrade = attrs.evolve(options, is_upgrade=True, installed=stored, earlier=source)
        try:
            new = read_source(path, upgrade)
        except InvalidScenario as problem:
            text = f"the chart does not render for an upgrade: {reason_of(problem)}"
            if excuse := excuse_for(problem, source, upgrade):
                message = (
                    f"upgrades use the objects of the installation: {excuse}, and {text}; give "
                    "the value that it looks up with --set, or test the upgrade in a real cluster"
                )
                warnings.append(Notice("upgrade-not-rendered", message, reason="lookup"))
            else:
                chart = {"kind": "Chart", "metadata": {"name": path.resolve().name}}
                refusals.append(Refusal(event, chart, text))
            continue
        upgrades[event] = tuple(_as_sent(new.objects, source.objects))
        warnings += [text for text in new.ignored if text not in source.ignored]
        if by_helm:
            diagnoses += early_hooks((*installed.objects, *beside), new.objects, event, namespace)
            diagnoses += unknown_kinds(installed, new, event, options.upgrade_crds)
            diagnoses += moved_crds(installed, new, event, source, takes_ownership=by_flux)
    return Lifecycle(
        is_chart=True,
        deployer=options.deployer,
        upgrades=upgrades,
        previous=previous,
        refusals=refusals,
        diagnoses=diagnoses,
        warnings=list(dict.fromkeys(warnings)),
    )


def lost_references(source: Source, old: Source | None) -> Iterator[Diagnosis]:
    """Yield the sources and dependencies that an object of Flux lacks only since a change.

    One that was missing before probably comes from outside the repository.
    """
    if old is None:
        return
    known, earlier = {warning.id for warning in old.ignored}, set(map(title_of, old.referrers))
    users = {title_of(obj): obj for obj in source.referrers if title_of(obj) in earlier}
    for warning in source.ignored:
        is_new = warning.code in _REMEDIES and warning.id not in known
        if is_new and (user := users.get(warning.fields["object"])):
            yield Diagnosis(
                Severity.BROKEN,
                Cause.MISSING_OBJECT,
                str(warning),
                user,
                detail=warning.fields.get("source", "cycle"),
                effect="Flux waits for it forever",
                remedy=_REMEDIES[warning.code],
            )


def _as_sent(upgrade: Sequence[Object], installation: Sequence[Object]) -> Iterator[Object]:
    """Yield the objects of an upgrade; hooks that it does not run stay as they were installed."""

    def is_idle(obj: Object) -> bool:
        has_annotations = isinstance(obj["metadata"].get("annotations"), dict)
        return has_annotations and bool(phases_of(obj)) and not is_upgrade_hook(obj)

    for obj in upgrade:
        if is_idle(obj):
            yield from [o for o in installation if is_idle(o) and _is_namesake(o, obj)][:1]
        else:
            yield obj


def _is_namesake(obj: Object, other: Object) -> bool:
    return identity_of(obj) == identity_of(other) and phases_of(obj) == phases_of(other)


def dump_at(path: Path | None) -> Dump | None:
    """Return the dump of ``--cluster``, which is read once, as it may be large or a pipe."""
    if path is None:
        return None
    return _dump_of(path, path.resolve(), path.is_file() and path.stat().st_mtime_ns)


@lru_cache(maxsize=1)
def _dump_of(path: Path, *_version: object) -> Dump:
    return read_dump(path, command=DUMP_COMMAND)


def cluster_objects(dump: Dump | None) -> list[Object]:
    """Return what ``lookup`` finds in the cluster of a check, beyond the objects of any cluster."""
    kinds = ("Node", "StorageClass", "PriorityClass")
    objects = [obj for kind in kinds for obj in dump.of(kind)] if dump else []
    if not default_storage_class(obj for obj in objects if obj["kind"] == "StorageClass"):
        objects.append(zonal_disks() | {"allowVolumeExpansion": True})
    return objects


def _for_lookup(obj: Object, source: Source, options: ChartOptions) -> Object:
    """Return an installed object as Helm has sent it.

    Source: helm pkg/action/validate.go, ``setMetadataVisitor``.
    """
    namespace = options.namespace or "default"
    stored = with_namespace(obj, namespace)
    if not phases_of(obj) and not source.is_in_crds(obj):
        owner = {RELEASE_NAME: options.release, "meta.helm.sh/release-namespace": namespace}
        labels = {"app.kubernetes.io/managed-by": "Helm"}
        for key, added in (("annotations", owner), ("labels", labels)):
            own = stored["metadata"].get(key)  # it may be no map, in an invalid object
            stored["metadata"][key] = (own if isinstance(own, dict) else {}) | added
    return stored
