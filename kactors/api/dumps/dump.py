"""The objects of a cluster at one moment, read from the output of ``kubectl get``.

Real dumps are incomplete: `Dump.notes` and `Dump.left_out` list what was missing or ignored.
"""

import sys
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, Final

import attrs

from kactors.api.dumps.dump_file import CUT_OFF, objects_in
from kactors.api.dumps.errors import BadDump
from kactors.api.dumps.kinds import (
    CLUSTER_WIDE,
    is_known,
    meant_kind,
    modernised,
    qualified_kind,
)
from kactors.api.objects import Object

_PROGRESS_EVERY: Final = 5_000
_KUBECTL: Final = "kubectl get nodes,pods,deployments,pdb,pv,pvc -A -o yaml"
#: Ignored kinds that cannot affect any answer.
_HARMLESS: Final = frozenset({"Event", "Lease", "Endpoints", "EndpointSlice", "ControllerRevision"})

_WITHOUT_SPEC: Final = frozenset(
    {"CSIStorageCapacity", "PriorityClass", "RuntimeClass", "StorageClass"}
)


@attrs.define
class Dump:
    """The objects of a cluster at one moment.

    Attributes:
        objects: by kind, in the order of the file.
        left_out: the number of ignored objects by kind.
        notes: the data that is missing, and what was assumed instead.
    """

    objects: dict[str, list[Object]] = attrs.field(factory=dict)
    left_out: Counter[str] = attrs.field(factory=Counter)
    notes: list[str] = attrs.field(factory=list)
    _places: dict[tuple[str, str, str], int] = attrs.field(factory=dict, repr=False, eq=False)
    _repeated: int = attrs.field(default=0, repr=False, eq=False)

    def of(self, kind: str) -> list[Object]:
        """Return the objects of one kind."""
        return self.objects.get(kind, [])

    @property
    def nodes(self) -> list[Object]:
        """The nodes.

        Raises:
            BadDump: there are none.
        """
        if not self.of("Node"):
            raise BadDump(f"the dump has no nodes: write one with '{_KUBECTL}'")
        return self.of("Node")

    def add(self, obj: Any, place: str = "") -> None:
        """Add an object, or the items of a list of objects.

        An object replaces an earlier one of the same kind and name.

        Raises:
            BadDump: the value is not an object.
        """
        place = place and f"{place}: "
        if not isinstance(obj, dict):
            raise BadDump(
                f"{place}this is {_describe_value(obj)}, not a Kubernetes object: give the output "
                f"of '{_KUBECTL}'"
            )
        kind, items = obj.get("kind"), obj.get("items")
        if isinstance(items, list) and not str(kind or "").endswith("List"):
            raise BadDump(f"{place}{CUT_OFF}")
        if not isinstance(kind, str) or not kind:
            raise BadDump(
                f"{place}this is not a Kubernetes object, as it has no kind: give the output of "
                f"'{_KUBECTL}'"
            )
        if isinstance(items, list):
            version = obj.get("apiVersion")
            for item in items:
                if isinstance(item, dict) and "kind" not in item and kind != "List":
                    item = {"apiVersion": version, **item, "kind": kind.removesuffix("List")}
                self.add(item, place.removesuffix(": "))
            return
        if is_known(obj.get("apiVersion"), kind):
            self._store_object(kind, obj, place)
        elif (meant := meant_kind(kind)) is not None:
            raise BadDump(f"{place}there is no kind {kind!r}: write {meant!r}")
        else:
            self.left_out[qualified_kind(obj.get("apiVersion"), kind)] += 1

    def _store_object(self, kind: str, obj: Object, location: str) -> None:
        metadata = obj.get("metadata")
        metadata = metadata if isinstance(metadata, dict) else {}
        name = metadata.get("name")
        if not isinstance(name, str) or not name:
            raise BadDump(f"{location}a {kind} has no metadata.name: give it one")
        if kind not in CLUSTER_WIDE and not metadata.get("namespace"):
            obj = {**obj, "metadata": {**metadata, "namespace": "default"}}
        if kind not in _WITHOUT_SPEC and not isinstance(obj.get("spec"), dict):
            obj = {**obj, "spec": {}}
        if kind == "Pod" and not metadata.get("uid"):
            named = f"{metadata.get('namespace') or 'default'}/{name}"
            obj = {**obj, "metadata": {**obj["metadata"], "uid": named}}
        obj = modernised(obj)
        objects = self.objects.setdefault(kind, [])
        key = (kind, obj["metadata"].get("namespace") or "", name)
        known = self._places.setdefault(key, len(objects))
        if known == len(objects):
            objects.append(obj)
        else:
            objects[known] = obj
            self._repeated += 1

    def summary(self) -> Iterator[str]:
        """Yield sentences about ignored, missing and duplicate objects."""
        others = {kind: count for kind, count in self.left_out.items() if kind not in _HARMLESS}
        if others:
            named = ", ".join(f"{count:,} {kind}" for kind, count in sorted(others.items()))
            yield f"not used, since scheduling does not depend on them: {named}"
        if self._repeated:
            subject = "1 object is" if self._repeated == 1 else f"{self._repeated:,} objects are"
            yield f"{subject} in the input more than once: the last one counts"
        yield from self.notes


def _describe_value(value: Any) -> str:
    if isinstance(value, str):
        return f"the text {value[:30]!r}"
    return "a list" if isinstance(value, list) else f"the value {value!r}"


def read_dump(
    *places: str | Path | BinaryIO, on_progress: Callable[[int], None] | None = None
) -> Dump:
    """Read the objects of a cluster from some files.

    Args:
        places: paths, ``-`` for standard input, or open binary files; may be compressed.
        on_progress: called at intervals with the number of objects read.

    Raises:
        BadDump: a file is not a dump.
        OSError: the file cannot be read.
    """
    dump = Dump()
    count = 0
    for source in places:
        data, name = _read_source(source)
        for line, obj in objects_in(data, name):
            dump.add(obj, f"{name}:{line}")
            count += 1
            if on_progress is not None and count % _PROGRESS_EVERY == 0:
                on_progress(count)
    if not dump.objects:
        others = ", ".join(sorted(dump.left_out)) or "nothing"
        raise BadDump(
            f"there are no nodes and no pods, but {others}: write a dump with '{_KUBECTL}'"
        )
    return dump


def _read_source(source: str | Path | BinaryIO) -> tuple[bytes, str]:
    if str(source) == "-":
        return sys.stdin.buffer.read(), "standard input"
    if isinstance(source, str | Path):
        return Path(source).read_bytes(), str(source)
    return source.read(), str(getattr(source, "name", "the input"))
