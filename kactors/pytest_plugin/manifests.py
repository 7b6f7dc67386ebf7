"""Reads the manifests of a test."""

from collections.abc import Iterator
from pathlib import Path

from kactors.api.objects import Object
from kactors.errors import KactorsError
from kactors.wire.documents import MalformedDocument, read_documents


def read_manifests(source: str | Path | Object, folder: Path) -> Iterator[Object]:
    """Yield the objects of a YAML or JSON file, or the given object itself.

    Args:
        source: a path, relative to the test's directory or the working directory; or an object.
        folder: the test's directory, which is searched first.

    Raises:
        KactorsError: the file does not exist, or is malformed.
    """
    if not isinstance(source, str | Path):
        yield source
        return
    path = folder / source
    if not path.is_file():
        path = Path(source)
    if not path.is_file():
        raise KactorsError(f"there is no file {source} in {folder} or {Path.cwd()}")
    try:
        documents = [document.value for document in read_documents(path.read_bytes())]
    except MalformedDocument as problem:
        raise KactorsError(f"{path}:{problem.line}: {problem.problem}") from problem
    for obj in documents:
        if obj and obj.get("kind") == "List":
            yield from obj["items"]
        elif obj:
            yield obj
