"""Renders kustomizations with the user's own ``kubectl`` or ``kustomize``; lists their files."""

import os
import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from kactors.api.meta import kind_of, name_of
from kactors.api.objects import Object
from kactors.scenario.manifest_rendering import find_program, output_of
from kactors.wire.documents import read_documents

_KUSTOMIZATIONS: Final = ("kustomization.yaml", "kustomization.yml", "Kustomization")
#: The settings that list files and folders with objects, in the order in which they are read.
INCLUDES: Final = ("resources", "bases", "components")
_PATCHES: Final = ("patchesStrategicMerge", "patches", "patchesJson6902")
_LABELS: Final = ("labels", "matchLabels", "selector", "labelSelector")
#: The keys under which a setting writes. One that is not listed may rename or write anything.
_WRITTEN_KEYS: Final[dict[str, tuple[str, ...]]] = {
    **dict.fromkeys(("apiVersion", "kind", "metadata", "generatorOptions"), ()),
    **dict.fromkeys((*INCLUDES, *_PATCHES), ()),
    "namespace": ("namespace",),
    "images": ("image",),
    "replicas": ("replicas",),
    "labels": _LABELS,
    "commonLabels": _LABELS,
    "commonAnnotations": ("annotations",),
    "configMapGenerator": ("data", "binaryData"),
    "secretGenerator": ("data", "stringData"),
}


class UncertainOrigin(Exception):
    """A field may be written by something else than a resource or a patch in a local file."""


def is_kustomization(path: Path) -> bool:
    """Return whether a path is the file of a kustomization, or its folder."""
    return path.name in _KUSTOMIZATIONS if path.is_file() else index_of(path) is not None


def index_of(folder: Path) -> Path | None:
    """Return the file of the kustomization in a folder, if there is one."""
    return next(filter(Path.is_file, map(folder.joinpath, _KUSTOMIZATIONS)), None)


def render_kustomization(path: Path, *flags: str) -> bytes:
    """Return the manifests of a kustomization.

    Raises:
        InvalidScenario: ``kubectl`` is missing, or refuses the kustomization.
    """
    names = ("kubectl", "kustomize")
    program = find_program(
        names, path, "a kustomization", "https://kubernetes.io/docs/tasks/tools/"
    )
    folder = path if path.is_dir() else path.parent
    verb = "kustomize" if Path(program).stem == "kubectl" else "build"
    return output_of([program, verb, *flags, str(folder.resolve())], path)


def files_for(index: Path, obj: Object, keys: Sequence[str | int]) -> Iterator[tuple[Path, bool]]:
    """Yield the files that may write a field, in their order, each with whether it is a patch.

    kustomize itself can only tell the resource of an object, but not which patch has set a field.

    Raises:
        UncertainOrigin: the field may also come from somewhere else.
        OSError, MalformedDocument: a kustomization cannot be read.
    """
    documents = (one.value for one in read_documents(index.read_bytes(), repeated=[]))
    written = next((value for value in documents if isinstance(value, dict)), {})
    settings = {name: value for name, value in written.items() if value}
    if any(name not in _WRITTEN_KEYS or {*keys} & {*_WRITTEN_KEYS[name]} for name in settings):
        raise UncertainOrigin
    for name in (name for key in INCLUDES for name in settings.get(key, ())):
        path = _beside(index, name)
        if inner := index_of(path):
            yield from files_for(inner, obj, keys)
        else:
            yield path, False
    for entry in (entry for key in _PATCHES for entry in settings.get(key, ())):
        patch = {"path": entry} if isinstance(entry, str) else entry
        if patch.keys() == {"path"}:
            yield _beside(index, patch["path"]), True
        elif _may_select(patch, obj):
            raise UncertainOrigin


def _beside(index: Path, name: str) -> Path:
    path = index.parent / name
    short = Path(os.path.normpath(path))  # which is another file if ".." follows a link
    if not os.path.exists(path):  # noqa: PTH110 - a URL or an inline patch can be long
        raise UncertainOrigin
    return short if short.resolve() == path.resolve() else path


def _may_select(patch: dict[str, Any], obj: Object) -> bool:
    """Return whether an inline patch, or one with a target, may apply to an object."""
    if not (target := patch.get("target")):
        return "patch" not in patch or name_of(obj) in patch["patch"]
    # A target has regular expressions, of which only plain words are certain to differ.
    return not any(
        re.fullmatch(r"[\w-]+", str(target.get(key) or "")) and str(target[key]) != own
        for key, own in (("kind", kind_of(obj)), ("name", name_of(obj)))
    )
