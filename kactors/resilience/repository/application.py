"""One application of a repository, and the way to its objects."""

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.api.objects import field
from kactors.resilience.command import chart_options_of
from kactors.resilience.inputs.gitops import argo_cd, kustomize
from kactors.resilience.inputs.gitops.chart_sources import prepared
from kactors.resilience.inputs.gitops.clusters import Cluster
from kactors.resilience.inputs.gitops.fields import Manifest
from kactors.resilience.inputs.gitops.flux import Flux
from kactors.resilience.inputs.gitops.schemas import admitted
from kactors.resilience.inputs.gitops.selection import read_application
from kactors.resilience.inputs.gitops.variables import Variables
from kactors.resilience.inputs.gitops.workspace import Rendering, manifests_of
from kactors.resilience.inputs.reading import Reading
from kactors.resilience.repository.shares import Key, key_of
from kactors.scenario.manifest_files import Origin, read_source
from kactors.scenario.manifest_rendering import ChartOptions, is_chart

#: The address and the name of the cluster in which Argo CD runs.
_OWN_CLUSTER: Final = ("https://kubernetes.default.svc", "in-cluster")


@attrs.frozen
class Folder:
    """A chart, a kustomization or a folder of manifests, which no deployer has to name.

    Attributes:
        files: its ``Chart.yaml``, its kustomization, or its manifests.
    """

    path: Path
    files: tuple[Path, ...]
    is_package: bool

    def render(self, flux: Flux) -> Rendering:
        """Return its objects, in which applications are not yet rendered."""
        space = flux.space
        if not self.is_package:
            rendering = Rendering([m for f in self.files for m in manifests_of(read_source(f))])
        elif is_chart(self.path):
            return space.render(prepared(space, self.path), (), ChartOptions())
        else:
            rendering = kustomize.build(space, self.path, {})
        kinds = {manifest.obj["kind"] for manifest in rendering.manifests}
        if "HelmRelease" in kinds and not rendering.charts:
            return Rendering(flux.substituted(rendering.manifests, Variables(is_complete=False)))
        return rendering


@attrs.frozen
class Deployed:
    """An Application, an ApplicationSet or a Kustomization of Flux.

    Attributes:
        context: the objects of the builds that have led to it, the latest first.
        applier: the Application whose sync applies it.
    """

    manifest: Manifest
    context: tuple[Manifest, ...]
    applier: Manifest | None

    def render(self, flux: Flux) -> Rendering:
        """Return its objects, in which applications are not yet rendered."""
        kind, flux.built[:] = self.manifest.obj["kind"], self.context
        flux.space.application = self.applier
        if kind == "ApplicationSet":
            admitted(flux.space, self.manifest)
            return Rendering([*argo_cd.generated_applications(flux.space, self.manifest)])
        if kind == "Application":
            return argo_cd.render_application(flux.space, self.manifest)
        return Rendering(flux.build(self.manifest))


@attrs.frozen(kw_only=True, eq=False)
class Application:
    """What is checked as one release. All paths are relative to the top of the repository.

    Attributes:
        origin: the place that defines it.
        source: what renders its objects, maybe among others; None for a file that nothing deploys.
        cluster: that in which Flux looks up its references.
        is_own: tells its objects from those of other applications.
        inputs: a digest of each file and object on which it depends; None if they are not known.
        paths: those that define it, or from which it takes files.
        lineage: the folder and the deployers that lead to it, up to its own.
        is_deployed: whether Argo CD or Flux deploys it.
    """

    name: str
    origin: Origin
    source: Folder | Deployed | None = None
    cluster: Cluster | None = None
    is_own: Callable[[Key], bool] = lambda _: True
    inputs: Mapping[str, str] | None
    paths: frozenset[Path]
    lineage: tuple[str, ...] = ()
    is_deployed: bool = False

    @property
    def destination(self) -> tuple[object, ...] | None:
        """The key of its cluster: root folder, entry point and remote server; None if unknown."""
        if not (self.is_deployed and isinstance(self.source, Deployed)):
            return None
        paths = ("destination", "server"), ("destination", "name"), ("kubeConfig",)
        given = (field(self.source.manifest.obj, "spec", *path) for path in paths)
        remote = [server for server in given if server and server not in _OWN_CLUSTER]
        return self.lineage[0], self.cluster and self.cluster.entry, str(remote)

    def has_left_cluster_of(self, old: "Application") -> bool:
        """Return whether it goes to another cluster than before; another folder is no proof."""
        return (self.destination or ())[1:] != (old.destination or ())[1:]

    def comes_from(self, parent: "Application") -> bool:
        """Return whether it is deployed through another one, of this version or the next."""
        return bool(parent.lineage) and self.lineage[: len(parent.lineage)] == parent.lineage

    def is_below(self, folder: Path) -> bool:
        """Return whether it belongs to the check of a folder."""
        return any(path.is_relative_to(folder) for path in self.paths)

    def read(self, options: Mapping[str, Any], scratch: Callable[[], Path]) -> Reading:
        """Render it, with its remote parts.

        Raises:
            InvalidScenario: it is malformed, or a part cannot be had.
        """

        def own_objects(flux: Flux) -> Rendering:
            assert self.source is not None, "a file that nothing deploys is not read"
            flux.cluster = self.cluster
            rendering = self.source.render(flux)
            return rendering.then(lambda every: [m for m in every if self.is_own(key_of(m))])

        chart_options, charts = chart_options_of(options), options["charts"]
        return read_application(self.origin.file, chart_options, "", charts, scratch(), own_objects)
