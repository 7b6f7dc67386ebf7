"""The removal of an application: names the data that a pruning deployer deletes with it."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Final, NamedTuple

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.console.plain_text import listed
from kactors.errors import KactorsError
from kactors.resilience.inputs.reading import Reading
from kactors.resilience.inputs.sync_rules import marked
from kactors.resilience.repository.application import Application, Deployed
from kactors.resilience.repository.renderings import Renderings
from kactors.scenario.manifest_rendering import Deployer
from kactors.scenario.script.hooks import (
    RESOURCE_POLICY,
    applier_of,
    has_sync_option,
    is_kept,
    is_synced,
)

_UNKNOWN: Final = (
    "Whether data is deleted with it is unknown, as its old version was not rendered: give its "
    "chart with --charts, or check that yourself"
)
_STORES: Final = {
    "PersistentVolumeClaim": "the PVC",
    "Namespace": "all in the Namespace",
    "CustomResourceDefinition": "all objects of the CRD",
}


class Loss(NamedTuple):
    """What is known about the data that goes with an application.

    Attributes:
        case: that of the notice ``application-removed``.
        note: a sentence about the data; empty if it has none.
    """

    case: str
    note: str = ""


NO_LOSS: Final = Loss("no-data")


def loss_of(old: Application, olds: Renderings) -> Loss:
    """Return what the removal of an application deletes."""
    with suppress(KactorsError):
        if stores := listed(_stores_in(olds.of(old)), most=6):
            note = (
                f"A deployer that prunes deletes data with it: {stores}. Exempt that from pruning "
                "in an earlier change, or back it up"
            )
            return Loss("", note)
    return NO_LOSS if olds.is_whole(old) else Loss("unknown", _UNKNOWN)


def replaced_deployer(old: Application, new: Application) -> str:
    """Return the deployer whose deletion takes an application's objects along; empty if none."""
    if not old.is_deployed:
        return ""
    *parents, own = old.lineage
    if own != new.lineage[-1]:
        return own
    if isinstance(old.source, Deployed) and not field(old.source.manifest.obj, "spec", "prune"):
        return ""
    # A Kustomization of Flux deletes its children, which delete their objects in turn.
    gone = (one for one in parents[1:] if one not in new.lineage)
    return next((one for one in gone if one.startswith("Kustomization ")), "")


def _stores_in(reading: Reading) -> Iterator[str]:
    for given in reading.source.objects:
        obj = marked(given, reading.options.deployer)
        is_left_by_helm = applier_of(obj) is Deployer.HELM and reading.source.is_in_crds(given)
        if is_left_by_helm or _outlives_application(obj):
            continue
        if obj["kind"] in _STORES:
            yield f"{_STORES[obj['kind']]} {name_of(obj)}"
        elif field(obj, "spec", "volumeClaimTemplates") and _deletes_claims(obj):
            yield f"the PVCs of the {obj['kind']} {name_of(obj)}"


def _outlives_application(obj: Object) -> bool:
    if is_synced(obj):  # `Prune=false` counts only while the Application exists
        is_kept_for_helm = field(obj, "metadata", "annotations", RESOURCE_POLICY) == "keep"
        return is_kept_for_helm or has_sync_option(obj, "Delete=false")
    return is_kept(obj)


def _deletes_claims(obj: Object) -> bool:
    """Return whether the PVCs from an object's templates go with it; an operator's may."""
    policy = field(obj, "spec", "persistentVolumeClaimRetentionPolicy", "whenDeleted")
    return bool(obj["kind"] != "StatefulSet" or policy == "Delete")
