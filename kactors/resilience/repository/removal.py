"""The removal of an application: names the data that a pruning deployer deletes with it."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.console.plain_text import listed
from kactors.errors import KactorsError
from kactors.resilience.repository.application import Application
from kactors.resilience.repository.renderings import Renderings

_UNKNOWN: Final = "Whether data is deleted with it is unknown: its old version was not rendered"
_STORES: Final = {
    "PersistentVolumeClaim": "the PVC",
    "Namespace": "all in the Namespace",
    "CustomResourceDefinition": "all objects of the CRD",
}


def data_note(old: Application, olds: Renderings) -> str:
    """Return a sentence about the data that goes with an application; empty if it has none."""
    with suppress(KactorsError):
        objects = olds.of(old, may_download=False).source.objects
        if stores := listed(_stores_in(objects), most=6):
            return f"A deployer that prunes deletes data with it, unless that is retained: {stores}"
    return "" if olds.is_whole(old) else _UNKNOWN


def _stores_in(objects: Iterable[Object]) -> Iterator[str]:
    for obj in objects:
        spec = obj.get("spec")
        if obj["kind"] in _STORES:
            yield f"{_STORES[obj['kind']]} {name_of(obj)}"
        elif isinstance(spec, dict) and spec.get("volumeClaimTemplates"):
            yield f"the PVCs of the {obj['kind']} {name_of(obj)}"
