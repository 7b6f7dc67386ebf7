"""The reader of manifests, which are files of YAML or JSON with Kubernetes objects.

Every part of kactors that takes manifests from users reads them with `manifest_entries`, so that
all accept the same input and report a mistake in the same words. An object is returned as a plain
dictionary. Only its identifying fields are checked here: the caller decides whether its kind is
known and its spec is valid.

The helpers raise `MalformedDocument`, which has a line number but no file name. `manifest_entries`
adds the name, and raises `MalformedManifest`.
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
    """A text is not a valid manifest; the message begins with the position of the mistake."""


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
        data: the text, with documents separated by ``---``.
        origin: the name of the text in error messages, such as the path of its file.
        strict: whether to refuse duplicate keys, as current versions of kubectl do. Otherwise the
            last value counts, which old manifests rely on. Duplicate keys that result from a
            missing ``---`` between two objects are always refused.
        required: the fields that every object must have, as nonempty strings. These are top-level
            fields, or ``metadata.name``, for which ``metadata.generateName`` is accepted too.

    Raises:
        MalformedManifest: the text is malformed, contains something other than objects, or is the
            input of another tool.
    """
    # Given this list, the parser appends each duplicate key with its line instead of failing.
    duplicate_keys: list[tuple[int, str]] = []
    try:
        for document in read_documents(data, repeated=None if strict else duplicate_keys):
            _refuse_joined_objects(duplicate_keys)
            duplicate_keys.clear()
            for obj in _objects_of(document.value, document.line, required):
                yield ManifestEntry(obj, document.line)
    except MalformedDocument as problem:
        # If the file is meant for another tool, saying so helps more than a syntax error.
        if advice := other_tool_advice(data):
            raise MalformedManifest(f"{origin}: {advice}") from problem
        raise MalformedManifest(f"{origin}:{problem.line}: {problem.problem}") from problem


def _refuse_joined_objects(duplicate_keys: list[tuple[int, str]]) -> None:
    """Refuse a document that repeats ``kind`` and ``metadata``: it is really two objects."""
    lines: dict[str, int] = {}  # the line in which each key is first repeated
    for line, key in duplicate_keys:
        lines.setdefault(key, line)
    if "kind" in lines and "metadata" in lines:
        line = lines["kind"]
        if "apiVersion" in lines:
            line = min(line, lines["apiVersion"])
        raise MalformedDocument("another object begins here: put '---' before it", line)


def _objects_of(value: Any, line: int, required: tuple[str, ...]) -> Iterator[Object]:
    """Yield the objects in the document that begins at ``line``, or in an item of it."""
    if value is None or value in ({}, []):  # Helm templates often render such empty documents.
        return
    if not isinstance(value, dict):
        raise MalformedDocument(
            f"an object needs apiVersion, kind and metadata.name; this is {_describe_type(value)}",
            line,
        )
    if _is_list(value):
        items = value.get("items") or []
        if not isinstance(items, list):
            raise MalformedDocument(
                f"the field items is {_describe_type(items)}: make it a list of objects", line
            )
        for item in items:
            yield from _objects_of(_with_kind(item, value), line, required)
        return
    if missing := [name for name in required if not _has_text_field(value, name)]:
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
    if not kind:  # A plain `List` says nothing about its items.
        return item
    if not item or not isinstance(item, dict):  # `_objects_of` skips or refuses it.
        return item
    if "apiVersion" in item or "kind" in item:
        return item
    return {"apiVersion": document.get("apiVersion"), "kind": kind, **item}


def _is_list(document: Object) -> bool:
    """Return whether a document is a ``List``, or one like ``PodList`` that the API returns."""
    kind = document.get("kind")
    if kind == "List":
        return True
    if not isinstance(kind, str) or not kind.endswith("List"):
        return False
    # A custom resource may be called AllowList; unlike a list, it has a name.
    return "items" in document and not _has_text_field(document, "metadata.name")


def _has_text_field(obj: Object, name: str) -> bool:
    """Return whether a field is a nonempty string; see ``required`` of `manifest_entries`."""
    if name != "metadata.name":
        return bool(obj.get(name)) and isinstance(obj[name], str)
    metadata = obj.get("metadata")
    return isinstance(metadata, dict) and (
        _has_text_field(metadata, "name") or _has_text_field(metadata, "generateName")
    )


def _describe_type(value: Any) -> str:
    if isinstance(value, list):
        return "a list"
    if isinstance(value, dict):
        return "a map"
    return "a single value"
