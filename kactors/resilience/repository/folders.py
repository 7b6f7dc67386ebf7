"""Finds the charts, the top-level kustomizations and the folders of manifests in a repository."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from kactors.api.manifest_folders import is_manifest
from kactors.api.manifests import MANIFEST_SUFFIXES
from kactors.resilience.repository.application import Folder
from kactors.resilience.repository.input_files import files_of, settings_in
from kactors.scenario.kustomizations import index_of

_JSONNET: Final = (".jsonnet", ".libsonnet")


def folders_of(files: Sequence[Path]) -> tuple[list[Folder], list[Path]]:
    """Return what can be rendered on its own, and the other files that describe objects."""
    charts = {file.parent for file in files if file.name == "Chart.yaml"}
    packages, manifests, others = {}, [], []
    for file in files:
        if file.name == "Chart.yaml" and charts.isdisjoint(file.parent.parents):
            packages[file.parent] = file
        elif not charts.isdisjoint(file.parents):
            continue
        elif file == index_of(file.parent):
            packages[file.parent] = file
        elif file.suffix.lower() in MANIFEST_SUFFIXES and is_manifest(file):
            manifests.append(file)
        elif file.suffix in _JSONNET:
            others.append(file)
    parts = {part for path, index in packages.items() for part in files_of([path]) - {index}}
    folders = []
    for path, index in packages.items():
        settings = settings_in(index).data
        if index in parts:
            continue
        if settings.get("kind") == "Component" or settings.get("type") == "library":
            others += files_of([path])
        else:
            folders.append(Folder(path, (index,), is_package=True))
    plain: dict[Path, list[Path]] = {}
    for file in (file for file in manifests if file not in parts):
        # Its kustomization does not list it.
        (others if file.parent in packages else plain.setdefault(file.parent, [])).append(file)
    folders += (Folder(path, tuple(own), is_package=False) for path, own in plain.items())
    return folders, sorted(set(others))
