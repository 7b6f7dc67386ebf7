"""Reads the manifests of a test, and those of an operator's repository."""

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from kactors.api.custom.schema import CustomStructure
from kactors.api.errors import ApiError
from kactors.api.manifest_folders import folder_contents, is_hidden, is_manifest
from kactors.api.manifests import MANIFEST_SUFFIXES
from kactors.api.meta import kind_of, name_of, namespace_of
from kactors.api.objects import Object, deep_copy
from kactors.api.resource import Resource
from kactors.api.rest import before_create
from kactors.api.schema.conform import conform
from kactors.errors import KactorsError
from kactors.evidence.notice import Notice
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_files import (
    chart_at,
    files_in,
    objects_in,
    read_for_user,
    read_source,
)
from kactors.scenario.manifest_rendering import ChartOptions, is_chart

_SAMPLES: Final = ("samples", "examples")
_NOT_SOURCES: Final = (".git", ".github", ".kactors", "node_modules", "vendor")
_REASON_MAX: Final = 300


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
        raise KactorsError(
            f"there is no file {source} in {folder} or {Path.cwd()}: correct the path"
        )
    if chart_at(path) or (path.is_file() and is_kustomization(path)):
        yield from read_for_user(path).objects
        return
    for file in files_in(path):
        yield from map(deep_copy, objects_in(file, strict=True))


class Repository:
    """Reads the manifests of an operator as its repository has them.

    Such folders also contain templates, patches, several overlays and the settings of tools.

    Attributes:
        left_out: a sentence for each part that was not read.
    """

    def __init__(self, options: ChartOptions) -> None:
        self._options = options
        self._read: dict[Path, tuple[Object, ...]] = {}
        self._unrelated: list[str] = []
        self._ignored: list[Notice] = []

    @property
    def left_out(self) -> list[Notice]:
        """A sentence for each part that was not read as it is meant."""
        files = self._unrelated
        if not files:
            return self._ignored
        text = (
            f"files without manifests were left out ({len(files)}): {files[0]}; check that the "
            "operator needs none of them"
        )
        return [Notice("files-not-read", text, case="unrelated", kind="invalid"), *self._ignored]

    def objects_at(self, path: Path) -> tuple[Object, ...]:
        """Return the objects of a file, a chart, a kustomization or a folder.

        Raises:
            InvalidScenario: the path is missing, or it is a file or chart that cannot be read.
        """
        if path not in self._read:
            if chart_at(path) or (path.is_file() and is_kustomization(path)):
                objects = read_for_user(path, self._options).objects
            elif path.is_dir():
                objects = tuple(self._folder(path, renders=True))
            else:
                objects = objects_in(*files_in(path))
            self._read[path] = objects
        return self._read[path]

    def _folder(self, folder: Path, *, renders: bool) -> Iterator[Object]:
        if renders and is_kustomization(folder) and (rendered := self._try_rendering(folder)):
            yield from rendered
            return
        entries = sorted(entry for entry in folder.iterdir() if entry.name not in _NOT_SOURCES)
        # The layout of Kubebuilder and the Operator SDK: one overlay includes its neighbours.
        main = folder / "default"
        if is_kustomization(main) and (installed := self._try_rendering(main)):
            yield from installed
            others = [entry for entry in entries if entry != main and is_kustomization(entry)]
            others = [entry for entry in others if entry.name not in _SAMPLES]
            entries = [entry for entry in entries if entry != main and entry not in others]
            if names := ", ".join(entry.name for entry in others):
                text = (
                    f"of {names} in {folder}, only what {main} includes was read; give other "
                    "files with their own --samples"
                )
                self._ignored.append(
                    Notice("files-not-read", text, case="unrelated", kind="overlay")
                )
        for entry in entries:
            has_suffix = entry.suffix in MANIFEST_SUFFIXES
            if is_hidden(entry):
                if has_suffix or entry.is_dir():
                    self._unrelated.append(f"{entry}: it is hidden")
            elif is_chart(entry):
                yield from self._try_rendering(entry) or self._files(
                    folder_contents(entry).manifests
                )
            elif entry.is_dir() and not entry.is_symlink():
                yield from self._folder(entry, renders=False)
            elif has_suffix and entry.is_file() and not is_kustomization(entry):
                yield from self._files([entry])

    def _try_rendering(self, package: Path) -> tuple[Object, ...]:
        try:
            return read_source(package, self._options).objects
        except InvalidScenario as problem:
            reason = " ".join(str(problem).split())[:_REASON_MAX]
            text = (
                f"the files of {package} were read one by one: {reason}; correct that error to "
                "have the folder rendered as a whole"
            )
            self._ignored.append(Notice("part-not-built", text, kind="package", name=package.name))
            return ()

    def _files(self, files: Iterable[Path]) -> Iterator[Object]:
        for file in files:
            try:
                objects = objects_in(file)
            except InvalidScenario as problem:
                if is_manifest(file):
                    text = f"a manifest was left out: {problem}; correct it, or do not give it"
                    self._ignored.append(Notice("files-not-read", text, kind="invalid"))
                else:
                    self._unrelated.append(str(problem))
                continue
            if objects and not is_manifest(file):
                self._unrelated.append(f"{file}: these are the settings of another tool")
            else:
                yield from objects


def identity_of(obj: Object) -> tuple[str, str, str]:
    """Return the kind, the namespace and the name of an object."""
    return kind_of(obj), namespace_of(obj), name_of(obj)


def first_of_each_name(*objects: Object) -> tuple[Object, ...]:
    """Return the first object of each name: bundles repeat the other files."""
    firsts: dict[tuple[str, str, str], Object] = {}
    for obj in objects:
        firsts.setdefault(identity_of(obj), obj)
    return tuple(firsts.values())


def is_valid(resource: Resource, obj: Object) -> bool:
    """Return whether the API server would accept an object; examples often have placeholders."""
    try:
        candidate = conform(resource.schema, obj).obj
        if conversion := resource.conversion:  # an older version has the rules of the stored one
            resource, candidate = conversion.stored, conversion.to_stored(candidate)
        resource.strategy.default(candidate)
        before_create(resource, candidate)
    except ApiError:
        return False
    return True


def root_schema(definition: Object | None, api_version: str) -> Object:
    """Return the schema of one version of a CRD; empty if it has none."""
    spec = (definition or {}).get("spec") or {}
    versions = (
        version.get("schema")
        for version in spec.get("versions") or ()
        if version.get("name") == api_version.rpartition("/")[2]
    )
    return dict((next(versions, None) or spec.get("validation") or {}).get("openAPIV3Schema") or {})


def pruned(sample: Object, definition: Object) -> tuple[Object, Sequence[str]]:
    """Return a sample without the fields and list items that its CRD refuses, and the reasons.

    Examples often lag behind their CRD, or are ahead of it.
    """
    is_old = definition["apiVersion"].endswith("v1beta1")
    prunes = not definition["spec"].get("preserveUnknownFields", is_old)
    structure = CustomStructure(root_schema(definition, sample["apiVersion"]), prunes=prunes)
    try:
        conformed = structure.conform(deep_copy(sample))
    except ApiError:  # the API server will say what is wrong
        return sample, ()
    result, reasons = conformed.obj, [f"{path} (unknown field)" for path in conformed.unknown]
    while errors := structure.validator.errors(structure.completed(result)):
        smaller = _without(result, errors[0].field)
        if len(structure.validator.errors(structure.completed(smaller))) >= len(errors):
            break
        result = smaller
        reasons.append(f"{errors[0].field} ({errors[0].detail})")
    return (result if reasons else sample), reasons


def _without(obj: Object, path: str) -> Object:
    """Return a copy without a field of its spec, or without the item of a list that has it."""
    words = re.findall(r"\[\d+\]|[^.\[]+", path[: path.rfind("]") + 1] or path)
    keys = [int(word[1:-1]) if re.fullmatch(r"\[\d+\]", word) else word for word in words]
    smaller: Object = deep_copy(obj)
    with suppress(LookupError, TypeError):  # a missing field, or a key with a dot
        if keys[1:]:
            parent: Any = smaller
            for key in keys[:-1]:
                parent = parent[key]
            del parent[keys[-1]]
    return smaller
