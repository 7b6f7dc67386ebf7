"""Renders kustomizations with the user's own ``kubectl`` or ``kustomize``."""

from pathlib import Path
from typing import Final

from kactors.scenario.manifest_rendering import find_program, output_of

_KUSTOMIZATIONS: Final = ("kustomization.yaml", "kustomization.yml", "Kustomization")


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
