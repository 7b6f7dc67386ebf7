"""Changes to a release: applied in the simulation, and written as a kustomization."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, Literal

import attrs

from kactors.api.objects import Object
from kactors.wire.yaml_writer import yaml_text

#: The first line of our kustomizations, by which they are told from a user's own.
MARK: Final = "# The release with the patches of kactors. This file is replaced by each run."


@attrs.frozen
class Change:
    """A strategic merge patch, a new object, or a deletion, in the form that kustomize reads.

    Attributes:
        effect: the same change to an object that is simulated in place of the user's.
    """

    action: Literal["patch", "add", "delete"]
    document: Object
    effect: "Change | None" = None


def patch_of(obj: Object, fields: Object) -> Change:
    """Return the patch that sets some fields of an object."""
    return Change("patch", _heading(obj) | fields)


def addition(obj: Object) -> Change:
    """Return the change that adds an object."""
    return Change("add", obj)


def deletion(obj: Object) -> Change:
    """Return the change that deletes an object."""
    return Change("delete", {"$patch": "delete"} | _heading(obj))


def simulated(changes: Iterable[Change]) -> Iterator[Change]:
    """Yield changes with their effects; a built-in object with an effect is not simulated."""
    for change in changes:
        if not change.effect or change.document["kind"] == "Rollout":
            yield change
        if change.effect:
            yield change.effect


def _heading(obj: Object) -> Object:
    metadata = {
        key: obj["metadata"][key] for key in ("name", "namespace") if key in obj["metadata"]
    }
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], "metadata": metadata}


def as_yaml(documents: Iterable[Object], *, short: bool = False) -> str:
    """Return objects as YAML documents; ``short`` puts each innermost map and list on one line."""
    return yaml_text(*documents, layout="short" if short else "block")


def kustomization(
    given: Sequence[Object], patches: Sequence[tuple[str, Sequence[Change]]]
) -> dict[str, str]:
    """Return the files of a kustomization that applies changes to objects, by their names.

    Args:
        patches: each with a name for its files, in the order in which they are to be applied.
    """
    files = {"manifests.yaml": as_yaml(given)}
    resources, patch_files = list(files), []
    for name, changes in patches:
        if added := [change.document for change in changes if change.action == "add"]:
            resources.append(f"{name}-new.yaml")
            files[resources[-1]] = as_yaml(added)
        # One document in each file: some versions of kustomize crash on a deletion among several.
        others = [change for change in changes if change.action != "add"]
        for number, change in enumerate(others, 1):
            patch_files.append(f"{name}-{number}.yaml" if others[1:] else f"{name}.yaml")
            files[patch_files[-1]] = as_yaml([change.document])
    index = {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": resources,
        "patches": [{"path": name} for name in patch_files],
    }
    return files | {"kustomization.yaml": f"{MARK}\n{as_yaml([index])}"}
