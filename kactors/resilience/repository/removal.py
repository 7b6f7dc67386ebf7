"""The removal of an application: names the data that a pruning deployer deletes with it."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.errors import KactorsError
from kactors.plain_text import listed
from kactors.resilience.command import scratch_folders
from kactors.resilience.inputs.reading import Reading
from kactors.resilience.repository.application import Application
from kactors.resilience.repository.discovery import LEFT_OUT
from kactors.resilience.repository.revision import Tree

_UNKNOWN: Final = "Whether data is deleted with it is unknown: its old version was not rendered"
_STORES: Final = {
    "PersistentVolumeClaim": "the PVC",
    "Namespace": "all in the Namespace",
    "CustomResourceDefinition": "all objects of the CRD",
}


def read_removed(old: Application, tree: Tree, options: Mapping[str, Any]) -> Reading | None:
    """Render an application that is gone; None if that fails."""
    with suppress(KactorsError), tree.entered(), scratch_folders() as scratch:
        # With an empty folder of charts, nothing is downloaded.
        return old.read({**options, "charts": options["charts"] or scratch()}, scratch)
    return None


def data_note(reading: Reading | None) -> str:
    """Return a sentence about the data that goes with an application; empty if it has none."""
    if reading is None:
        return _UNKNOWN
    if stores := listed(_stores_in(reading.source.objects), most=6):
        return f"A deployer that prunes deletes data with it, unless that is retained: {stores}"
    is_whole = LEFT_OUT.isdisjoint(warning.code for warning in reading.source.ignored)
    return "" if is_whole else _UNKNOWN


def _stores_in(objects: Iterable[Object]) -> Iterator[str]:
    for obj in objects:
        spec = obj.get("spec")
        if obj["kind"] in _STORES:
            yield f"{_STORES[obj['kind']]} {name_of(obj)}"
        elif isinstance(spec, dict) and spec.get("volumeClaimTemplates"):
            yield f"the PVCs of the {obj['kind']} {name_of(obj)}"
