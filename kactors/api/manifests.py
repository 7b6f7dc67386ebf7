"""The one reader of manifests: files of YAML or JSON with objects of Kubernetes.

Scenarios, charts, operators, what-if questions, chaos experiments and ``kactors apply`` all read
their objects here, so they accept the same spellings and report a mistake in the same words. What
each of them then requires of an object, such as a known kind, is its own business.
"""

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from kactors.api.objects import Object, field
from kactors.api.other_tools import other_tool_advice
from kactors.errors import KactorsError
from kactors.wire.documents import MalformedDocument, read_documents

#: The suffixes of the files that count as manifests in a folder.
MANIFEST_SUFFIXES: Final = (".json", ".yaml", ".yml")


class MalformedManifest(KactorsError, ValueError):
    """A text is no manifest; the message begins with the position of the mistake."""


class ManifestEntry(NamedTuple):
    """An object of a manifest, and the line in which its document begins."""

    obj: Object
    line: int


def manifest_entries(
    data: bytes | str,
    origin: str,
    *,
    strict: bool = True,
    required: tuple[str, ...] = ("apiVersion", "kind", "metadata.name"),
) -> Iterator[ManifestEntry]:
    """Yield the objects of a manifest. Lists are unpacked, and empty documents are skipped.

    Args:
        data: the text.
        origin: what errors call the text, such as the name of its file.
        strict: whether to refuse duplicate keys, as today's kubectl does. Older ones took the
            last, and manifests of those years rely on it. A missing ``---`` is always refused.
        required: the fields that every object must have. ``metadata.generateName`` counts as a
            name.

    Raises:
        MalformedManifest: the text is malformed, has something other than objects, or is a file of
            another tool.
    """
    repeated: list[tuple[int, str]] = []
    try:
        for document in read_documents(data, repeated=None if strict else repeated):
            _refuse_joined_objects(repeated)
            repeated.clear()
            for obj in _objects_of(document.value, document.line, required):
                yield ManifestEntry(obj, document.line)
    except MalformedDocument as problem:
        if advice := other_tool_advice(data):
            raise MalformedManifest(f"{origin}: {advice}") from problem
        raise MalformedManifest(f"{origin}:{problem.line}: {problem.problem}") from problem


def _refuse_joined_objects(repeated: list[tuple[int, str]]) -> None:
    """Refuse a document whose duplicate keys show that one object would replace another."""
    lines = {key: line for line, key in reversed(repeated)}
    if {"kind", "metadata"} <= lines.keys():
        line = min(lines.get("apiVersion", lines["kind"]), lines["kind"])
        raise MalformedDocument("another object begins here: put '---' before it", line)


def _objects_of(value: Any, line: int, required: tuple[str, ...]) -> Iterator[Object]:
    if value is None or value in ({}, []):  # templates leave all three behind
        return
    if not isinstance(value, dict):
        raise MalformedDocument(
            f"an object needs apiVersion, kind and metadata.name; this is {_described(value)}", line
        )
    if _is_list(value):
        items = value.get("items") or []
        if not isinstance(items, list):
            raise MalformedDocument(f"the items of a list are {_described(items)}", line)
        for item in items:
            yield from _objects_of(_with_kind(item, value), line, required)
        return
    if missing := [name for name in required if not _has(value, name)]:
        if "metadata.name" in missing and isinstance(field(value, "metadata", "name"), int | float):
            raise MalformedDocument(
                "metadata.name is a number or a boolean: put it in quotes", line
            )
        raise MalformedDocument(
            f"an object needs apiVersion, kind and metadata.name: add {' and '.join(missing)}", line
        )
    yield value


def _with_kind(item: Any, document: Object) -> Any:
    """Return an item with its kind, which the API leaves out in a list such as ``PodList``."""
    kind = document["kind"].removesuffix("List")
    if not (kind and item and isinstance(item, dict)) or item.keys() & {"apiVersion", "kind"}:
        return item
    return {"apiVersion": document.get("apiVersion"), "kind": kind, **item}


def _is_list(document: Object) -> bool:
    """Return whether a document is a ``List``, or one like ``PodList`` that the API returns."""
    kind = document.get("kind")
    # A custom resource may be called AllowList; unlike a list, it has a name.
    return kind == "List" or (
        isinstance(kind, str)
        and kind.endswith("List")
        and "items" in document
        and not _has(document, "metadata.name")
    )


def _has(obj: Object, name: str) -> bool:
    if name != "metadata.name":
        return bool(obj.get(name)) and isinstance(obj[name], str)
    metadata = obj.get("metadata")
    return isinstance(metadata, dict) and (_has(metadata, "name") or _has(metadata, "generateName"))


def _described(value: Any) -> str:
    if isinstance(value, list | dict):
        return "a list" if isinstance(value, list) else "a map"
    return "a single value"
