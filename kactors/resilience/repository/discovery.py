"""Finds the applications of the repository in the working directory, as its deployers would."""

import json
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, NamedTuple

import attrs

from kactors.errors import KactorsError
from kactors.resilience.command import chart_options_of
from kactors.resilience.inputs.gitops.clusters import Cluster, clusters_of
from kactors.resilience.inputs.gitops.fields import Manifest
from kactors.resilience.inputs.gitops.flux import Flux
from kactors.resilience.inputs.gitops.repository import Repository
from kactors.resilience.inputs.gitops.workspace import Rendering, Workspace
from kactors.resilience.inputs.reading import APPLICATION_GROUPS, UNREAD, is_application
from kactors.resilience.repository.application import Application, Deployed, Folder
from kactors.resilience.repository.folders import folders_of
from kactors.resilience.repository.input_files import files_of, files_of_deployer, files_of_release
from kactors.resilience.repository.revision import present_files
from kactors.resilience.repository.shares import divided, key_of, references_of
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_files import Origin

#: The codes of the warnings that a rendering lacks objects.
LEFT_OUT: Final = frozenset({*UNREAD, "part-not-built"})
#: Flux stops at such a missing object, though the rendering may be the same without it.
_MISSING: Final = ("source-not-found", "values-not-read")
_OF_CONTENTS: Final = ("path", "components", "patches", "images", "postBuild", "source", "sources")
_DEPLOYER: Final = re.compile(
    rb"kind\W+(Application|ApplicationSet|HelmRelease)\b|kustomize\.toolkit\.fluxcd\.io/v"
)


def discover(
    options: Mapping[str, Any], scratch: Callable[[], Path], progress: Callable[[str], None]
) -> list[Application]:
    """Return all applications in the order of their names, and the files that belong to none."""
    charts = options["charts"]
    space = Workspace(Repository(Path()), scratch(), charts, chart_options_of(options))
    folders, others = folders_of(present_files())
    digests, clusters = _Digests(), []
    with suppress(KactorsError, OSError, UnicodeError):  # each application reports its own mistake
        clusters = clusters_of(space)
    claimed: set[Path] = set()
    walks: list[_Walk] = []
    for folder in _outermost_first(folders, space.repository):
        if unclaimed := tuple(file for file in folder.files if file not in claimed):
            progress(str(folder.path))
            own = [one for one in clusters if not one.parts[0].paths.isdisjoint(unclaimed)]
            walk = _Walk(space, attrs.evolve(folder, files=unclaimed), own, digests)
            walk.visit(walk.root, ())
            claimed |= walk.claimed
            walks = [w for w in walks if not walk.claimed.issuperset(w.root.files)] + [walk]
    applications = [application for walk in walks for application in walk.applications()]
    applications += (
        Application(
            name=file.as_posix(),
            origin=Origin(file),
            inputs=digests.of([file], ()),
            paths=frozenset([file]),
        )
        for file in others
        if file not in claimed
    )
    return sorted(_with_distinct_names(applications), key=lambda application: application.name)


def _with_distinct_names(applications: Sequence[Application]) -> Iterator[Application]:
    """Add its file to the name of a deployer that a folder or another deployer has, too."""
    uses = Counter(application.name for application in applications)
    for one in applications:
        is_ambiguous = uses[one.name] > 1 and one.lineage[1:]
        name = f"{one.name}@{one.origin.file.as_posix()}" if is_ambiguous else one.name
        yield attrs.evolve(one, name=name)


def _outermost_first(folders: Sequence[Folder], repository: Repository) -> list[Folder]:
    """Guess the order in which deployers reach folders, which saves building them twice."""
    targets: dict[Path, set[Path]] = {}
    for manifest in repository.applications("Kustomization", "Application"):
        with suppress(InvalidScenario):
            spec = manifest.fields()
            if path := spec.text("path") or spec.map("source").text("path"):
                targets.setdefault(Path(path.lstrip("/")), set()).add(manifest.origin.file)
    deployers = {m.origin.file.parent for m in repository.applications(*APPLICATION_GROUPS)}

    def rank(folder: Folder) -> tuple[object, ...]:
        above = (folder.path, *folder.path.parents)
        owners = {file.parent for path in above for file in targets.get(path, ())}
        is_owner = any(folder.path == file.parent for files in targets.values() for file in files)
        is_foreign = bool(owners) and folder.path not in owners
        return is_foreign, not is_owner, folder.path not in deployers, len(above), folder.path

    return sorted(folders, key=rank)


class _Digests:
    """Reads each file once, since applications share their bases and charts."""

    def __init__(self) -> None:
        self._facts = cache(self._read)

    @staticmethod
    def _read(file: Path) -> tuple[str, bool]:
        try:
            data = file.read_bytes()
        except OSError:
            return "", False
        return sha256(data).hexdigest(), bool(_DEPLOYER.search(data))

    def mention_deployers(self, files: Iterable[Path]) -> bool:
        return any(self._facts(file)[1] for file in files)

    def of(self, files: Iterable[Path], manifests: Iterable[Manifest]) -> dict[str, str]:
        digests = {file.as_posix(): self._facts(file)[0] for file in files}
        for manifest in manifests:
            # Files may have several versions of an object.
            text = digests.get(str(manifest), "") + json.dumps(manifest.obj, default=str)
            digests[str(manifest)] = sha256(text.encode()).hexdigest()
        return digests


class _Found(NamedTuple):
    """An application before its name is chosen.

    Attributes:
        users: the objects whose references are inputs, too.
    """

    application: Application
    deployer: Manifest | None
    parent: str
    users: list[Manifest]


@attrs.define
class _Walk:
    """The applications that one folder leads to, which are taken for those of one cluster.

    Attributes:
        clusters: those of Flux that begin in the folder; several if each has only a file.
        claimed: the files that its deployers read.
        reached: the applications that its deployers have rendered, each with its file.
        objects: all that the deployers have rendered.
    """

    space: Workspace
    root: Folder
    clusters: Sequence[Cluster]
    _digests: _Digests
    claimed: set[Path] = attrs.field(factory=set)
    reached: set[tuple[str, Path]] = attrs.field(factory=set)
    objects: list[Manifest] = attrs.field(factory=list)
    _found: list[_Found] = attrs.field(factory=list)

    def visit(self, source: Folder | Deployed, parents: tuple[Manifest, ...]) -> None:
        """Find the applications that a folder or a deployer stands for."""
        deployer = source.manifest if isinstance(source, Deployed) else None
        lineage = (*parents, deployer) if deployer else ()
        flux = self._flux_for(lineage)
        if isinstance(source, Deployed):
            files = files_of_deployer(flux, source.manifest)
        else:
            files = files_of([source.path] if source.is_package else source.files)
        is_set = deployer is not None and deployer.obj["kind"] == "ApplicationSet"
        may_have_children = is_set or self._digests.mention_deployers(files)
        rendering = _rendered(source, flux) if may_have_children else None
        is_complete = LEFT_OUT.isdisjoint(warning.code for warning in flux.space.warnings)
        above = frozenset({self.root.path, *(m.origin.file for m in lineage)})
        whole = Application(
            name=self.root.path.as_posix(),
            origin=deployer.origin if deployer else Origin(self.root.files[0]),
            source=source,
            cluster=flux.cluster,
            inputs=self._digests.of(files, filter(None, [deployer])),
            paths=above | files,
            lineage=(self.root.path.as_posix(), *map(str, lineage)),
            is_deployed=bool(deployer),
        )
        # The folders of a set are claimed by its Applications, or else checked as they are.
        if deployer and not is_set:
            self.claimed |= files
        if rendering is None:
            self._add(whole, deployer, parents, users=[*filter(None, [deployer])])
            return
        manifests = rendering.manifests
        self.objects += manifests
        self._visit_children(source, manifests, lineage)
        own = [m for m in manifests if not _is_parent(m)]
        if not deployer:  # as in the folder that installs Flux, and that Flux then deploys
            own = [m for m in own if m.origin.file not in self.claimed]
        releases = [manifest for manifest in own if is_application(manifest.obj)]
        shares, rest = divided(releases, [m for m in own if not is_application(m.obj)])
        homes = {release.origin.file.parent for release in releases}
        overlays = {f for f in files if is_kustomization(f) and f.parent not in homes}
        overlays |= set() if deployer else set(self.root.files)
        missing = {one.id: "" for one in flux.space.warnings if one.code in _MISSING}
        part = attrs.evolve(whole, paths=above | overlays, inputs=missing)
        for release, share in zip(releases, shares, strict=True):
            self._add_release(part, release, share, lineage)
        if rest or not is_complete or not manifests:
            foreign = {*map(key_of, manifests)} - {*map(key_of, rest)}
            inputs = whole.inputs
            if manifests and not rendering.charts and (is_complete or foreign):
                # Its files also change for the sake of the applications among its objects.
                unbuilt = set() if is_complete else files - {m.origin.file for m in manifests}
                inputs = self._digests.of(unbuilt, filter(None, [deployer, *rest]))
            whole = attrs.evolve(whole, inputs=inputs, is_own=lambda key: key not in foreign)
            self._add(whole, deployer, parents, users=[*filter(None, [deployer])])

    def _flux_for(self, lineage: Sequence[Manifest]) -> Flux:
        """Return the controllers of the cluster in which some deployers begin."""
        files = [manifest.origin.file for manifest in lineage[:1]]
        fitting = (one for one in self.clusters if one.parts[0].paths.issuperset(files))
        return Flux(attrs.evolve(self.space, warnings=[]), next(fitting, None))

    def _visit_children(
        self, source: Folder | Deployed, manifests: list[Manifest], lineage: tuple[Manifest, ...]
    ) -> None:
        context = (*manifests, *(source.context if isinstance(source, Deployed) else ()))
        children = [
            m for m in manifests if _is_parent(m) and not any(_is_same(m, p) for p in lineage)
        ]
        if lineage:
            self.reached |= {(str(child), child.origin.file) for child in children}
        else:  # one that deploys its siblings may patch them
            children.sort(key=lambda child: not self._deploys_itself(child))
        applier = next((m for m in lineage[-1:] if m.obj["kind"] == "Application"), None)
        for child in children:
            if lineage or (str(child), child.origin.file) not in self.reached:
                self.visit(Deployed(child, context, applier), lineage)

    def _deploys_itself(self, deployer: Manifest) -> bool:
        return deployer.origin.file in files_of_deployer(self._flux_for([deployer]), deployer)

    def _add_release(
        self,
        build: Application,
        release: Manifest,
        share: Sequence[Manifest],
        lineage: tuple[Manifest, ...],
    ) -> None:
        files = files_of_release(release, self._referred([release], build.cluster))
        self.claimed |= files or set()
        manifests, parents = (release, *share), [*map(_without_contents, lineage[-1:])]
        inputs = {**(build.inputs or {}), **self._digests.of(files or (), (*manifests, *parents))}
        application = attrs.evolve(
            build,
            origin=release.origin,
            is_own={*map(key_of, manifests)}.__contains__,
            inputs=None if files is None else inputs,
            paths=build.paths | {*(files or ()), *(m.origin.file for m in manifests)},
            lineage=(*build.lineage, str(release)),
        )
        self._add(application, release, lineage, users=[release, *parents])

    def _add(
        self,
        application: Application,
        deployer: Manifest | None,
        parents: Sequence[Manifest],
        users: list[Manifest],
    ) -> None:
        parent = parents[-1].name if parents else ""
        self._found.append(_Found(application, deployer, parent, users))

    def _referred(self, users: Sequence[Manifest], cluster: Cluster | None) -> list[Manifest]:
        """Return the objects that Flux reads for others; those in files if none was built."""
        referred, seen = [], set()
        waiting = sorted(reference for user in users for reference in references_of(user))
        while waiting:
            if (reference := waiting.pop()) not in seen:
                seen.add(reference)
                known = [*self.objects]
                with suppress(KactorsError, OSError, UnicodeError):
                    known += cluster.objects_named(*reference) if cluster else ()
                built = [m for m in known if (m.obj["kind"], m.name) == reference]
                in_files = () if built else self.space.repository.manifests(*reference)
                matches = [*built, *(m for m in in_files if m.name == reference[1])]
                waiting += sorted(other for m in matches for other in references_of(m))
                referred += matches
        return referred

    def applications(self) -> Iterator[Application]:
        """Yield the applications with their names, and with the objects that they refer to."""
        for found in self._found:
            application, users = found.application, found.users
            referred = self._digests.of((), self._referred(users, application.cluster))
            referred |= dict.fromkeys(_lacking(users, application.cluster), "")
            inputs = None if application.inputs is None else {**referred, **application.inputs}
            yield attrs.evolve(application, name=self._name_of(found), inputs=inputs)

    def _name_of(self, found: _Found) -> str:
        """Return ``NAME@FOLDER``, with what it takes to tell namesakes apart."""
        if found.deployer is None:
            return found.application.name
        name, path = found.deployer.name, self.root.path
        cluster = path.parent if path.name == "flux-system" else path
        namesakes = [one for one in self._found if one.deployer and one.deployer.name == name]
        prefixes = [_prefixes_of(one, number) for number, one in enumerate(namesakes, 1)]
        distinct = next(row for row in zip(*prefixes, strict=True) if len({*row}) == len(row))
        own = distinct[namesakes.index(found)]
        if own:
            name = f"{own}/{name}"
        if cluster.parts:
            name += f"@{cluster.as_posix()}"
        return name


def _rendered(source: Folder | Deployed, flux: Flux) -> Rendering | None:
    """Return the objects among which there may be applications; None if they do not render."""
    space = flux.space
    # With an empty folder of charts, nothing is downloaded unless the rendering needs it.
    for charts in [space.charts] if space.charts else [space.new_folder(), None]:
        space.charts, space.warnings = charts, []
        with suppress(KactorsError, OSError, UnicodeError):  # `Application.read` reports it
            return source.render(flux)
    return None


def _without_contents(parent: Manifest) -> Manifest:
    """Return a deployer without the fields that only show in some of its objects."""
    spec = {key: value for key, value in parent.fields().data.items() if key not in _OF_CONTENTS}
    return Manifest(parent.obj | {"spec": spec}, parent.origin)


def _prefixes_of(found: _Found, number: int) -> tuple[str, ...]:
    assert found.deployer is not None, "a folder has no namesake"
    kind, namespace, _ = key_of(found.deployer)
    # A Kustomization and its HelmRelease often share their name.
    kind = "" if kind == "HelmRelease" else kind
    return "", kind, namespace, found.parent, f"{namespace}/{kind}".strip("/"), str(number)


def _is_same(built: Manifest, other: Manifest) -> bool:
    """Return whether a deployer has deployed itself, which may have given it a namespace."""
    is_completed = not other.namespace and built.origin.file == other.origin.file
    return str(built) == str(other) and (is_completed or built.namespace == other.namespace)


def _is_parent(manifest: Manifest) -> bool:
    return is_application(manifest.obj) and manifest.obj["kind"] != "HelmRelease"


def _lacking(users: Sequence[Manifest], cluster: Cluster | None) -> Iterator[str]:
    """Yield the cycles, and the references that a cluster does not build, though a file may."""
    if cluster is None:
        return
    for user in users:
        with suppress(KactorsError, OSError, UnicodeError):
            wanted = [(kind, name, "") for kind, name in references_of(user)]
            wanted += [
                (user.obj["kind"], one.text("name"), one.text("namespace") or user.namespace)
                for one in user.fields().maps("dependsOn")
            ]
            for kind, name, namespace in wanted:
                built = cluster.objects_named(kind, name)
                places = {m.namespace for m in built if (m.obj["kind"], m.name) == (kind, name)}
                if not (places & {"", namespace} if namespace else places):
                    yield f"the absence of {kind} {name}"
            if cluster.end_of_cycle(user):
                yield f"the cycle of {user}"
