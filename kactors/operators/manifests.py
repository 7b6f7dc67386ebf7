"""Reads the manifests of a test."""

from collections.abc import Iterator
from pathlib import Path

from kactors.api.objects import Object, deep_copy
from kactors.errors import KactorsError
from kactors.scenario.manifest_files import files_in, objects_in


def read_manifests(source: str | Path | Object, folder: Path) -> Iterator[Object]:
    """Yield the objects of a YAML or JSON file, of a folder of them, or the given object itself.

    Args:
        source: a path, relative to the test's directory or the working directory; or an object.
        folder: the test's directory, which is searched first.

    Raises:
        KactorsError: the file does not exist, or is malformed.
    """
    if not isinstance(source, str | Path):
        yield source
        return
    path = folder / source if (folder / source).exists() else Path(source)
    if not path.exists():
        raise KactorsError(f"there is no file {source} in {folder} or {Path.cwd()}")
    for file in files_in(path):
        yield from map(deep_copy, objects_in(file, strict=True))
