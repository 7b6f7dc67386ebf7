"""Decides whose annotations count in a release: those of Helm, Argo CD or Flux."""

from collections.abc import Iterable, Iterator
from typing import Final

from kactors.api.objects import Object
from kactors.evidence.notice import Notice
from kactors.scenario.manifest_rendering import Deployer
from kactors.scenario.script.hooks import (
    DEPLOYER,
    FLUX_FORCE,
    FLUX_PRUNE,
    HOOK,
    SYNC_HOOK,
    SYNC_OPTIONS,
    SYNC_WAVE,
    applier_of,
    is_synced,
    phases_of,
)

_ANNOTATIONS: Final = {
    Deployer.ARGO_CD: (SYNC_HOOK, SYNC_WAVE, SYNC_OPTIONS),
    Deployer.FLUX: (FLUX_FORCE, FLUX_PRUNE),
}


def deployer_of(objects: Iterable[Object], named: Deployer, *, is_chart: bool) -> Deployer:
    """Return the tool that the input names, or else the one whose annotations manifests have."""
    if is_chart or named is not Deployer.HELM:
        return named
    # Projects annotate their CRDs for Argo CD, whichever tool installs them.
    objects = (obj for obj in objects if obj["kind"] != "CustomResourceDefinition")
    keys = {key for obj in objects for key in _annotations(obj)}
    return next((tool for tool, own in _ANNOTATIONS.items() if keys.intersection(own)), named)


def deployer_assumptions(deployer: Deployer, *, is_chart: bool) -> Iterator[str]:
    """Yield a sentence about the tool whose rules the check follows, unless they are Helm's."""
    if deployer is Deployer.ARGO_CD:
        yield (
            "Argo CD deploys the release, as its Application or its annotations suggest. Each "
            "sync runs all hooks and waves, and prunes unless that is switched off."
        )
    elif deployer is Deployer.FLUX and not is_chart:
        yield "Flux applies the manifests, and follows their annotations force and prune."


def marked(obj: Object, deployer: Deployer) -> Object:
    """Return an object for which the annotations of a tool count."""
    annotations = obj["metadata"].get("annotations") or {}
    if deployer is Deployer.HELM or not isinstance(annotations, dict):
        return obj
    annotations = annotations | {DEPLOYER: deployer.value}
    return obj | {"metadata": obj["metadata"] | {"annotations": annotations}}


def unmarked(obj: Object) -> Object:
    """Return an object as it was before `marked`."""
    if DEPLOYER not in _annotations(obj):
        return obj
    metadata = dict(obj["metadata"])
    annotations = {k: v for k, v in metadata.pop("annotations").items() if k != DEPLOYER}
    return obj | {"metadata": metadata | ({"annotations": annotations} if annotations else {})}


def sync_warnings(obj: Object, deployer: Deployer) -> Iterator[Notice]:
    """Yield the warnings about annotations of a marked object that have no effect in the check.

    Their texts have ``{names}`` in the place of the list of objects.
    """
    if not (annotations := _annotations(obj)):
        return
    if is_synced(obj):
        if phases_of(obj) == ["never"] and not str(annotations.get(HOOK)).startswith("test"):
            text = (
                "these objects were left out, as a successful sync does not apply them: {names}; "
                "test them in a real cluster"
            )
            yield Notice("objects-left-out", text, case="auxiliary", reason="not-synced")
        return
    if phases_of(obj) == ["never"]:
        text = (
            "these objects were left out, as Helm skips hooks with an unknown phase: {names}; "
            "correct their annotation helm.sh/hook"
        )
        yield Notice("objects-left-out", text, reason="unknown-phase")
    if HOOK in annotations and applier_of(obj) is Deployer.FLUX:
        text = (
            "Flux applies these hooks of Helm as ordinary objects, since they are in no chart: "
            "{names}; move them into a chart if they must run as hooks"
        )
        yield Notice("ignored-input", text, case="tuning", input="helm-hooks")
    # Many charts annotate their hooks for both tools, and their CRDs for server-side apply.
    options = str(annotations.get(SYNC_OPTIONS))
    has_effect = "Force=true" in options or "Prune=false" in options
    if (has_effect or annotations.keys() & {SYNC_HOOK, SYNC_WAVE}) and not phases_of(obj):
        text = (
            f"{deployer} ignores Argo CD's annotations on these objects (if Argo CD deploys them, "
            "check their Application): {names}"
        )
        yield Notice("ignored-input", text, case="tuning", input="argo-cd-annotations")


def _annotations(obj: Object) -> Object:
    """Return the annotations of an object that has not been validated."""
    annotations = obj["metadata"].get("annotations")
    return annotations if isinstance(annotations, dict) else {}
