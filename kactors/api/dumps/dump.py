"""A *dump*: the objects of a real cluster at one moment, as ``kubectl get -o yaml`` prints them.

kactors reads dumps to answer questions about scheduling, such as whether the pods of a node would
fit elsewhere. `read_dump` parses the files, and `Dump.add` sorts the objects by kind. Only the
kinds that matter to these questions are kept (see `kactors.api.dumps.kinds`); the others are
counted.

Dumps are often incomplete or edited by hand. So each kept object gets the fields that later code
relies on: a namespace if its kind has one, a ``spec`` likewise, and a UID if it is a pod.
`Dump.summary` tells the user what was ignored or assumed.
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

#: The number of objects between two reports of progress.
_PROGRESS_EVERY: Final = 5_000
#: The command that error messages recommend by default.
_DUMP_COMMAND: Final = "kubectl get nodes,pods,deployments,pdb,pv,pvc -A -o yaml"
#: Ignored kinds that the summary does not mention, because nobody expects them to matter.
_UNMENTIONED_KINDS: Final = frozenset(
    {"Event", "Lease", "Endpoints", "EndpointSlice", "ControllerRevision"}
)

#: The kept kinds that have no ``spec``.
_WITHOUT_SPEC: Final = frozenset(
    {"CSIStorageCapacity", "PriorityClass", "RuntimeClass", "StorageClass"}
)


@attrs.define
class Dump:
    """The objects of a cluster at one moment.

    Attributes:
        objects: the kept objects by kind, in the order of the input.
        left_out: the number of ignored objects, by kind.
        notes: further sentences for the summary, such as what was assumed for missing data.
        command: the command that error messages recommend for writing a dump.
    """

    objects: dict[str, list[Object]] = attrs.field(factory=dict)
    left_out: Counter[str] = attrs.field(factory=Counter)
    notes: list[str] = attrs.field(factory=list)
    command: str = attrs.field(default=_DUMP_COMMAND, init=False, repr=False, eq=False)
    #: The index of each object in its list of `objects`, by kind, namespace and name.
    _places: dict[tuple[str, str, str], int] = attrs.field(factory=dict, repr=False, eq=False)
    #: The number of objects that have replaced an earlier one.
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
            raise BadDump(f"the dump has no nodes: write one with '{self.command}'")
        return self.of("Node")

    def add(self, obj: Any, place: str = "") -> None:
        """Add an object, or the items of a list such as ``PodList``.

        An object replaces an earlier one of the same kind, namespace and name.

        Args:
            obj: a parsed document, which is not modified.
            place: its file and line, for error messages.

        Raises:
            BadDump: the value is not an object, has no name, or has a misspelt kind.
        """
        prefix = f"{place}: " if place else ""
        if not isinstance(obj, dict):
            raise BadDump(
                f"{prefix}this is {_describe_value(obj)}, not a Kubernetes object: give the output "
                f"of '{self.command}'"
            )
        kind, items = obj.get("kind"), obj.get("items")
        # kubectl prints the keys in alphabetical order, so a truncated list has items but lacks the
        # kind that follows them.
        if isinstance(items, list) and not str(kind or "").endswith("List"):
            raise BadDump(f"{prefix}{CUT_OFF}")
        if not isinstance(kind, str) or not kind:
            raise BadDump(
                f"{prefix}this is not a Kubernetes object, as it has no kind: give the output of "
                f"'{self.command}'"
            )
        if isinstance(items, list):
            version = obj.get("apiVersion")
            for item in items:
                # The API leaves out the kind of the items in a typed list.
                if isinstance(item, dict) and "kind" not in item and kind != "List":
                    item = {"apiVersion": version, **item, "kind": kind.removesuffix("List")}
                self.add(item, place)
            return
        if is_known(obj.get("apiVersion"), kind):
            self._store_object(kind, obj, prefix)
        elif (meant := meant_kind(kind)) is not None:
            raise BadDump(f"{prefix}there is no kind {kind!r}: write {meant!r}")
        else:
            self.left_out[qualified_kind(obj.get("apiVersion"), kind)] += 1

    def _store_object(self, kind: str, obj: Object, prefix: str) -> None:
        """Complete an object and store it; ``prefix`` begins an error message."""
        metadata = obj.get("metadata")
        if not isinstance(metadata, dict):
            metadata = {}
        name = metadata.get("name")
        if not isinstance(name, str) or not name:
            raise BadDump(f"{prefix}a {kind} has no metadata.name: give it one")
        if kind not in CLUSTER_WIDE and not metadata.get("namespace"):
            obj = {**obj, "metadata": {**metadata, "namespace": "default"}}
        if kind not in _WITHOUT_SPEC and not isinstance(obj.get("spec"), dict):
            obj = {**obj, "spec": {}}
        if kind == "Pod" and not metadata.get("uid"):
            uid = f"{metadata.get('namespace') or 'default'}/{name}"
            obj = {**obj, "metadata": {**obj["metadata"], "uid": uid}}
        obj = modernised(obj)  # converts an object of an old API version
        objects = self.objects.setdefault(kind, [])
        key = (kind, obj["metadata"].get("namespace") or "", name)
        if key in self._places:
            objects[self._places[key]] = obj
            self._repeated += 1
        else:
            self._places[key] = len(objects)
            objects.append(obj)

    def summary(self) -> Iterator[str]:
        """Yield sentences about ignored, missing and duplicate objects."""
        others = {
            kind: count for kind, count in self.left_out.items() if kind not in _UNMENTIONED_KINDS
        }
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
    *places: str | Path | BinaryIO,
    on_progress: Callable[[int], None] | None = None,
    command: str = _DUMP_COMMAND,
) -> Dump:
    """Read the objects of a cluster from some files.

    Args:
        places: paths, ``-`` for standard input, or open binary files; may be compressed.
        on_progress: called at intervals with the number of objects read.
        command: the command that error messages recommend, for the kinds that the caller uses.

    Raises:
        BadDump: a file is not a dump.
        OSError: the file cannot be read.
    """
    dump = Dump()
    dump.command = command
    count = 0
    for source in places:
        data, name = _read_source(source)
        for line, obj in objects_in(data, name):
            dump.add(obj, f"{name}:{line}")
            count += 1
            if on_progress is not None and count % _PROGRESS_EVERY == 0:
                on_progress(count)
    if not dump.objects:
        problem = "the input has no objects"
        if dump.left_out:
            problem = f"the input has no nodes or pods, only {', '.join(sorted(dump.left_out))}"
        raise BadDump(f"{problem}: write a dump with '{command}'")
    return dump


def _read_source(source: str | Path | BinaryIO) -> tuple[bytes, str]:
    """Return the contents of a source, and its name for error messages."""
    if str(source) == "-":
        return sys.stdin.buffer.read(), "standard input"
    if isinstance(source, str | Path):
        return Path(source).read_bytes(), str(source)
    return source.read(), str(getattr(source, "name", "the input"))
