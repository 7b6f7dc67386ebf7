"""Reads the manifests of a test, and those of an operator's repository."""

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from kactors.api.objects import Object, deep_copy
from kactors.errors import KactorsError
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import files_in, objects_in, read_source
from kactors.scenario.manifest_rendering import ChartOptions, is_chart, is_kustomization

_SUFFIXES: Final = (".yaml", ".yml", ".json")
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
        raise KactorsError(f"there is no file {source} in {folder} or {Path.cwd()}")
    if is_chart(path) or (path.is_file() and is_kustomization(path)):
        yield from read_source(path).objects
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
        self._unreadable: list[str] = []
        self._ignored: list[str] = []

    @property
    def left_out(self) -> list[str]:
        """A sentence for each part that was not read as it is meant."""
        files = self._unreadable
        unreadable = (
            [f"files without manifests were left out ({len(files)}): {files[0]}"] if files else []
        )
        return [*unreadable, *self._ignored]

    def objects_at(self, path: Path) -> tuple[Object, ...]:
        """Return the objects of a file, a chart, a kustomization or a folder.

        Raises:
            InvalidScenario: the path is missing, or it is a file or chart that cannot be read.
        """
        if path not in self._read:
            is_package = path.name == "Chart.yaml" or is_chart(path)
            if is_package or (path.is_file() and is_kustomization(path)):
                objects = read_source(path, self._options).objects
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
            names = ", ".join(entry.name for entry in others)
            self._ignored += [f"of {names} in {folder}, only what {main} includes was read"] * bool(
                names
            )
        for entry in entries:
            if is_chart(entry):
                yield from self._try_rendering(entry) or self._files(files_in(entry))
            elif entry.is_dir() and not entry.is_symlink():
                yield from self._folder(entry, renders=False)
            elif entry.is_file() and entry.suffix in _SUFFIXES and not is_kustomization(entry):
                yield from self._files([entry])

    def _try_rendering(self, package: Path) -> tuple[Object, ...]:
        try:
            return read_source(package, self._options).objects
        except InvalidScenario as problem:
            reason = " ".join(str(problem).split())[:_REASON_MAX]
            self._ignored.append(f"the files of {package} were read one by one: {reason}")
            return ()

    def _files(self, files: Iterable[Path]) -> Iterator[Object]:
        for file in files:
            try:
                yield from objects_in(file)
            except InvalidScenario as problem:
                self._unreadable.append(str(problem))
