"""Divides the objects of one build among its HelmReleases, so that each is checked on its own."""

from collections.abc import Sequence

from kactors.api.objects import field
from kactors.resilience.inputs.gitops.fields import Manifest
from kactors.resilience.inputs.reading import has_workloads
from kactors.scenario.manifest_files import leaves_of

Key = tuple[str, str, str]


def key_of(manifest: Manifest) -> Key:
    """Return the kind, the namespace and the name of an object."""
    return manifest.obj["kind"], manifest.namespace, manifest.name


def references_of(manifest: Manifest) -> set[tuple[str, str]]:
    """Return the kind and the name of each source, ConfigMap and Secret that Flux reads for it."""
    return {
        (str(value.get("kind") or "HelmRepository"), str(value["name"]))
        for keys, value in leaves_of(manifest.obj.get("spec"))
        if isinstance(value, dict) and "name" in value and keys[0] != "values"
        if {"sourceRef", "chartRef", "valuesFrom", "substituteFrom"}.intersection(keys)
    }


def divided(
    releases: Sequence[Manifest], others: Sequence[Manifest]
) -> tuple[list[list[Manifest]], list[Manifest]]:
    """Return the objects that belong to each HelmRelease, and the rest; some may be in several."""
    if len(releases) <= 1:
        return ([[*others]], []) if releases else ([], [*others])
    workloads = [manifest for manifest in others if has_workloads([manifest.obj])]
    references = [references_of(release) for release in releases]
    shares: list[list[Manifest]] = [[] for _ in releases]
    rest = []
    for manifest in others:
        reference = manifest.obj["kind"], manifest.name
        owners = [r for r, named in zip(releases, references, strict=True) if reference in named]
        if manifest not in workloads:
            owners = owners or _nearest(manifest, [*releases, *workloads])
        for release, share in zip(releases, shares, strict=True):
            if release in owners:
                share.append(manifest)
        if not owners or any(owner in workloads for owner in owners):
            rest.append(manifest)
    return shares, rest


def _nearest(manifest: Manifest, anchors: Sequence[Manifest]) -> list[Manifest]:
    """Return those in an object's namespace that are closest by their files, and then by name."""

    def closeness(anchor: Manifest) -> tuple[int, int]:
        own, other = manifest.origin.file, anchor.origin.file
        shared = {own, *own.parents} & {other, *other.parents}
        matching_length = len(anchor.name) if anchor.name in manifest.name else 0
        return len(shared), matching_length

    def is_near(anchor: Manifest) -> bool:
        if not manifest.namespace:  # it may be for the whole cluster
            return manifest.origin.file.parent == anchor.origin.file.parent or not anchor.namespace
        target = field(anchor.obj, "spec", "targetNamespace")
        return manifest.namespace in (anchor.namespace, target)

    near = list(filter(is_near, anchors))
    best = max(map(closeness, near), default=None)
    return [anchor for anchor in near if closeness(anchor) == best]
