"""Reads the objects of YAML and JSON files, for workloads and steps."""

from collections.abc import Iterable, Iterator
from functools import lru_cache
from pathlib import Path
from typing import Any, Final

from kactors.api.objects import Object, deep_copy
from kactors.scenario.errors import InvalidScenario
from kactors.wire.documents import MalformedDocument, read_documents

_SUFFIXES: Final = (".yaml", ".yml", ".json")


def manifests(*paths: str | Path) -> tuple[Object, ...]:
    """Return the objects of YAML or JSON files, such as the output of ``helm template``.

    Args:
        paths: files, or folders whose files are read in the order of their names.

    Raises:
        InvalidScenario: a file is missing or malformed.
    """
    files = [file for path in paths for file in files_in(Path(path))]
    return tuple(deep_copy(obj) for file in files for obj in objects_in(file))


def files_in(path: Path) -> list[Path]:
    """Return a file, or the YAML and JSON files below a folder.

    Raises:
        InvalidScenario: there is no such path.
    """
    if path.is_dir():
        return sorted(
            file for file in path.rglob("*") if file.suffix in _SUFFIXES and file.is_file()
        )
    if not path.is_file():
        raise InvalidScenario(
            f"there is no file or folder {path} in {Path.cwd()}", literal=str(path)
        )
    return [path]


def objects_in(file: Path, *, strict: bool = False) -> tuple[Object, ...]:
    """Return the objects of a file, which must not be changed.

    Args:
        strict: whether to refuse duplicate keys, as today's kubectl does. Older ones took the
            last, and manifests of those years rely on it.

    Raises:
        InvalidScenario: the file is malformed, or has something other than objects.
    """
    try:
        return _parse_manifests(file.read_bytes(), strict)
    except OSError as problem:
        raise InvalidScenario(f"{file}: {problem.strerror}") from problem
    except MalformedDocument as problem:
        raise InvalidScenario(f"{file}:{problem.line}: {problem.problem}") from problem


@lru_cache(maxsize=256)  # each workload of an operator reads its definitions, which take seconds
def _parse_manifests(data: bytes, strict: bool) -> tuple[Object, ...]:
    documents = read_documents(data, repeated=None if strict else [])
    return tuple(
        obj
        for document in documents
        if document.value
        for obj in _objects_in_document(document.value, document.line)
    )


def _objects_in_document(value: Any, line: int) -> Iterator[Object]:
    metadata = value.get("metadata") if isinstance(value, dict) else None
    if isinstance(metadata, dict) and "name" not in metadata and "generateName" in metadata:
        # Steps know their objects by name.
        value = {**value, "metadata": {"name": f"{metadata['generateName']}{line}", **metadata}}
        del value["metadata"]["generateName"]
    if isinstance(value, dict) and value.get("kind") == "List":
        for item in value.get("items") or ():
            yield from _objects_in_document(item, line)
    elif (
        isinstance(value, dict)
        and isinstance(value.get("metadata"), dict)
        and all(isinstance(value.get(key), str) for key in ("apiVersion", "kind"))
        and isinstance(value["metadata"].get("name"), str)
    ):
        yield value
    else:
        raise MalformedDocument("an object needs apiVersion, kind and metadata.name", line)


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
