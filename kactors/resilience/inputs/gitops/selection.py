"""Finds the application that a path stands for, or names those among which the user must choose."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NoReturn

import attrs

from kactors.api.manifest_folders import folder_contents
from kactors.api.manifests import MANIFEST_SUFFIXES
from kactors.console.plain_text import listed
from kactors.console.terminal_text import shell_command
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.custom_resources import is_custom
from kactors.resilience.inputs.gitops import argo_cd, clusters, kustomize
from kactors.resilience.inputs.gitops.chart_sources import prepared
from kactors.resilience.inputs.gitops.fields import Manifest
from kactors.resilience.inputs.gitops.flux import Flux
from kactors.resilience.inputs.gitops.repository import Repository, shortened
from kactors.resilience.inputs.gitops.schemas import admitted
from kactors.resilience.inputs.gitops.variables import Variables, is_encrypted, without_ciphertext
from kactors.resilience.inputs.gitops.workspace import (
    RenderedChart,
    Rendering,
    Workspace,
    combined,
    manifests_of,
    source_of,
)
from kactors.resilience.inputs.lifecycle import ROLLOUT, read_lifecycle
from kactors.resilience.inputs.reading import (
    APPLICATION_GROUPS,
    Reading,
    has_workloads,
    is_application,
    unrendered,
    with_notes,
)
from kactors.resilience.terms import as_field
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_files import Source, chart_at, read_source
from kactors.scenario.manifest_rendering import ChartOptions, is_chart

#: An application may have a HelmRelease for its database, too. More are taken for a root folder.
_RELEASES_MAX: Final = 4
#: The built-in kinds that deployers need, or for which a release that lacks them gets placeholders.
_OF_DEPLOYERS: Final = (
    "Namespace", "ConfigMap", "Secret", "ServiceAccount",
    "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding",
)  # fmt: skip
_OF_SIBLINGS: Final = ("application-set-not-expanded", "package-not-read")


def read_application(
    path: Path,
    options: ChartOptions,
    choice: str,
    charts: Path | None,
    scratch: Path,
    start: Callable[[Flux], Rendering] | None = None,
) -> Reading:
    """Read a path that needs more than helm or kustomize alone; see `reading.read_release`.

    Args:
        start: returns the objects in place of the path, if the application is known already.
    """
    space = Workspace(Repository(path), scratch, charts, options)
    selection = _Selection(space, Flux(space), path, [*filter(None, choice.split("/"))], options)
    try:
        rendering = selection.resolved(start(selection.flux) if start else selection.read())
        selection.report_rest(rendering)
    except OSError as problem:
        raise InvalidScenario(f"{problem.filename or path}: {problem.strerror}") from None
    except UnicodeEncodeError:
        raise InvalidScenario(f"{path} has a name that this locale lacks: use UTF-8") from None
    except InvalidScenario as problem:
        raise with_notes(problem, space.warnings) from None
    rendering = rendering.then(
        lambda ms: [Manifest(without_ciphertext(m.obj), m.origin) for m in ms]
    )
    namespaces = (space.namespace, options.namespace, *(o.namespace for o, _ in rendering.charts))
    source, options = source_of(rendering.manifests), attrs.evolve(options, deployer=space.deployer)

    def post_render(output: Source) -> Source:
        new = source_of(rendering.repeat(output))
        return attrs.evolve(output, objects=new.objects, origins=new.origins)

    if len(rendering.charts) == 1:
        options, original = rendering.charts[0]
        options = attrs.evolve(options, post_render=post_render)
        source = attrs.evolve(source, chart=original.chart, original=original)
    elif rendering.charts:
        text = (
            "several charts were installed as one release, so fixes are patches, and the charts "
            f"were not rendered for upgrades: {listed(o.release for o, _ in rendering.charts)}; "
            "check each alone, by choosing it with --release or by giving its folder"
        )
        case = "" if any(map(_changes_in_upgrades, rendering.charts)) else "assumed"
        space.warnings.append(Notice("charts-combined", text, case=case))
    referrers = source_of(space.referrers)
    source = attrs.evolve(
        source,
        ignored=tuple(dict.fromkeys(space.warnings)),
        origins={**referrers.origins, **source.origins},
        referrers=referrers.objects,
    )
    return Reading(
        source,
        options,
        next(filter(None, namespaces), ""),
        space.in_repository,
        has_used_name=not selection.wanted,
        has_used_values=bool(rendering.charts or chart_at(path)),
        application="/".join(selection.chosen),
    )


@attrs.define
class _Selection:
    """The way from a path to one application.

    Attributes:
        wanted: the remaining names of ``--release PARENT/CHILD``.
        given: the options of the command line.
        chosen: the names that were used.
        followed: the Applications and Kustomizations on the way, which may deploy themselves.
        has_own_workloads: whether the path can be checked even if its applications cannot.
    """

    space: Workspace
    flux: Flux
    path: Path
    wanted: list[str]
    given: ChartOptions
    chosen: list[str] = attrs.field(factory=list)
    followed: list[Manifest] = attrs.field(factory=list)
    has_own_workloads: bool = False
    #: The folder at the path with its application, if that is its only object.
    sole: tuple[Path, Manifest] | None = None

    def read(self) -> Rendering:
        """Return the objects at the path, in which applications are not yet rendered."""
        space, path = self.space, shortened(self.path)
        if chart := chart_at(path):
            return self._read_chart(prepared(space, chart))
        if is_kustomization(path):
            path = path if path.is_dir() else path.parent
            rendering = kustomize.build(space, path, {})
        elif path.is_dir() and (file := self._file_of_choice(path)):
            self.path = file
            return self.read()
        else:
            rendering = Rendering(self._read_files(path))
        manifests = rendering.manifests
        self.has_own_workloads = has_workloads(manifest.obj for manifest in manifests)
        kinds = {m.obj["kind"] for m in manifests if is_application(m.obj)}
        if rendering.charts or kinds & {"Application", "ApplicationSet"}:
            return rendering
        is_named = kinds == {"HelmRelease"} and path.is_file()
        names = {m.name for m in manifests if is_named and is_application(m.obj)}
        if names and kustomize.mentions(path.parent, path):
            path = path.parent  # its values and its volumes are usually in the files beside it
            manifests = kustomize.build(space, path, {}).manifests
        elif names and (overlays := kustomize.patched_with(space.repository, path)):
            commands = (self._command(folder, name) for folder in overlays for name in names)
            self._refuse(commands, "only a patch")
        files = [] if is_kustomization(path) else [m.origin.file for m in manifests]
        deployed = None
        with self._optional("the Kustomization of Flux"):
            deployed = clusters.as_deployed(self.flux, path, files)
        if deployed and _is_deleted(names, manifests, deployed):
            deployed = None
        if deployed:
            manifests = deployed
        elif "HelmRelease" in kinds:
            self._warn_of_overlays({path, *map(shortened, files)}, manifests, names)
            manifests = self.flux.substituted(manifests, Variables(is_complete=False))
        releases = [m for m in manifests if names and is_application(m.obj)]
        # A kustomization may have renamed them.
        own = [m for m in releases if m.name in names or m.origin.file == shortened(self.path)]
        manifests = [m for m in manifests if m in (own or releases) or m not in releases]
        return Rendering(manifests)

    def _warn_of_overlays(self, paths: set[Path], own: list[Manifest], names: set[str]) -> None:
        """Name the kustomizations that build other HelmReleases from those at some paths."""
        releases = [m for m in own if m.obj["kind"] == "HelmRelease" and is_application(m.obj)]
        releases = [m for m in releases if m.name in (names or self.wanted[:1] or [m.name])]
        builds: dict[Path, list[Manifest]] = {}
        for folder in kustomize.overlays_of(self.space.repository, paths):
            with suppress(InvalidScenario):  # then it deploys nothing
                quiet = attrs.evolve(self.space, warnings=[])
                builds[folder] = kustomize.build(quiet, folder, {}, ()).manifests
        for release in releases:
            spec = release.obj.get("spec")
            if folders := [
                folder
                for folder, built in builds.items()
                if not any(release.name in m.name and m.obj.get("spec") == spec for m in built)
            ]:
                text = (
                    f"{release} was read without its overlays, so the check is incomplete: "
                    f"{listed(folders, 8)}. Check it as it is deployed, such as with "
                    f"`{self._command(folders[0], release.name)}`"
                )
                self.space.warnings.append(Notice("overlay-not-applied", text, object=release))

    def _read_chart(self, chart: Path) -> Rendering:
        space = self.space
        release = space.options.release.partition("/")[0]
        rendering = space.render(chart, (), ChartOptions(release=release))
        objects = [manifest.obj for manifest in rendering.manifests]
        self.has_own_workloads = has_workloads(objects)
        if not any(map(is_application, objects)) or (self.has_own_workloads and not self.wanted):
            self.wanted.clear()
            return rendering
        # In an app of apps, --release names a child, and the values are not for that.
        own, rendering = rendering, space.render(chart, (), ChartOptions())
        children = self._by_name(m for m in rendering.manifests if is_application(m.obj))
        if self.has_own_workloads and self.wanted[0] not in children and not self.wanted[1:]:
            self.wanted.clear()
            return own
        space.options = attrs.evolve(space.options, values=(), settings=())
        return Rendering(rendering.manifests)

    def _applications_below(self, folder: Path) -> list[Manifest]:
        applications = self.space.repository.applications(*APPLICATION_GROUPS)
        return [m for m in applications if m.origin.file.resolve().is_relative_to(folder.resolve())]

    def _file_of_choice(self, folder: Path) -> Path | None:
        """Return the file of the application that ``--release`` names in a root folder."""
        below = self._applications_below(folder) if self.wanted else []
        matches = [m for m in self._expanded(below) if m.name == self.wanted[0]]
        matches = [m for m in matches if m.obj["kind"] != "HelmRelease"] or matches
        if len(commands := {self._command(m.origin.file, m.name) for m in matches}) > 1:
            self._refuse(commands, f"{matches[0]} in several files")
        self.space.warnings.clear()  # the ApplicationSets that matter are expanded again
        for match in matches:
            # A HelmRelease in the folder itself needs the files beside it.
            if match.obj["kind"] != "HelmRelease" or match.origin.file.parent != folder:
                return match.origin.file
        return None

    def _read_files(self, path: Path) -> list[Manifest]:
        """Read a file or a folder; refuse a root folder that has no workloads of its own."""
        if not path.is_dir():
            return manifests_of(read_source(path))
        below = self._applications_below(path)
        parents = [manifest for manifest in below if manifest.obj["kind"] != "HelmRelease"]
        try:
            source = read_source(path)
        except InvalidScenario as problem:
            if not below:
                raise
            source = Source((), (Notice("files-not-read", str(problem), kind="invalid"),))
        own = [*filter(is_application, source.objects)]
        has_versions = len({(str(m), m.namespace) for m in below}) < len(below)
        is_root = len(parents) > 1 or len(below) > _RELEASES_MAX or has_versions
        needs_choice = not own or (is_root and not self.wanted)
        if below and needs_choice and not has_workloads(source.objects):
            self.space.warnings += () if source.objects else source.ignored
            self._refuse(self._command(m.origin.file, m.name) for m in self._expanded(below))
        if len(source.objects) == len(own) == len(parents) == 1 and own[0] == parents[0].obj:
            self.sole = path, parents[0]
            return parents
        self.space.warnings += source.ignored
        return manifests_of(source)

    def report_rest(self, rendering: Rendering) -> None:
        """Name what else a folder has, if only its one application was read."""
        if self.sole is None:
            return
        folder, application = self.sole
        files = [shortened(self.space.in_repository(m.origin).file) for m in rendering.manifests]
        packages = map(shortened, folder_contents(folder, is_package=_is_package).packages)
        is_all = all(any(file.is_relative_to(package) for file in files) for package in packages)
        text = (
            f"of {folder}, only {application} was checked; give the other objects in a run of "
            f"their own. {_advice_on_rest(folder, application)}"
        )
        case = "auxiliary" if is_all else ""
        self.space.warnings.append(
            Notice("objects-left-out", text, case=case, reason="below", names=application)
        )

    def resolved(self, rendering: Rendering) -> Rendering:
        """Return a rendering in which the applications are replaced by their objects."""
        manifests = rendering.manifests
        applications = self._by_name(m for m in manifests if is_application(m.obj))
        is_runnable = has_workloads(manifest.obj for manifest in manifests)
        is_chosen = bool(self.wanted) and self.wanted[0] in applications
        if is_chosen:
            self.chosen.append(name := self.wanted.pop(0))
            applications = {name: applications[name]}
            # The applications beside the chosen one are not expected in this check.
            self.space.warnings[:] = [
                one for one in self.space.warnings if one.code not in _OF_SIBLINGS
            ]
        parents = [m for m in applications.values() if m.obj["kind"] != "HelmRelease"]
        if len(parents) == len(applications) == 1 and (is_chosen or not is_runnable):
            for manifest in manifests:
                if (
                    manifest.obj["kind"] == "ApplicationSet"
                    and manifest.origin == parents[0].origin
                ):
                    admitted(self.space, manifest)
            inner = self._follow(parents[0])
            reached = {str(m) for m in inner.manifests}
            others = [
                m
                for m in manifests
                if not is_application(m.obj)
                or (m.obj["kind"] == "HelmRelease" and str(m) not in reached)
            ]
            if others and not is_chosen:
                text = (
                    f"objects beside {parents[0]} were left out: {listed(others)}; check them in "
                    "a run of their own, by giving `kactors run` a file or a folder with only these"
                )
                if unread := as_field(m.name for m in others if is_application(m.obj)):
                    warning = Notice("application-not-rendered", text, names=unread)
                else:
                    case = "auxiliary" if all(map(_is_auxiliary, others)) else ""
                    warning = Notice(
                        "objects-left-out", text, case=case, reason="beside", names=parents[0]
                    )
                self.space.warnings.append(warning)
            return self.resolved(inner)
        releases = [m for m in applications.values() if m not in parents]
        releases = releases if len(releases) <= _RELEASES_MAX else []
        commands = {n: self._command(self.path, *self.chosen, n) for n in applications}
        if commands and (self.wanted or not (is_runnable or releases)):
            self._refuse(commands.values())
        if skipped := {n: f"`{commands[n]}`" for n, m in applications.items() if m not in releases}:
            text = f"applications were not rendered: run {listed(skipped.values())}"
            warning = Notice("application-not-rendered", text, names=as_field(skipped))
            self.space.warnings.append(warning)
        if encrypted := [manifest for manifest in manifests if is_encrypted(manifest.obj)]:
            message = (
                f"values that SOPS has encrypted got placeholders: {listed(encrypted)}; if they "
                "affect the pods, check a decrypted copy"
            )
            self.space.warnings.append(Notice("values-encrypted", message))
        self.flux.built[:0], parts = manifests, []
        for release in releases:
            with self._optional(release):
                parts.append(self.flux.render(release))
        self.space.warnings += unrendered(m.obj for part in parts for m in part.manifests)
        return combined([rendering.then(_siblings), *parts]) if parts else rendering

    @contextmanager
    def _optional(self, subject: object) -> Iterator[None]:
        """Turn an error into a warning if the workloads at the path can be checked anyway."""
        try:
            yield
        except InvalidScenario as problem:
            if self.chosen or self.followed or not self.has_own_workloads:
                raise
            reason = " ".join(str(problem).split())
            text = (
                f"{subject} did not render, and was left out, so the check is incomplete: "
                f"{reason}; correct that error to have it checked"
            )
            self.space.warnings.append(Notice("application-not-rendered", text, names=subject))

    def _follow(self, parent: Manifest) -> Rendering:
        self.followed.append(parent)
        if parent.obj["kind"] == "Application":
            return argo_cd.render_application(self.space, parent)
        return Rendering(self.flux.build(parent))

    def _expanded(self, manifests: Iterable[Manifest]) -> Iterable[Manifest]:
        followed = [(m.name, m.origin) for m in self.followed]
        for manifest in manifests:
            is_set = manifest.obj["kind"] == "ApplicationSet"
            members = argo_cd.generated_applications(self.space, manifest) if is_set else [manifest]
            with self._optional(manifest):
                yield from (m for m in members if (m.name, m.origin) not in followed)

    def _by_name(self, manifests: Iterable[Manifest]) -> dict[str, Manifest]:
        """Return applications by their names for ``--release``; namesakes get their namespaces."""
        # A Kustomization replaces the HelmRelease of its name, to which it leads.
        ordered = sorted(self._expanded(manifests), key=lambda m: m.obj["kind"] != "HelmRelease")
        uses = Counter(map(str, ordered))
        by_name = {}
        for manifest in ordered:
            name = manifest.name
            if uses[str(manifest)] > 1:
                name += f".{manifest.namespace}"
            by_name[name] = manifest
        return by_name

    def _command(self, path: Path, *names: str) -> str:
        options = [f"--values={file}" for file in self.given.values]
        options += ["--charts", str(self.space.charts)] if self.space.charts else []
        return shell_command("kactors", "run", path, "--release", "/".join(names), *options)

    def _refuse(self, commands: Iterable[str], problem: str = "") -> NoReturn:
        lack = f"no application {self.wanted[0]}" if self.wanted else "no workloads of its own"
        advice = ", with the same --set" if self.given.settings else ""  # they may be passwords
        heading = f"{self.path} has {problem or lack}. Check one of its applications{advice}:"
        raise InvalidScenario("\n  ".join((heading, *sorted(set(commands)))))


def _is_package(folder: Path) -> bool:
    return is_chart(folder) or is_kustomization(folder)


def _is_auxiliary(manifest: Manifest) -> bool:
    """Return whether an object beside an application only sets up its deployment, as a source."""
    return is_custom(manifest.obj) or manifest.obj["kind"] in _OF_DEPLOYERS


def _changes_in_upgrades(chart: RenderedChart) -> bool:
    """Return whether a chart renders other objects for an upgrade, or fails to."""
    options, output = chart
    assert output.chart is not None, "helm has rendered it"
    upgrade = read_lifecycle(output.chart, options, output, None).upgrades.get(ROLLOUT, ())
    return Counter(map(repr, upgrade)) != Counter(map(repr, output.objects))


def _advice_on_rest(folder: Path, application: Manifest) -> str:
    """Return how to check the parts of a folder that its only application does not deploy."""
    rest = []
    for entry in sorted(folder.iterdir()):
        if entry.name.startswith("."):
            continue
        may_have_manifests = entry.is_dir() or entry.suffix.lower() in MANIFEST_SUFFIXES
        if may_have_manifests and entry.resolve() != application.origin.file.resolve():
            rest.append(entry)
    if not rest:
        return "The folder has no other file with manifests, so no action is needed"
    return (
        f"The check includes all that it deploys. The folder also has {listed(rest)}: run "
        f"`{shell_command('kactors', 'run', rest[0])}` or the like for what it does not deploy"
    )


def _is_deleted(names: set[str], own: list[Manifest], deployed: list[Manifest]) -> bool:
    """Return whether a cluster's build lacks the named HelmReleases, even under other names."""
    files = {m.origin.file for m in own if m.name in names and is_application(m.obj)}
    return bool(files) and not any(
        is_application(m.obj) and (m.name in names or m.origin.file in files) for m in deployed
    )


def _siblings(manifests: list[Manifest]) -> list[Manifest]:
    """Return the objects beside HelmReleases, without Flux's own, which have had their effect."""
    groups = ("helm.toolkit.fluxcd.io/", "source.toolkit.fluxcd.io/")
    return [m for m in manifests if not m.obj["apiVersion"].startswith(groups)]
