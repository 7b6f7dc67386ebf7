"""Finds the files that a rendering may read, without rendering or downloading anything.

A file too many only costs a rendering. A file too few would hide a change.
"""

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from glob import escape, glob
from pathlib import Path
from typing import Final

from kactors.api.manifest_folders import folder_contents
from kactors.api.objects import Object
from kactors.resilience.inputs.gitops import argo_cd
from kactors.resilience.inputs.gitops.chart_sources import git_path
from kactors.resilience.inputs.gitops.fields import Fields, Manifest, parse_map, parse_values
from kactors.resilience.inputs.gitops.flux import Flux
from kactors.resilience.inputs.gitops.repository import shortened
from kactors.resilience.inputs.gitops.source_overrides import apply_overrides, override_files
from kactors.resilience.inputs.gitops.workspace import Workspace
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import index_of, is_kustomization
from kactors.scenario.manifest_files import leaves_of, texts_in
from kactors.scenario.manifest_rendering import is_chart

_PLUGINS: Final = ("generators", "transformers", "validators")
_VARIABLE: Final = re.compile(r"\{\{.*?\}\}|\$\{\w+\}|\$\w+")
#: The rendering reports these, and the file with the mistake is an input by then.
_MISTAKES: Final = (InvalidScenario, OSError, ValueError)


def settings_in(file: Path) -> Fields:
    """Return the map in a file; an empty one if it is missing or malformed."""
    with suppress(*_MISTAKES):
        return Fields(parse_map(file.read_bytes(), file), str(file))
    return Fields({}, str(file))


def dependencies_in(file: Path) -> list[Object]:
    """Return the dependencies in a file of a chart."""
    with suppress(InvalidScenario):
        return [entry.data for entry in settings_in(file).maps("dependencies")]
    return []


def files_of(paths: Iterable[Path]) -> set[Path]:
    """Return files, and those of charts, of kustomizations, and of folders as Flux builds them."""
    seen, files, waiting = set(), set(), [*paths]
    while waiting:
        with suppress(*_MISTAKES):
            path = shortened(given := waiting.pop())
            if path.is_file():
                # A link counts by its own name, too, as it may have led to another of the files.
                files |= {path, Path(os.path.normpath(given))}
            elif path.is_dir() and path not in seen:
                seen.add(path)
                for part in _parts_of(path):
                    waiting.append(part)  # noqa: PERF402 - those before a mistake count
    return files


def _parts_of(folder: Path) -> Iterator[Path]:
    index = index_of(folder)
    if is_chart(folder):
        yield from _all_below(folder)
        for name in ("Chart.yaml", "requirements.yaml"):
            urls = (str(entry.get("repository")) for entry in dependencies_in(folder / name))
            yield from (folder / u.removeprefix("file://") for u in urls if u.startswith("file://"))
    elif index is None:
        contents = folder_contents(folder, is_package=is_kustomization)
        yield from (*contents.manifests, *contents.others, *contents.packages)
    if index is None:
        return
    yield index
    settings = settings_in(index)
    yield from _named_files(folder, settings.data)
    for key in ("resources", "bases", "components", *_PLUGINS):
        yield from (folder / name for name in settings.texts(key) if "\n" not in name)
    home = folder / (settings.map("helmGlobals").text("chartHome") or "charts")
    for entry in settings.maps("helmCharts"):
        name = entry.text("name")
        yield from (home / name, home / f"{name}-{entry.text('version')}" / name)
    for name in (name for key in _PLUGINS for name in settings.texts(key)):
        if "\n" in name or (folder / name).is_file():
            text = name if "\n" in name else (folder / name).read_bytes()
            yield from _named_files(folder, [*parse_values(text, name)])


def _all_below(folder: Path, above: tuple[Path, ...] = ()) -> Iterator[Path]:
    above += (folder.resolve(),)  # links may lead in circles
    for entry in folder.iterdir():
        if entry.is_file():
            yield entry
        elif entry.is_dir() and entry.name != ".git" and entry.resolve() not in above:
            yield from _all_below(entry, above)


def _named_files(folder: Path, settings: object) -> Iterator[Path]:
    """Yield the files that any text names, also as ``KEY=FILE``."""
    for text in texts_in(settings):
        for name in {text, text.split("=")[-1]}:
            with suppress(*_MISTAKES):  # it is too long for a name
                yield from filter(Path.is_file, [folder / name])


def _matches(folder: Path, pattern: str) -> list[Path]:
    """Return the paths that a name with wildcards and variables may stand for."""
    pattern = f"{escape(str(folder))}/{_VARIABLE.sub('*', pattern).lstrip('/')}"
    return [*map(Path, glob(pattern, recursive=True))]  # noqa: PTH207 - Path's refuses some patterns


def files_of_deployer(flux: Flux, deployer: Manifest) -> set[Path]:
    """Return the files that an Application, an ApplicationSet or a Kustomization refers to."""
    paths: list[Path] = []
    with suppress(*_MISTAKES):
        spec = deployer.fields()
        if deployer.obj["kind"] == "Application":
            for source in spec.maps("sources") or [spec.map("source")]:
                paths += _paths_of_source(flux.space, deployer, source)
        elif deployer.obj["kind"] == "ApplicationSet":
            texts = (str(text) for keys, text in leaves_of(spec.data) if keys[-1] == "path")
            patterns = [text for text in texts if _VARIABLE.sub("", text).strip("./")]
            paths += [path for pattern in patterns for path in _matches(Path(), pattern)]
        else:
            paths.append(folder := flux.folder_of(deployer))
            paths += (folder / name for name in spec.texts("components"))
    return files_of(paths)


def _paths_of_source(space: Workspace, application: Manifest, source: Fields) -> list[Path]:
    folder, paths = Path(), []
    if source.text("path"):
        url, revision, path = map(source.text, ("repoURL", "targetRevision", "path"))
        with suppress(*_MISTAKES):  # it is in another repository
            _, folder = git_path(space, url, revision, path, application.origin)
            paths += (overrides := override_files(folder, application))
            with suppress(*_MISTAKES):
                apply_overrides(source, overrides)
            paths += _paths_in_folder(folder, source)
    helm = source.map("helm")
    names = [*helm.texts("valueFiles"), *(p.text("path") for p in helm.maps("fileParameters"))]
    for name in (re.sub(r"^secrets[\w+-]*://(.*\?)?", "", name) for name in names):
        from_root = re.sub(r"^\$[\w-]+/", "", name)
        matches = _matches(Path(), from_root) if name.startswith(("$", "/")) else []
        paths += filter(Path.is_file, (*matches, *_matches(folder, name)))
    kustomize = source.map("kustomize")
    paths += (folder / name for name in kustomize.texts("components"))
    return [*paths, *_named_files(folder, kustomize.data)]


def _paths_in_folder(folder: Path, source: Fields) -> list[Path]:
    directory = source.map("directory")
    if "plugin" in source.data or any(folder.glob("*.jsonnet")):  # programs may read anything
        return [folder, *_all_below(folder)]
    is_plain = any(map(directory.data.get, ("include", "exclude", "recurse")))
    if not is_plain and (is_chart(folder) or is_kustomization(folder)):
        return [folder]
    files = _all_below(folder) if directory.get("recurse", bool) else folder.iterdir()
    return [
        file
        for file in filter(Path.is_file, files)
        if argo_cd.is_included(directory, file.relative_to(folder))
    ]


def files_of_release(release: Manifest, sources: Iterable[Manifest]) -> set[Path] | None:
    """Return the files of a HelmRelease's chart; None if they may be here but were not found."""
    with suppress(*_MISTAKES):
        charts = [m.fields() for m in sources if m.obj["kind"] == "HelmChart"]
        spec = next(iter(charts), release.fields().map("chart").map("spec"))
        if spec.map("sourceRef").text("kind") in {"", "HelmRepository"}:
            return set()
        # An artifact may be made of any folder above.
        names = (spec.text("chart"), *spec.texts("valuesFiles"))
        paths = [up / name.lstrip("/") for up in release.origin.file.parents for name in names]
        if any(map(is_chart, paths)) or spec.map("sourceRef").text("kind") == "GitRepository":
            return files_of(path for path in paths if path.is_file() or is_chart(path))
    return None
