"""Manifests: objects in YAML or JSON files.

They are parsed by `kactors.wire.documents`.
"""

import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.errors import UnknownKind
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, replaced
from kactors.api.other_tools import other_tool_advice
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.cluster.live.errors import LiveClusterError
from kactors.wire.documents import MalformedDocument, read_documents


@attrs.frozen
class ObjectArguments:
    """The objects of one resource in a command's arguments.

    Attributes:
        names: the names of the objects; none for all.
    """

    resource: Resource
    names: tuple[str, ...] = ()


def parse_names(words: Sequence[str]) -> tuple[ObjectArguments, ...]:
    """Parse the arguments ``KIND[,KIND...] [NAME...]`` or ``KIND/NAME...``.

    Raises:
        BadName: a kind is unknown, or both forms are mixed.
    """
    if any("/" in word for word in words):
        return tuple(_parse_kind_and_name(word) for word in words)
    kinds, *names = words
    resources: dict[str, Resource] = {}
    for kind in kinds.split(","):
        for resource in REGISTRY.in_category(kind) or (_resource_named(kind),):
            resources[resource.qualified_name] = resource
    return tuple(ObjectArguments(resource, tuple(names)) for resource in resources.values())


def _parse_kind_and_name(word: str) -> ObjectArguments:
    kind, slash, name = word.partition("/")
    if not (kind and slash and name):
        raise BadName(f"{word!r} is not KIND/NAME: give all arguments in that form, or none")
    return ObjectArguments(_resource_named(kind), (name,))


def _resource_named(word: str) -> Resource:
    try:
        return REGISTRY.by_name(word)
    except UnknownKind as problem:
        raise BadName(f"there is no resource that is called {word!r}") from problem


class BadManifest(LiveClusterError, ValueError):
    """A document is not an object; the message begins with its position."""


class BadName(LiveClusterError, ValueError):
    """A name is not a resource, or not valid for an object."""


_SUFFIXES: Final = (".json", ".yaml", ".yml")


@attrs.frozen
class Manifest:
    """An object in a manifest, with its position.

    Attributes:
        location: the file, and the line in which the document begins.
        obj: without ``null``; in a namespace, if its kind has them.
        resource: the resource of its kind.
        nulls: the paths of ``null`` values, whose fields are removed even if others have set them.
    """

    location: str
    obj: Object
    resource: Resource
    nulls: tuple[tuple[str, ...], ...] = ()

    @property
    def label(self) -> str:
        """The name of the object: ``deployment.apps/web``."""
        return label_of(self.resource, name_of(self.obj))


class UnknownKindInManifest(BadManifest):
    """A manifest contains an unknown kind."""


def label_of(resource: Resource, name: str) -> str:
    """Return an object's name as kubectl prints it: ``deployment.apps/web``, ``pod/web``."""
    group = f".{resource.group}" if resource.group else ""
    return f"{resource.singular}{group}/{name}"


def read_manifests(
    source: str, namespace: str, on_unknown: Callable[[BadManifest], None] | None = None
) -> Iterator[Manifest]:
    """Yield the objects of a file, of the files in a directory, or of standard input (``-``).

    The items of a ``List`` are yielded separately. An empty document contains no objects.

    Args:
        source: the path, or ``-``.
        namespace: the namespace of objects that do not specify one. If it is empty, that is
            ``default``, and objects may specify any.
        on_unknown: called with the error for each object of an unknown kind, which is then skipped;
            by default the error is raised.

    Raises:
        BadManifest: a document is not an object of a known kind, or is in another namespace.
        OSError: a file cannot be read.
    """
    for name, line, document in _documents(source):
        location = f"{name}:{line}"
        for obj in _flatten_lists(location, document):
            try:
                manifest = _build_manifest(location, obj, namespace)
            except UnknownKindInManifest as problem:
                if on_unknown is None:
                    raise
                on_unknown(problem)
            else:
                yield manifest


def _documents(source: str) -> Iterator[tuple[str, int, Any]]:
    """Yield each document with its file and its first line number."""
    if source == "-":
        stream = getattr(sys.stdin, "buffer", sys.stdin)
        yield from _documents_of(stream.read(), "standard input")
        return
    path = Path(source)
    paths = [path]
    if path.is_dir():
        paths = sorted(entry for entry in path.iterdir() if entry.suffix in _SUFFIXES)
        if not paths:
            raise BadManifest(f"{source}: there is no file *{', *'.join(_SUFFIXES)} in there")
    for file_path in paths:
        yield from _documents_of(file_path.read_bytes(), str(file_path))


def _documents_of(data: bytes | str, name: str) -> Iterator[tuple[str, int, Any]]:
    if advice := other_tool_advice(data):
        raise BadManifest(f"{name}: {advice}")
    try:
        for document in read_documents(data):
            yield name, document.line, document.value
    except MalformedDocument as problem:
        raise BadManifest(f"{name}:{problem.line}: {problem.problem}") from problem


def _flatten_lists(location: str, document: Any) -> Iterator[Object]:
    if document is None:
        return
    if not isinstance(document, dict):
        raise BadManifest(
            f"{location}: an object is expected, with apiVersion and kind; this is "
            f"{type(document).__name__}"
        )
    if document.get("kind") == "List" and document.get("apiVersion") == "v1":
        for item in document.get("items") or ():
            yield from _flatten_lists(location, item)
        return
    yield document


def _build_manifest(location: str, document: Object, namespace: str) -> Manifest:
    obj: Object = _without_null(document)
    version, kind = obj.get("apiVersion"), obj.get("kind")
    if not (isinstance(version, str) and isinstance(kind, str)):
        raise BadManifest(f"{location}: an object says its apiVersion and its kind; this does not")
    try:
        resource = REGISTRY.of_kind(version, kind)
    except UnknownKind as problem:
        text = f'{location}: there is no kind "{kind}" in version "{version}"'
        raise UnknownKindInManifest(text) from problem
    if not (isinstance(obj.get("metadata"), dict) and name_of(obj)):
        raise BadManifest(f"{location}: this {kind} has no metadata.name: give it one")
    if resource.namespaced:
        own_namespace = namespace_of(obj)
        if own_namespace and namespace and own_namespace != namespace:
            raise BadManifest(
                f"{location}: {label_of(resource, name_of(obj))} names the namespace "
                f'"{own_namespace}", and "{namespace}" was asked for: say one of the two'
            )
        obj = replaced(obj, own_namespace or namespace or "default", "metadata", "namespace")
    return Manifest(location, obj, resource, tuple(_nulls(document)))


def _nulls(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Yield the paths of ``null`` values outside of lists."""
    if isinstance(value, dict):
        for key, item in value.items():
            if item is None:
                yield (*path, key)
            else:
                yield from _nulls(item, (*path, key))


def _without_null(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _without_null(item) for key, item in value.items() if item is not None}
    if isinstance(value, list):
        return [_without_null(item) for item in value]
    return value
