"""The checkout around a path: its root, its remotes, and the objects anywhere in it."""

import os
import re
from contextlib import suppress
from functools import cache, cached_property
from pathlib import Path
from typing import Final

from kactors.api.manifest_folders import is_hidden
from kactors.api.manifests import MalformedManifest, manifest_entries
from kactors.resilience.inputs.gitops.fields import Manifest
from kactors.resilience.inputs.reading import APPLICATION_GROUPS, is_application
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Origin
from kactors.scenario.manifest_rendering import output_of
from kactors.wire.documents import decoded

_CUSTOM_TYPE: Final = re.compile(
    r"^apiVersion: ((?:gateway\.|snapshot\.|(?!\S*\.k8s\.io/))[\w-]+\.[\w.-]+/v\w+)\s+kind: (\w+)",
    re.MULTILINE,
)


def shortened(path: Path) -> Path:
    """Return the one spelling of a path: relative to the working directory if it is inside."""
    path = Path(os.path.realpath(path))
    return path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path


def plain_url(url: str) -> str:
    """Return the host and the path of a Git URL, which are the same for SSH and HTTPS."""
    address = re.sub(r"^(git::)?(\w+://)?([^/]*@)?|\?.*", "", url.strip().lower())
    return re.sub(r":(\d+/|/)?", "/", address, count=1).rstrip("/").removesuffix(".git")


class Repository:
    """A checkout. Without Git, the root is the working directory, or else the path's folder."""

    def __init__(self, path: Path) -> None:
        path = path.resolve()
        self._folders = [path, *path.parents] if path.is_dir() else list(path.parents)
        top = next((folder for folder in self._folders if (folder / ".git").exists()), None)
        self.manifests = cache(self._search)
        #: The direct includes of each path that `kustomize.included_by` has visited.
        self.includes: dict[Path, list[Path]] = {}
        self.has_git = top is not None
        self.root = top or (Path.cwd() if Path.cwd() in self._folders[:-1] else self._folders[0])

    def root_with(self, path: str) -> Path:
        """Return the root; without Git, the nearest folder that has a path."""
        folders = () if self.has_git else self._folders[:-1]
        return next((f for f in folders if os.path.lexists(f / path.lstrip("/"))), self.root)

    @cached_property
    def remotes(self) -> set[str]:
        """The `plain_url` of each remote."""
        lines = self._git("config", "--local", "--get-regexp", r"^remote\..*\.url$")
        return {plain_url(line.partition(" ")[2]) for line in lines.splitlines()}

    def follows(self, revision: str) -> bool:
        """Return whether a revision is a branch, here or of a remote, or is checked out."""
        if self._git("for-each-ref", f"refs/heads/{revision}", f"refs/remotes/*/{revision}"):
            return True
        commit = self._git("rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}")
        return bool(commit) and commit == self._git("rev-parse", "HEAD")

    def _git(self, *arguments: str) -> str:
        """Return the output of a command of Git; empty if it fails."""
        with suppress(InvalidScenario):
            output = output_of(["git", *arguments], self.root, str(self.root))
            return output.decode(errors="replace")
        return ""

    @cached_property
    def texts(self) -> dict[Path, str]:
        """The YAML files outside charts, by their absolute paths."""
        texts = {}
        for folder, folders, names in os.walk(self.root):
            is_nested = ".git" in (*folders, *names) and Path(folder) != self.root
            is_foreign = is_nested or "Chart.yaml" in names
            folders[:] = sorted(f for f in folders if not is_foreign and not is_hidden(Path(f)))
            for name in () if is_foreign else sorted(names):
                with suppress(OSError):
                    if name.endswith((".yaml", ".yml")) and (file := Path(folder, name)).is_file():
                        texts[file] = decoded(file.read_bytes(), lenient=True)
        return texts

    @cached_property
    def indexes(self) -> dict[Path, str]:
        """The texts of the kustomizations, by their `shortened` paths."""
        return {shortened(f): text for f, text in self.texts.items() if f.stem == "kustomization"}

    def applications(self, *kinds: str) -> list[Manifest]:
        """Return the objects of some kinds of Argo CD and Flux."""
        manifests = (m for kind in kinds for m in self.manifests(kind, APPLICATION_GROUPS[kind]))
        return [manifest for manifest in manifests if is_application(manifest.obj)]

    def _search(self, kind: str, word: str) -> list[Manifest]:
        """Return the objects of a kind in the well-formed files that contain a word."""
        line, manifests = re.compile(rf"kind\W+{re.escape(kind)}\b"), []
        for file, text in self.texts.items():
            # Files with CRDs are large, and mention the kinds that they define.
            is_fitting = ("openAPIV3Schema" in text) == (kind == "CustomResourceDefinition")
            if word in text and is_fitting and line.search(text):
                with suppress(MalformedManifest):
                    for obj, number in manifest_entries(text, str(file), strict=False):
                        if obj["kind"] == kind and obj["metadata"].get("name"):
                            manifests.append(Manifest(obj, Origin(shortened(file), number)))
        return manifests

    def count(self, name: str) -> int:
        """Return the number of fields that have a name as their value."""
        value = re.compile(rf""": +["']?{re.escape(name)}(?![\w./-])""")
        return sum(len(value.findall(text)) for text in self.texts.values() if name in text)

    def custom_types(self) -> set[str]:
        """Return ``GROUP/VERSION/KIND`` of the custom resources, whose CRDs the cluster has."""
        texts = self.texts.values() if self.has_git else ()
        return {"/".join(pair) for text in texts for pair in _CUSTOM_TYPE.findall(text)}
