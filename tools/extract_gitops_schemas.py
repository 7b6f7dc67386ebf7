"""Writes the fields that the CRDs of Flux and Argo CD accept, with their types and limits.

Usage: ``python -m tools.extract_gitops_schemas CLONE...``, with Git clones of fluxcd's
helm-controller, kustomize-controller and source-controller, and of argoproj/argo-cd (Apache-2.0).

An API version that Flux has removed gets its schema from the last minor release that had it.
"""

import gzip
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import yaml

OUTPUT: Final = Path(__file__).parents[1] / "kactors/resilience/inputs/gitops/schemas.json.gz"
_PROSE: Final = ("description", "message")
_FLUX: Final = "config/crd/bases/"
_ARGO_CD: Final = ("manifests/crds/application-crd.yaml", "manifests/crds/applicationset-crd.yaml")


def _git(clone: str, *arguments: str) -> str:
    return subprocess.check_output(["git", "-C", clone, *arguments], text=True)  # noqa: S603, S607


def _definitions(clone: str) -> Iterator[Any]:
    """Yield the CRDs of a clone, the newest first."""
    revisions = ["HEAD"]
    if _git(clone, "ls-tree", "HEAD", _FLUX):
        revisions += _git(clone, "tag", "--list", "--sort=-v:refname", "v1.*.0").split()
    for revision in revisions:
        for file in _git(clone, "ls-tree", "--name-only", revision, _FLUX, *_ARGO_CD).split():
            yield yaml.load(_git(clone, "show", f"{revision}:{file}"), yaml.CSafeLoader)


def _without_prose(value: Any) -> Any:
    if isinstance(value, list):
        return list(map(_without_prose, value))
    if not isinstance(value, dict):
        return value
    return {
        key: _without_prose(member)
        for key, member in value.items()
        if key not in _PROSE or isinstance(member, dict)  # a field may have such a name
    }


def main(clones: list[str]) -> None:
    """Write the schema of each ``GROUP/VERSION/KIND``."""
    schemas: dict[str, Any] = {}
    for spec in (crd["spec"] for clone in clones for crd in _definitions(clone)):
        for version in spec["versions"]:
            schema = _without_prose(version["schema"]["openAPIV3Schema"])
            schema["properties"].pop("status", None)
            schemas.setdefault(f"{spec['group']}/{version['name']}/{spec['names']['kind']}", schema)
    OUTPUT.write_bytes(gzip.compress(json.dumps(schemas, sort_keys=True).encode(), mtime=0))


if __name__ == "__main__":
    main(sys.argv[1:])
