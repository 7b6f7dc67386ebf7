"""Finds the patches of a repository's kustomizations, without building them."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

import attrs

from kactors.api.objects import field
from kactors.resilience.inputs.gitops.fields import Fields, Manifest, parse_map, parse_values
from kactors.resilience.inputs.gitops.repository import Repository, shortened
from kactors.scenario.errors import InvalidScenario


class _Patch(NamedTuple):
    """A patch of the kustomization in a folder."""

    folder: Path
    file: Path
    text: str
    target: Fields

    def may_change(self, manifest: Manifest) -> bool:
        """Return whether an object has the kind and the name; selectors are assumed to match."""
        pairs = ("kind", manifest.obj["kind"]), ("name", manifest.name)
        with suppress(re.error, InvalidScenario):
            if not self.target.data:
                return manifest.name in self.text and any(
                    field(patch, "kind") == manifest.obj["kind"]
                    and field(patch, "metadata", "name") == manifest.name
                    for patch in parse_values(self.text, self.file)
                )
            return all(re.fullmatch(self.target.text(k) or ".*", v) for k, v in pairs)
        return not self.target.data  # kustomize may accept a patch that we cannot parse


@attrs.define(eq=False, slots=False)
class Overlays:
    """The well-formed kustomizations of a repository. All paths are `shortened`."""

    repository: Repository

    def _indexes(self, word: str = "") -> Iterator[tuple[Path, Fields]]:
        for file, text in self.repository.texts.items():
            if file.stem == "kustomization" and word in text:
                with suppress(InvalidScenario):
                    yield shortened(file), Fields(parse_map(text, file), "")

    @cached_property
    def _patches(self) -> list[_Patch]:
        patches = []
        for index, settings in self._indexes("patches"):
            with suppress(InvalidScenario):
                entries = [*settings.maps("patches"), *settings.maps("patchesJson6902")]
                merges = settings.texts("patchesStrategicMerge")
                entries += (Fields({"patch" if "\n" in m else "path": m}, "") for m in merges)
                for entry in entries:
                    file = shortened(index.parent / (entry.text("path") or index.name))
                    text = entry.text("patch") or self.repository.texts.get(file.absolute(), "")
                    patches.append(_Patch(index.parent, file, text, entry.map("target")))
        return patches

    def patched_with(self, file: Path) -> list[Path]:
        """Return the folders that use a file as a patch."""
        return [patch.folder for patch in self._patches if patch.file == file]

    def patches_of(self, manifest: Manifest, folders: set[Path]) -> list[Path]:
        """Return the files with which some folders may patch an object."""
        return [p.file for p in self._patches if p.folder in folders and p.may_change(manifest)]

    def above(self, paths: Iterable[Path]) -> dict[Path, set[Path]]:
        """Return the folders that include paths, also indirectly, each with its components."""
        users: dict[Path, dict[Path, set[Path]]] = {}
        for index, settings in self._indexes():
            with suppress(InvalidScenario):
                folder = index.parent
                components = {shortened(folder / name) for name in settings.texts("components")}
                names = (*settings.texts("resources"), *settings.texts("bases"))
                for part in components | {shortened(folder / name) for name in names}:
                    users.setdefault(part, {})[folder] = components
        overlays: dict[Path, set[Path]] = {}
        waiting = [*paths]
        while waiting:
            overlays |= (folders := users.pop(waiting.pop(), {}))
            waiting += folders
        return dict(sorted(overlays.items()))
