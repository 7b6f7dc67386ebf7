"""Reads the objects of files, folders, charts and kustomizations, for workloads and steps."""

from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any

import attrs

from kactors.api.manifest_folders import NAMED_MAX, FolderContents, folder_contents, warn_ignored
from kactors.api.manifests import MalformedManifest, ManifestEntry, manifest_entries
from kactors.api.objects import Object, deep_copy
from kactors.plain_text import listed
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_rendering import (
    ChartOptions,
    is_chart,
    is_kustomization,
    render_chart,
    render_kustomization,
)


def manifests(
    *paths: str | Path, values: str | Path | Sequence[str | Path] = (), namespace: str = ""
) -> tuple[Object, ...]:
    """Return the objects of YAML or JSON files, of Helm charts, or of kustomizations.

    Args:
        paths: files, charts, kustomizations, or folders whose files are read in the order of their
            names. Charts are rendered by ``helm``, and kustomizations by ``kubectl``. Hidden files
            and those of other tools in a folder are skipped with a warning.
        values: files with values for the charts.
        namespace: the namespace for which the charts are rendered.

    Raises:
        InvalidScenario: a file is missing or malformed, or cannot be rendered.
    """
    files = (values,) if isinstance(values, str | Path) else values
    if files and not any(is_chart(Path(path)) for path in paths):
        raise InvalidScenario("values are given, but none of the paths is a Helm chart")
    options = ChartOptions(values=files, namespace=namespace)
    objects: list[Object] = []
    for path in map(Path, paths):
        source = read_source(path, options)
        warn_ignored(path, source.ignored)
        objects += source.objects
    return tuple(objects)


@attrs.frozen
class Source:
    """The objects that a path stands for.

    Attributes:
        ignored: a sentence for each part of a folder that was not read.
    """

    objects: tuple[Object, ...]
    ignored: tuple[str, ...] = ()


def read_source(path: Path, options: ChartOptions | None = None) -> Source:
    """Read a chart, a kustomization, a file, or a folder as people keep it in a repository.

    A folder may have other things in it, such as workflows, values or charts, which are reported.

    Raises:
        InvalidScenario: a file is missing or malformed, or cannot be rendered.
    """
    chart = path.parent if path.name == "Chart.yaml" and path.is_file() else path
    if is_chart(chart):
        output = render_chart(chart, options or ChartOptions())
        return parse_source(output, f"`helm template {chart}`")
    if is_kustomization(path):
        return parse_source(render_kustomization(path), f"`kubectl kustomize {path}`")
    if not path.is_dir():
        return Source(tuple(map(deep_copy, objects_in(*files_in(path)))))
    contents = _contents_of(path)
    objects = tuple(deep_copy(obj) for file in contents.manifests for obj in objects_in(file))
    if contents.packages and not objects:
        raise InvalidScenario(
            f"{path} contains only charts or kustomizations: "
            f"give one of {listed(contents.packages, NAMED_MAX)}"
        )
    return Source(objects, contents.ignored)


def parse_source(data: bytes, origin: str) -> Source:
    """Return the objects in the output of a program, which ``origin`` names in errors.

    Raises:
        InvalidScenario: the output is malformed.
    """
    return Source(tuple(map(deep_copy, _parse_manifests(data, origin, strict=False))))


def _contents_of(folder: Path) -> FolderContents:
    try:
        return folder_contents(folder, is_package=lambda e: is_chart(e) or is_kustomization(e))
    except OSError as problem:
        raise InvalidScenario(f"{folder}: {problem.strerror}") from problem


def files_in(path: Path) -> list[Path]:
    """Return a file, or the manifests below a folder; warn of the files that are skipped.

    Raises:
        InvalidScenario: there is no such path.
    """
    if path.is_dir():
        contents = _contents_of(path)
        warn_ignored(path, contents.ignored)
        return contents.manifests
    if not path.is_file():
        raise InvalidScenario(
            f"there is no file or folder {path} in {Path.cwd()}", literal=str(path)
        )
    return [path]


def objects_in(file: Path, *, strict: bool = False) -> tuple[Object, ...]:
    """Return the objects of a file, which must not be changed.

    Args:
        strict: whether to refuse duplicate keys.

    Raises:
        InvalidScenario: the file is malformed, or has something other than objects.
    """
    try:
        return _parse_manifests(file.read_bytes(), str(file), strict)
    except OSError as problem:
        raise InvalidScenario(f"{file}: {problem.strerror}") from problem


@lru_cache(maxsize=256)  # each workload of an operator reads its CRDs, which takes seconds
def _parse_manifests(data: bytes, origin: str, strict: bool) -> tuple[Object, ...]:
    try:
        return tuple(map(_named, manifest_entries(data, origin, strict=strict)))
    except MalformedManifest as problem:
        raise InvalidScenario(str(problem)) from problem


def _named(entry: ManifestEntry) -> Object:
    """Return an object with a name in place of ``generateName``, since steps know it by name."""
    metadata = dict(entry.obj["metadata"])
    if metadata.get("name"):
        return entry.obj
    metadata["name"] = f"{metadata.pop('generateName')}{entry.line}"
    return {**entry.obj, "metadata": metadata}


def leaves_of(
    value: Any, path: tuple[str | int, ...] = ()
) -> Iterator[tuple[tuple[str | int, ...], Any]]:
    """Yield every member of nested maps and lists with its path, parents first."""
    members: Iterable[tuple[Any, Any]] = ()
    if isinstance(value, dict | list):
        members = value.items() if isinstance(value, dict) else enumerate(value)
    for key, member in members:
        yield (*path, key), member
        yield from leaves_of(member, (*path, key))


def texts_in(value: Any) -> Iterator[str]:
    """Yield all texts in nested maps and lists."""
    return (member for _, member in leaves_of(value) if isinstance(member, str))
