"""The clusters of a Flux repository: where each begins, and what its Kustomizations build.

Files only show which Kustomizations are worth building. Every object comes from a build.
"""

import re
from collections.abc import Collection, Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

import attrs

from kactors.api.objects import field
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.gitops import kustomize
from kactors.resilience.inputs.gitops.fields import Manifest
from kactors.resilience.inputs.gitops.flux import Flux
from kactors.resilience.inputs.gitops.flux_references import BOOTSTRAP_SOURCE
from kactors.resilience.inputs.gitops.repository import Repository, shortened
from kactors.resilience.inputs.gitops.variables import is_unknown
from kactors.resilience.inputs.gitops.workspace import Workspace, manifests_of
from kactors.resilience.inputs.reading import is_application
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_files import read_source

#: The kinds that decide which further folders belong to a cluster.
_STRUCTURAL: Final = ("GitRepository", "ArtifactGenerator")
_NAME: Final = re.compile(r"""name["']?: *["']?((?:[\w.-]|\$\{.*?\})+)""")


@attrs.define(eq=False)
class Part:
    """A folder that a cluster applies, or the file with which it begins.

    Attributes:
        kustomization: as the parent builds it; None for an entry point that has none.
        paths: the files and folders from which the build takes objects.
        objects: None until they are needed.
    """

    folder: Path
    paths: set[Path]
    kustomization: Manifest | None = None
    parent: "Part | None" = None
    objects: list[Manifest] | None = None


def _part_at(repository: Repository, path: Path) -> Part:
    return Part(shortened(path), kustomize.included_by(path, repository=repository))


class Cluster:
    """The parts that follow from an entry point.

    Attributes:
        gaps: a sentence for each Kustomization that did not build, and may have further parts.
    """

    def __init__(self, space: Workspace, entry: Part) -> None:
        self._space, self.entry, self.parts = space, entry.folder, [entry]
        self.gaps: list[str] = []
        self._add_parts(entry)

    @property
    def built(self) -> list[Manifest]:
        """The objects of the parts that were needed so far."""
        return [manifest for part in self.parts for manifest in part.objects or ()]

    @property
    def is_whole(self) -> bool:
        """Whether Flux itself is started from the entry point, so that the parts have all objects.

        A tenant's repository, for example, gets its sources from that of the platform.
        """
        entry = self.parts[0]
        instances = self._space.repository.manifests("FluxInstance", "fluxcd.controlplane.io/")
        is_synced = any(_synced_folder(self._space.repository, m) == self.entry for m in instances)
        return bool(entry.kustomization or is_synced) and not self.gaps

    def objects_named(self, kind: str, name: str) -> list[Manifest]:
        """Return objects of a kind, among them all with a name; all of them for an empty one."""
        files = _files_with(self._space.repository, kind, name)
        for part in self.parts:
            if not part.paths.isdisjoint(files):
                self._build(part)
        return [manifest for manifest in self.built if manifest.obj["kind"] == kind]

    def end_of_cycle(self, user: Manifest) -> Manifest | None:
        """Return the object through which the ``dependsOn`` of another one leads back to that."""
        start = user.namespace, user.name
        reached, waiting = {start}, [user]
        for one in waiting:
            for reference in one.fields().maps("dependsOn"):
                key = reference.text("namespace") or one.namespace, reference.text("name")
                if key == start:
                    return one
                if key not in reached:
                    reached.add(key)
                    others = self.objects_named(user.obj["kind"], key[1])
                    waiting += [m for m in others if (m.namespace, m.name) == key][:1]
        return None

    def _surveyor(self) -> Flux:
        return Flux(attrs.evolve(self._space, warnings=[]), self, is_surveying=True)

    def _build(self, part: Part) -> list[Manifest]:
        if part.objects is None:
            part.objects = []  # the search for its variables must not build it again
            try:
                part.objects = _objects_of(self._surveyor(), part, ())
            except InvalidScenario as problem:
                self._note_gap(part.kustomization or part.folder, problem)
        return part.objects

    def _note_gap(self, subject: object, problem: InvalidScenario) -> None:
        self.gaps.append(f"{subject} does not build: {' '.join(str(problem).split())}")

    def _add_parts(self, entry: Part) -> None:
        """Follow the Kustomizations; as Flux retries, those with all that they need go first."""
        repository = self._space.repository
        structural = {m.origin.file for m in repository.applications("Kustomization")}
        structural |= {m.origin.file for k in _STRUCTURAL for m in repository.manifests(k, "")}
        for own in _kustomizations(self._build(entry)):
            with suppress(InvalidScenario):
                if self._surveyor().folder_of(own) == entry.folder and not entry.kustomization:
                    entry.kustomization, entry.objects = own, None  # as `flux bootstrap` makes it
        parents, waiting = [entry], list[tuple[Manifest, Part]]()
        while parents or waiting:
            if parents:
                parents.remove(parent := next(filter(self._has_variables, parents), parents[0]))
                waiting += [(child, parent) for child in _kustomizations(self._build(parent))]
            names = {
                BOOTSTRAP_SOURCE,
                *(m.name for m in self.built if m.obj["kind"] in _STRUCTURAL),
            }
            later = [
                pair
                for pair in (waiting if parents else ())
                if str(field(pair[0].obj, "spec", "sourceRef", "name")) not in names
            ]
            for child, parent in (pair for pair in waiting if pair not in later):
                if (part := self._add(child, parent)) and not part.paths.isdisjoint(structural):
                    parents.append(part)
            waiting = later

    def _has_variables(self, part: Part) -> bool:
        with suppress(InvalidScenario):  # the build reports it
            return part.kustomization is None or self._surveyor().has_variables(part.kustomization)
        return True

    def _add(self, child: Manifest, parent: Part) -> Part | None:
        try:
            folder = self._surveyor().folder_of(child)
        except InvalidScenario as problem:  # otherwise it is in another repository
            if is_unknown(str(field(child.obj, "spec", "path"))):
                self._note_gap(f"{child} in {child.origin.file}", problem)
            return None
        for part in self.parts:
            known = part.kustomization
            is_namesake = known and (part.folder, known.name) == (folder, child.name)
            if known and is_namesake and (known.namespace == child.namespace or not part.parent):
                return None
        paths = kustomize.included_by(folder, repository=self._space.repository)
        self.parts.append(Part(folder, paths, child, parent))
        return self.parts[-1]


def _kustomizations(manifests: list[Manifest]) -> list[Manifest]:
    return [m for m in manifests if m.obj["kind"] == "Kustomization" and is_application(m.obj)]


def _files_with(repository: Repository, kind: str, name: str) -> set[Path]:
    """Return the files that may yield an object, also by a prefix, a patch or a variable."""

    def may_become(other: object) -> bool:
        pattern = re.sub(r"\$\{.*?\}", "*", str(other))
        return name in pattern or fnmatchcase(name, f"*{pattern}*")

    files = {m.origin.file for m in repository.manifests(kind, "") if may_become(m.name)}
    generator = f"{kind[:1].lower()}{kind[1:]}Generator"
    for file, text in repository.indexes.items():
        is_generated = generator in text and any(map(may_become, _NAME.findall(text)))
        if is_generated or (name and name in text and kind in text):
            files.add(file)
    return files


def _objects_of(flux: Flux, part: Part, scope: Collection[Path] | None) -> list[Manifest]:
    if part.kustomization:
        return flux.build(part.kustomization, scope)
    if part.folder.is_file():
        return manifests_of(read_source(part.folder))
    manifests = kustomize.build(flux.space, part.folder, {}, scope).manifests
    return [m for m in manifests if not scope or m.origin.file in scope]


def _synced_folder(repository: Repository, instance: Manifest) -> Path | None:
    """Return the folder that a FluxInstance deploys; None unless it is in the repository."""
    path = str(field(instance.obj, "spec", "sync", "path") or "")
    folder = repository.root / path.lstrip("/")
    return shortened(folder) if path and folder.is_dir() else None


def _entry_points(repository: Repository) -> Iterator[Part]:
    """Yield the places from which Flux is started, and perhaps some that others deploy."""
    for instance in repository.manifests("FluxInstance", "fluxcd.controlplane.io/"):
        if folder := _synced_folder(repository, instance):
            yield _part_at(repository, folder)
    files: dict[Path, list[Part]] = {}
    for manifest in repository.applications("Kustomization"):
        path, file = str(field(manifest.obj, "spec", "path") or ""), manifest.origin.file
        source = field(manifest.obj, "spec", "sourceRef", "name")
        if source and (path or not kustomize.patched_with(repository, file)):
            parts = files.setdefault(file, [])
            # Every repository has a root, so that says nothing about the source.
            if path.strip("./") or (path and source == BOOTSTRAP_SOURCE):
                parts.append(_part_at(repository, repository.root / path.lstrip("/")))
    deployed = {path for parts in files.values() for part in parts for path in part.paths}
    for file, parts in files.items():
        yield from (part for part in parts if file in part.paths)
    for file in (file for file in files if file not in deployed):
        users = [_part_at(repository, user) for user in kustomize.overlays_of(repository, {file})]
        included = {path for user in users for path in user.paths - {user.folder}}
        yield from (user for user in users if user.folder not in included)
        if not users:
            yield _entry_around(repository, file, files)


def _entry_around(repository: Repository, file: Path, files: dict[Path, list[Part]]) -> Part:
    """Return the folder of a file if that is all of one cluster, and otherwise the file."""
    folder = _part_at(repository, file.parent)
    is_root = file.parent.resolve() == repository.root
    is_around = any(part.folder.is_relative_to(file.parent) for part in files[file])
    own = [m for m in repository.applications("Kustomization") if m.origin.file in folder.paths]
    has_versions = len({(m.namespace, m.name) for m in own}) < len(own)
    is_cluster = file in folder.paths and not (is_root or is_around or has_versions)
    return folder if is_cluster else _part_at(repository, file)


def clusters_of(space: Workspace) -> list[Cluster]:
    """Return the clusters of a repository."""
    clusters: list[Cluster] = []

    def contains(cluster: Cluster, entry: Path) -> bool:
        # A variable or a patch may have hidden that it is deployed, but overlays share bases.
        return entry == cluster.entry or any(
            entry in part.paths for part in cluster.parts if part.parent or entry.is_file()
        )

    for entry in _entry_points(space.repository):
        if not any(contains(cluster, entry.folder) for cluster in clusters):
            new = Cluster(space, entry)
            clusters = [*(old for old in clusters if not contains(new, old.entry)), new]
    return clusters


def as_deployed(flux: Flux, path: Path, files: Collection[Path]) -> list[Manifest] | None:
    """Choose the cluster of a path, and return its objects there; None if nothing changes them.

    Args:
        files: those of a plain folder, which kustomizations include one by one.
    """
    space, paths = flux.space, {*map(shortened, files or [path])}
    clusters = clusters_of(space)
    # A Kustomization may include its own file, but only that of an entry point deploys itself.
    parts = [
        (cluster, part)
        for cluster in clusters
        for part in cluster.parts
        if not (part.parent and part.kustomization and part.kustomization.origin.file == path)
    ]
    owners = [(c, p) for c, p in parts if p.folder == path]
    owners = owners or [(c, p) for c, p in parts if paths <= p.paths]
    if not owners:
        if gaps := [gap for cluster in clusters for gap in cluster.gaps]:
            text = (
                f"no cluster was found to deploy {path}, so the check is incomplete: {gaps[0]}; "
                "correct that error, and run the check again"
            )
            space.warnings.append(Notice("overlay-not-applied", text, object=path))
        elif clusters:
            entries = listed(cluster.entry for cluster in clusters)
            text = (
                f"{path} was read on its own, as no cluster deploys all of it (see {entries}); "
                "give a cluster's folder to check it as it is deployed"
            )
            space.warnings.append(Notice("cluster-not-found", text))
        return None
    flux.cluster, part = owners[0]
    if len(owners) > 1:
        places = [f"{p.kustomization or p.folder} of {cluster.entry}" for cluster, p in owners]
        text = (
            f"{path} was read as {places[0]} deploys it. For {listed(places[1:])}, give that "
            "cluster's path and choose with --release"
        )
        space.warnings.append(Notice("ambiguous-source", text, object=part.kustomization or path))
    if not part.kustomization and (part.folder == path or not is_kustomization(part.folder)):
        return None
    _report_parents(flux, part)
    if part.folder == path:
        return _objects_of(flux, part, None)
    try:
        return _objects_of(flux, part, kustomize.included_by(*paths))
    except InvalidScenario as problem:
        owner, reason = part.kustomization or part.folder, " ".join(str(problem).split())
        place = part.kustomization.origin.file if part.kustomization else flux.cluster.entry
        text = (
            f"{owner} in {place} was ignored: it does not build: {reason}; correct that to have "
            "it applied"
        )
        space.warnings.append(Notice("overlay-not-applied", text, object=owner))
        return None


def _report_parents(flux: Flux, part: Part) -> None:
    """Build the Kustomization of a part again, for the warnings about what goes into it."""
    if part.parent and part.parent.kustomization and part.kustomization:
        _report_parents(flux, part.parent)
        flux.build(part.parent.kustomization, {part.kustomization.origin.file})
