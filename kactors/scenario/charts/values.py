"""The values that a chart has: those of its ``values.yaml``, and those that its templates read."""

import io
import re
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.objects import Object
from kactors.wire.documents import MalformedDocument, read_documents

Key = tuple[str, ...]
"""The path of a value, or of a file in a chart."""

_MENTION: Final = re.compile(r"\.Values((?:\.\w+)+)")
_MAIN_FILES: Final = ("*.yaml", "templates/**/*", "charts/*.tgz")
#: Not those in hidden folders, since a chart may be the root of a Git repository.
_ALL_FILES: Final = ("*", "[!.]*/**/*")


@attrs.frozen
class ChartValues:
    """The values of a chart and of its dependencies.

    Attributes:
        defaults: the values without any of the user's.
        mentions: the keys that each template reads, by its path as Helm prints it.
        folders: the folder of each dependency, by the one that Helm prints, which has its alias.
    """

    defaults: Object
    mentions: Mapping[Key, list[Key]]
    folders: Mapping[Key, Key]

    @classmethod
    def read(cls, chart: Path) -> "ChartValues":
        """Read a folder or an archive that helm has rendered."""
        return _values_of(_unpacked(chart.read_bytes()) if chart.is_file() else dict(_files(chart)))


def joined(first: Object, second: Object) -> Object:
    """Return the union of two sets of values; the second wins, and its nulls are kept."""
    union = dict(first)
    for key, value in second.items():
        is_map = isinstance(value, dict) and isinstance(union.get(key), dict)
        union[key] = joined(union[key], value) if is_map else value
    return union


def parse_values(data: bytes | str | None) -> Object:
    """Return the map in a YAML file; an empty one if there is none that we can read."""
    with suppress(MalformedDocument):
        for document in read_documents(data or "", []):
            if isinstance(document.value, dict):
                return document.value
    return {}


def prefix_of(template: Key) -> Key:
    """Return the key below which the values of a template's chart are."""
    return (template[1], *prefix_of(template[2:])) if template[:-2][:1] == ("charts",) else ()


def texts_of(chart: Path) -> Iterator[tuple[Key, str]]:
    """Yield all files of a folder or an archive, also those of its packaged dependencies."""
    files = _unpacked(chart.read_bytes()) if chart.is_file() else dict(_files(chart, _ALL_FILES))
    return _texts_in(files)


def _texts_in(files: Mapping[Key, bytes]) -> Iterator[tuple[Key, str]]:
    for path, data in files.items():
        if path[-2:-1] == ("charts",) and path[-1].endswith(".tgz"):
            yield from _texts_in(_unpacked(data))
        elif path:
            yield path, data.decode(errors="replace")


def _files(chart: Path, patterns: Sequence[str] = _MAIN_FILES) -> Iterator[tuple[Key, bytes]]:
    for pattern in patterns:
        for file in filter(Path.is_file, sorted(chart.glob(pattern))):
            with suppress(OSError):  # then helm has ignored it, too
                yield file.relative_to(chart).parts, file.read_bytes()
    for index in sorted(chart.glob("charts/*/Chart.yaml")):
        for key, data in _files(index.parent, patterns):
            yield ("charts", index.parent.name, *key), data


def _unpacked(data: bytes) -> dict[Key, bytes]:
    files = {}
    with (
        suppress(tarfile.TarError, EOFError, OSError),
        tarfile.open(fileobj=io.BytesIO(data)) as tar,
    ):
        for member in tar:
            if member.isfile() and (file := tar.extractfile(member)):
                files[tuple(member.name.split("/")[1:])] = file.read()
    return files


def _values_of(files: Mapping[Key, bytes]) -> ChartValues:
    defaults = parse_values(files.get(("values.yaml",)))
    mentions = {
        path: [tuple(key.split(".")[1:]) for key in _MENTION.findall(data.decode(errors="replace"))]
        for path, data in files.items()
        if path[:1] == ("templates",)
    }
    declared: list[Any] = []
    for index in ("Chart.yaml", "requirements.yaml"):
        declared += parse_values(files.get((index,))).get("dependencies") or ()
    folders: dict[Key, Key] = {}
    for folder, inner in _dependencies(files):
        name, values = parse_values(inner.get(("Chart.yaml",))).get("name"), _values_of(inner)
        own = ("charts", folder or str(name))
        aliases = [entry.get("alias") or name for entry in declared if entry.get("name") == name]
        for alias in map(str, aliases or [name]):
            defaults = joined({alias: values.defaults}, defaults)
            for printed, real in {(): (), **values.folders}.items():
                folders["charts", alias, *printed] = (*own, *real)
            for path, keys in values.mentions.items():
                mentions["charts", alias, *path] = [(alias, *key) for key in keys]
    return ChartValues(defaults, mentions, folders)


def _dependencies(files: Mapping[Key, bytes]) -> Iterator[tuple[str, Mapping[Key, bytes]]]:
    """Yield the files of each dependency with its folder, which is empty for an archive."""
    for path, data in files.items():
        if path[:1] == ("charts",) and len(path) == 2 and path[1].endswith(".tgz"):
            yield "", _unpacked(data)
        elif path[:1] == ("charts",) and path[2:] == ("Chart.yaml",):
            yield path[1], {key[2:]: files[key] for key in files if key[:2] == path[:2]}
