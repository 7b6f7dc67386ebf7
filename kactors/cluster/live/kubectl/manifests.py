"""The objects that ``apply`` and ``delete`` are given, as manifests or by name."""

import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.errors import UnknownKind
from kactors.api.manifest_folders import folder_contents, warn_ignored
from kactors.api.manifests import (
    MANIFEST_SUFFIXES,
    MalformedManifest,
    manifest_entries,
)
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, replaced, without
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.cluster.live.errors import LiveClusterError

_UNKNOWN_KIND_ADVICE: Final = "check the spelling, or use kubectl if it is a custom resource"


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
        raise BadName(f"{word!r} is not KIND/NAME: give either KIND/NAME... or KIND NAME...")
    return ObjectArguments(_resource_named(kind), (name,))


def _resource_named(word: str) -> Resource:
    try:
        return REGISTRY.by_name(word)
    except UnknownKind as problem:
        raise BadName(f"{word!r} is not a built-in resource: {_UNKNOWN_KIND_ADVICE}") from problem


class BadManifest(LiveClusterError, ValueError):
    """A document is not an object; the message begins with its position."""


class BadName(LiveClusterError, ValueError):
    """A name is not a resource, or not valid for an object."""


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
    return f"{resource.kind.lower()}{group}/{name}"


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
    for origin, data in _texts(source):
        try:
            for obj, line in manifest_entries(data, origin):
                try:
                    manifest = _build_manifest(f"{origin}:{line}", obj, namespace)
                except UnknownKindInManifest as problem:
                    if on_unknown is None:
                        raise
                    on_unknown(problem)
                else:
                    yield manifest
        except MalformedManifest as problem:
            raise BadManifest(str(problem)) from problem


def _texts(source: str) -> Iterator[tuple[str, bytes | str]]:
    """Yield the name and the contents of each file of a source."""
    if source == "-":
        yield "standard input", getattr(sys.stdin, "buffer", sys.stdin).read()
        return
    path = Path(source)
    paths = [path]
    if path.is_dir():
        contents = folder_contents(path, recursive=False)
        warn_ignored(path, contents.ignored)
        paths = contents.manifests
        if not paths:
            suffixes = ", *".join(MANIFEST_SUFFIXES)
            raise BadManifest(
                f"{source}: this directory has no manifests (*{suffixes}), and subdirectories are "
                "not read: give the files, or the directory that contains them"
            )
    for file_path in paths:
        yield str(file_path), file_path.read_bytes()


def _build_manifest(location: str, document: Object, namespace: str) -> Manifest:
    obj: Object = _without_null(document)
    version, kind = obj["apiVersion"], obj["kind"]
    try:
        resource = REGISTRY.of_kind(version, kind)
    except UnknownKind as problem:
        text = (
            f'{location}: there is no kind "{kind}" in version "{version}" among the built-in '
            f"kinds: {_UNKNOWN_KIND_ADVICE}"
        )
        raise UnknownKindInManifest(text) from problem
    if not name_of(obj):
        raise BadManifest(f"{location}: this {kind} has no metadata.name: give it one")
    if resource.namespaced:
        own_namespace = namespace_of(obj)
        if own_namespace and namespace and own_namespace != namespace:
            raise BadManifest(
                f"{location}: {label_of(resource, name_of(obj))} names the namespace "
                f'"{own_namespace}", but "{namespace}" was requested: request the same one, or none'
            )
        obj = replaced(obj, own_namespace or namespace or "default", "metadata", "namespace")
    else:
        obj = without(obj, "metadata", "namespace")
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
