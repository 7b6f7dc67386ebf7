"""Reads the path of ``kactors run``, and loads `gitops` only for input that needs it."""

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final, NamedTuple

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.release import CONTROLLERS
from kactors.resilience.inputs.rollouts import is_rollout
from kactors.resilience.terms import as_field
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import is_kustomization
from kactors.scenario.manifest_files import Origin, Source, chart_at, read_source, texts_in
from kactors.scenario.manifest_rendering import ChartOptions
lazy from kactors.resilience.inputs.gitops.repository import Repository
lazy from kactors.resilience.inputs.gitops.selection import read_application

#: The API groups of the kinds that stand for other manifests.
APPLICATION_GROUPS: Final = {
    "Application": "argoproj.io/",
    "ApplicationSet": "argoproj.io/",
    "Kustomization": "kustomize.toolkit.fluxcd.io/",
    "HelmRelease": "helm.toolkit.fluxcd.io/",
}
#: The codes of the warnings about applications that were not read, or not as they are deployed.
UNREAD: Final = (
    "application-not-rendered",
    "application-set-not-expanded",
    "overlay-not-applied",
    "package-not-read",
)
#: Parts of the errors of helm and kustomize that `gitops` avoids.
_AVOIDABLE: Final = (
    "missing in charts/",
    "--enable-helm",
    "external plugins disabled",
    "is not in or below",
)


class Reading(NamedTuple):
    """The objects of a release, and the way to render them again.

    Attributes:
        options: those with which ``source.chart`` renders all the objects, if there is a chart.
        namespace: the namespace of objects without one.
        in_repository: maps an origin in a downloaded or copied chart to a file of the user's.
        has_used_name: false if ``--release`` has named neither a release nor an application.
        has_used_values: whether ``--values`` and ``--set`` have reached a chart.
        application: the value of ``--release`` if that has chosen an application.
    """

    source: Source
    options: ChartOptions
    namespace: str = ""
    in_repository: Callable[[Origin], Origin] | None = None
    has_used_name: bool = False
    has_used_values: bool = False
    application: str = ""


def is_application(obj: Object) -> bool:
    """Return whether an object tells Argo CD or Flux to deploy other manifests."""
    group = APPLICATION_GROUPS.get(obj["kind"])
    return bool(group and obj["apiVersion"].startswith(group))


def unrendered(objects: Iterable[Object]) -> list[Notice]:
    """Return a warning if there are applications among objects that are checked as they are."""
    if not (names := [name_of(obj) for obj in objects if is_application(obj)]):
        return []
    text = (
        f"applications were not rendered: {listed(names)}. Save each in a file, and check that "
        "file with `kactors run`"
    )
    return [Notice("application-not-rendered", text, names=as_field(names))]


def has_workloads(objects: Iterable[Object]) -> bool:
    """Return whether objects can be checked without the applications among them."""
    return any(obj["kind"] in {*CONTROLLERS, "Pod"} or is_rollout(obj) for obj in objects)


def with_notes(problem: InvalidScenario, warnings: Iterable[Notice]) -> InvalidScenario:
    """Return an error with the warnings so far, as a placeholder or an omission may cause it."""
    notes = (f"Note: {one.with_id}" for one in dict.fromkeys(warnings) if one not in str(problem))
    return InvalidScenario("\n".join((str(problem), *notes)))


def read_release(
    path: Path, options: ChartOptions, choice: str, charts: Path | None, scratch: Callable[[], Path]
) -> Reading:
    """Read a chart, a kustomization, manifests, or an application of Argo CD or Flux.

    Args:
        choice: the name of one of several applications.
        charts: a folder with the remote charts; None to download them.
        scratch: returns a temporary folder that lasts as long as the result is rendered again.

    Raises:
        InvalidScenario: the input is malformed or incomplete, or has several applications.
    """
    try:
        # Alone, kustomize and helm download resources and schemas in spite of --charts.
        # And helm refuses PARENT/CHILD as the name of a release.
        if not ((charts or "/" in choice) and (is_kustomization(path) or chart_at(path))):
            source = read_source(path, options)
            if not _needs_gitops(path, source, choice):
                is_chart = bool(source.chart)
                return Reading(source, options, options.namespace, None, is_chart, is_chart)
    except InvalidScenario as problem:
        may_be_root = path.is_dir() and not chart_at(path) and not is_kustomization(path)
        if not may_be_root and not any(text in str(problem) for text in _AVOIDABLE):
            raise
    return read_application(path, options, choice, charts, scratch())


def _needs_gitops(path: Path, source: Source, choice: str) -> bool:
    objects = source.objects
    if source.chart:
        children = list(filter(is_application, objects))
        may_be_chosen = any(choice in name_of(c) or c["kind"] == "ApplicationSet" for c in children)
        return bool(children and (not has_workloads(objects) or (choice and may_be_chosen)))
    if any(is_application(obj) or "sops" in obj for obj in objects):
        return True
    if path.is_dir() and not has_workloads(objects):
        return True
    if not any("${" in text for text in texts_in(list(objects))):
        return False
    # Variables may be Flux's, but outside a checkout they do not justify a search of all files.
    repository = Repository(path)
    return repository.has_git and bool(repository.applications("Kustomization"))
