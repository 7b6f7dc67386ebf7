"""The YAML files that a job depends on, for workers on other machines."""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from kactors.search.user_code import Reference
lazy from kactors.wire.documents import MalformedDocument, read_documents

YAML_SUFFIXES: Final = (".yaml", ".yml", ".json")
#: The keys of a scenario whose values can be paths of manifests, without case and separators.
_PATH_KEYS: Final = (
    "workload",
    "setup",
    "apply",
    "helmupgrade",
    "manifests",
    "previous",
    "path",
    "values",
)
_YAML_BEGINS: Final = re.compile(r"(?:[ \t]*(?:#.*|\r)?\n)*apiVersion: kactors\.dev/")


def suffix_for(source: str) -> str:
    """Return the suffix of a file for a scenario that kactors has written: YAML or Python."""
    return ".yaml" if _YAML_BEGINS.match(source) else ".py"


def split_selector(path: Path) -> tuple[Path, str]:
    """Split ``events.yaml:drain``, ``FILE.py:NAME`` or ``module:NAME`` into a file and a name.

    The name is empty for other paths.
    """
    text = str(path)
    for suffix in YAML_SUFFIXES:
        file, found, name = text.partition(f"{suffix}:")
        if found and Path(file + suffix).is_file() and not path.exists():
            return Path(file + suffix), name
    reference = Reference.parse(text)
    if reference.name and (code := reference.file) and code.suffix == ".py" and not path.exists():
        return code, reference.name
    return path, ""


def yaml_files_of(argument: str) -> list[Path]:
    """Return the YAML file that an argument names, and the manifests and charts that it refers to.

    The list is empty if the argument is not such a file.
    """
    files: list[Path] = []
    with suppress(OSError, ValueError, MalformedDocument):  # the worker reports a broken file
        file, _ = split_selector(Path(argument))
        if file.suffix.lower() in YAML_SUFFIXES and file.is_file():
            files.append(file.resolve())
            for document in read_documents(file.read_bytes()):
                for name in _paths_in(document.value):
                    path = (file.parent / name).resolve()
                    files += [
                        inner for inner in (path, *sorted(path.rglob("*"))) if inner.is_file()
                    ]
    return list(dict.fromkeys(files))


def _paths_in(value: Any, key: str = "") -> Iterator[str]:
    if isinstance(value, str) and key in _PATH_KEYS:
        yield value
    elif isinstance(value, list):
        for item in value:
            yield from _paths_in(item, key)
    # An inline object has paths of its own, such as that of a probe.
    elif isinstance(value, dict) and not (key and "apiVersion" in value):
        for inner, member in value.items():
            if (folded := re.sub(r"[-_\s]", "", str(inner)).lower()) in (*_PATH_KEYS, "script"):
                yield from _paths_in(member, folded)
