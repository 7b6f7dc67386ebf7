"""Builds kustomizations with ``helmCharts``, and with the overrides of Argo CD and Flux.

Both tools edit the kustomization's file, and ``--enable-helm`` downloads into its folder and, in
kubectl 1.34, fails with Helm 4. So kustomize gets a copy in which the charts are already rendered.
"""

import json
import os
import re
import shutil
from collections.abc import Collection, Iterator
from contextlib import suppress
from functools import cache
from hashlib import sha256
from pathlib import Path
from typing import Final

import attrs

from kactors.api.manifest_folders import folder_contents
from kactors.api.objects import Object, field
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.gitops.chart_sources import prepared, remote_chart
from kactors.resilience.inputs.gitops.fields import Fields, Manifest, parse_map, parse_values
from kactors.resilience.inputs.gitops.repository import Repository, plain_url, shortened
from kactors.resilience.inputs.gitops.workspace import Rendering, Workspace, combined
from kactors.resilience.inputs.reading import APPLICATION_GROUPS
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import (
    INCLUDES,
    index_of,
    is_kustomization,
    render_kustomization,
)
from kactors.scenario.manifest_files import (
    Origin,
    leaves_of,
    origin_in,
    parse_source,
    read_source,
    texts_in,
)
from kactors.scenario.manifest_rendering import ChartOptions, Deployer, is_chart, values_in
from kactors.wire.yaml_writer import yaml_text

_PLUGINS: Final = ("generators", "transformers")
_ORIGIN: Final = "config.kubernetes.io/origin"
_WITH_ORIGINS: Final[Object] = {"buildMetadata": ["originAnnotations"]}
_REMOTE: Final = re.compile(r"\w+://|[\w-]+@[\w.-]+:|git@|git::|github\.com[/:]")
_NO_TARGET: Final = re.compile(r"no matches for Id (\w+)\.(\w+)\.(\S+?)/([\w.:-]+)\.([^.;/]+);")
_STUB: Final = "kactors-stub-"
#: The fields, other than lists of resources, whose files kustomize also loads from URLs.
_FILE_FIELDS: Final = {
    "path",
    "paths",
    "files",
    "envs",
    "patchesStrategicMerge",
    "configurations",
    "crds",
}
#: The output of each build by the digest of its files, as the applications of a cluster share many.
_OUTPUTS: Final[dict[bytes, bytes]] = {}


def _settings_of(folder: Path) -> Fields:
    """Return a folder's kustomization, or the one that Flux would generate.

    Source: fluxcd/pkg kustomize/kustomize_generator.go, ``generateKustomization``.
    """
    if index := index_of(folder):
        return Fields(parse_map(values_in(index), index), str(index))
    contents = folder_contents(folder, is_package=is_kustomization)
    paths = [path for path in (*contents.manifests, *contents.packages) if path.suffix != ".json"]
    return Fields({"resources": [p.relative_to(folder).as_posix() for p in paths]}, str(folder))


def mentions(folder: Path, file: Path) -> bool:
    """Return whether a folder has a kustomization with a file as a resource or a patch."""
    names = texts_in(_settings_of(folder).data) if index_of(folder) else ()
    return any(shortened(folder / name) == file for name in names if name.endswith(file.name))


def is_omitted(file: Path) -> bool:
    """Return whether the kustomization beside a file does not have it as a resource."""
    return is_kustomization(file.parent) and file not in included_by(file.parent)


def included_by(*starts: Path, repository: Repository | None = None) -> set[Path]:
    """Return paths with the files and folders from which their builds take objects.

    Args:
        repository: remembers the kustomizations, of which many have the same components.
    """
    includes = repository.includes if repository else {}
    paths, waiting = set(), [*map(shortened, starts)]
    while waiting:
        if (path := waiting.pop()) not in paths:
            paths.add(path)
            if path not in includes:
                includes[path] = [*map(shortened, _includes_of(path))]
            waiting += includes[path]
    return paths


def _includes_of(path: Path) -> Iterator[Path]:
    with suppress(InvalidScenario, OSError):  # a mistake that the build reports
        if path.is_dir():
            settings = _settings_of(path)
            yield from [path / name for key in INCLUDES for name in settings.texts(key)]
            yield from filter(None, [index_of(path)])


def overlays_of(repository: Repository, paths: set[Path]) -> list[Path]:
    """Return the other kustomizations that include one of some paths, also indirectly."""
    folders = [index.parent for index in repository.indexes if index.parent not in paths]
    return [folder for folder in folders if paths & included_by(folder, repository=repository)]


def patched_with(repository: Repository, file: Path) -> list[Path]:
    """Return the kustomizations that name a file, but not as a resource."""
    folders = []
    for folder in (index.parent for index, text in repository.indexes.items() if file.name in text):
        with suppress(InvalidScenario):
            if mentions(folder, file) and file not in included_by(folder):
                folders.append(folder)
    return folders


def build(
    space: Workspace, folder: Path, overrides: Object, scope: Collection[Path] | None = None
) -> Rendering:
    """Build a folder with further settings.

    Args:
        scope: the paths whose objects are needed, if not all; nothing is downloaded for others.
    """
    copy = _Copy(space, space.new_folder(), folder.resolve(), scope)
    copy.add(copy.top, overrides | _WITH_ORIGINS, "")
    return combined(list(copy.inputs.values()), copy.build)


def post_rendered(space: Workspace, rendering: Rendering, settings: Fields) -> Rendering:
    """Return a rendering with a kustomization applied to it."""
    copy = _Copy(space, space.new_folder(), space.new_folder(), None, settings.owner)
    copy.add(copy.top, settings.data | {"resources": ["chart"]} | _WITH_ORIGINS, "")
    copy.inputs[copy.top / "chart"] = rendering
    return combined([rendering], copy.build)


@attrs.define
class _Copy:
    """The files of a build, under their absolute paths below a temporary folder.

    Attributes:
        inputs: the rendered charts, by the folders in which the build expects their objects.
    """

    space: Workspace
    root: Path
    top: Path
    scope: Collection[Path] | None
    title: str = ""
    inputs: dict[Path, Rendering] = attrs.field(factory=dict)
    _folders: set[Path] = attrs.field(factory=set)
    _lacking_remotes: set[Path] = attrs.field(factory=set)

    def _place(self, path: Path) -> Path:
        place = self.root.joinpath(*Path(os.path.normpath(path)).parts[1:])
        place.parent.mkdir(parents=True, exist_ok=True)
        return place

    def _write(self, file: Path, document: Object) -> None:
        self._place(file).write_text(yaml_text(document), "utf-8")

    def add(self, folder: Path, overrides: Object, namespace: str) -> None:
        """Copy a kustomization with all that it refers to."""
        if folder in self._folders:
            return
        self._folders.add(folder)
        settings = _settings_of(folder)
        data = settings.data
        for key, value in overrides.items():
            if value and key == "images":
                data[key] = _merged_images(settings.maps(key), value)
            elif value and isinstance(value, list | dict):
                own = settings.get(key, type(value))
                data[key] = own + value if isinstance(value, list) else own | value
            elif value:
                data[key] = value
        namespace = namespace or settings.text("namespace")
        for key in filter(data.get, (*INCLUDES, *_PLUGINS)):
            data[key] = list(self._entries(folder, settings, key, namespace))
        for number, entry in enumerate(settings.maps("helmCharts")):
            home = folder / (settings.map("helmGlobals").text("chartHome") or "charts")
            name = f"kactors-chart-{number}"
            data["resources"] = [*settings.texts("resources"), name]
            self.inputs[folder / name] = _inflated(self.space, entry, folder, home, namespace)
        data = {key: data[key] for key in data if key not in {"helmCharts", "helmGlobals"}}
        self._add_files(folder, data)
        self._write(index_of(folder) or folder / "kustomization.yaml", data)

    def _add_files(self, folder: Path, settings: Object) -> None:
        for path, value in leaves_of(settings) if self.space.charts else ():
            url = re.match(r"(?:[\w.-]+=)?(https?://.*)", str(value))
            if url and _FILE_FIELDS.intersection(path):
                raise InvalidScenario(
                    f"{shortened(folder)} needs {plain_url(url[1])}, which is remote: "
                    "leave out --charts to download it"
                )
        # A dozen fields name files, some as KEY=FILE, so every string is tried.
        for name in {name for text in texts_in(settings) for name in (text, text.split("=")[-1])}:
            if not Path(name).is_absolute() and os.path.isfile(folder / name):  # noqa: PTH113 - Path's raises for long texts
                shutil.copyfile(folder / name, self._place(folder / name))

    def _entries(self, folder: Path, settings: Fields, key: str, namespace: str) -> Iterator[str]:
        """Copy the entries of a list of paths, and yield those that can be built."""
        is_needed = self.scope is None or shortened(folder) in self.scope
        for name in filter(None, settings.texts(key)):
            path, warning = folder / name, None
            if _REMOTE.match(name) and (self.space.charts or not is_needed):
                message = (
                    f"with --charts, a remote resource was left out: {plain_url(name)}; copy it "
                    "into the repository, or leave out --charts"
                )
                warning = Notice("part-not-built", message, kind="remote", name=plain_url(name))
                self._lacking_remotes.add(shortened(folder))
            elif "\n" not in name and index_of(path):
                self.add(path.resolve(), {}, namespace)
                yield os.path.relpath(path.resolve(), folder)
                continue
            elif key in _PLUGINS and not _REMOTE.match(name):
                text = name if "\n" in name else values_in(path)
                for plugin in parse_values(text, settings.owner):
                    self._add_files(folder, plugin)
                    if field(plugin, "apiVersion") != "builtin":
                        message = (
                            f"a plugin of kustomize was not run: {field(plugin, 'kind')}; build "
                            "the kustomization yourself, and check its output with `kactors run`"
                        )
                        warning = Notice(
                            "part-not-built", message, kind="plugin", name=field(plugin, "kind")
                        )
            if not warning:
                yield name
            elif is_needed:
                self.space.warnings.append(warning)

    def _add_stub(self, error: str) -> bool:
        """Add an empty target for a patch, if a remote resource that was left out may have it."""
        if not (match := _NO_TARGET.search(error)):
            return False
        kind, version, group, name, namespace = (re.sub(r"\[.*", "", p) for p in match.groups())
        paths = re.findall(rf"accumulation of path '{re.escape(str(self.root))}(.*?)':", error)
        folder = Path(paths[-1]) if paths else self.top
        stub = folder / f"{_STUB}{kind}.{name}.{namespace}.yaml"
        settings = _settings_of(self._place(folder))
        reach = included_by(self.top if settings.text("kind") == "Component" else folder)
        # A patch that misses an application is more probably a slip, which must not pass.
        may_be_remote = reach & self._lacking_remotes and kind not in APPLICATION_GROUPS
        if not may_be_remote or self._place(stub).exists():
            return False
        header = {"apiVersion": f"{group}/{version}".lstrip("/"), "kind": kind}
        self._write(stub, header | {"metadata": {"name": name, "namespace": namespace}})
        settings.data["resources"] = [*settings.texts("resources"), stub.name]
        self._write(index_of(folder) or folder / "kustomization.yaml", settings.data)
        text = (
            f"a patch in {shortened(folder)} was left out, as its {kind} {name} may be remote; "
            "copy that object into the repository, or leave out --charts"
        )
        self.space.warnings.append(
            Notice("part-not-built", text, kind="patch", name=f"{kind} {name}")
        )
        return True

    def _output(self) -> bytes:
        """Run kustomize, unless it has built the same files before."""
        digest, place = sha256(), self._place(self.top)
        for file in filter(Path.is_file, sorted(self.root.rglob("*"))):
            name = os.fsencode(os.path.relpath(file, place))  # the same in another checkout
            digest.update(b"\0%s\0%s" % (name, sha256(file.read_bytes()).digest()))
        if (key := digest.digest()) not in _OUTPUTS:
            _OUTPUTS[key] = render_kustomization(place, "--load-restrictor=LoadRestrictionsNone")
        return _OUTPUTS[key]

    def build(self, charts: list[list[Manifest]]) -> list[Manifest]:
        """Run kustomize with the objects of each of the `inputs`."""
        templates = {}
        for folder, manifests in zip(self.inputs, charts, strict=True):
            names = [f"{number}.yaml" for number in range(len(manifests))]
            self._write(folder / "kustomization.yaml", {"resources": names})
            for name, manifest in zip(names, manifests, strict=True):
                text = json.dumps(manifest.obj, ensure_ascii=False)
                self._place(folder / name).write_text(text, "utf-8")
                templates[shortened(folder / name)] = manifest.origin
        title, place = self.title or str(shortened(self.top)), self._place(self.top)
        try:
            output = self._output()
        except InvalidScenario as problem:
            if self._add_stub(str(problem)):
                return self.build(charts)
            text = str(problem).replace(str(place), title).replace(str(self.root), "")
            raise InvalidScenario(text) from None
        manifests, read = [], cache(read_source)
        for obj in parse_source(output, f"`kubectl kustomize {title}`").objects:
            annotations = field(obj, "metadata", "annotations", default={})
            note = parse_map(annotations.pop(_ORIGIN, ""), title)
            if not annotations:
                obj["metadata"].pop("annotations", None)
            file = shortened(self.top / (note.get("path") or note.get("configuredIn") or ""))
            if file.name.startswith(_STUB):
                continue
            origin = templates.get(file)
            if origin is None and ("repo" in note or not file.is_file()):
                origin = Origin(shortened((self.scope is None and index_of(self.top)) or self.top))
            elif origin is None and "path" in note and (self.scope is None or file in self.scope):
                with suppress(InvalidScenario):
                    origin = origin_in(read(file).origins, obj)
            manifests.append(Manifest(obj, origin or Origin(file)))
        return manifests


def _merged_images(own: list[Fields], overrides: list[Object]) -> list[Object]:
    """Return ``images`` with overrides, which as further entries would miss a renamed image.

    Source: fluxcd/pkg kustomize/kustomize_generator.go, ``GenerateManifest``.
    """
    images = [entry.data for entry in own]
    for override in overrides:
        image = next((old for old in images if old.get("name") == override.get("name")), {})
        if not image:
            images.append(image)
        if override.get("newTag") or override.get("digest"):
            image.update(newTag="", digest="")
        image.update({key: value for key, value in override.items() if value})
    return images


def _inflated(
    space: Workspace, entry: Fields, folder: Path, home: Path, namespace: str
) -> Rendering:
    """Render an entry of ``helmCharts``.

    Source: kustomize api/internal/builtins/HelmChartInflationGenerator.go, ``Generate``.
    """
    name, version, url = entry.required("name"), entry.text("version"), entry.text("repo")
    chart = shortened(home / (f"{name}-{version}" if version and url else "") / name)
    if not is_chart(chart):
        chart = remote_chart(space, url, name, version, Origin(shortened(Path(entry.owner))))
    file, inline = entry.text("valuesFile"), entry.get("valuesInline", dict)
    values: list[Path | Object] = [folder / file if file else {}, inline]
    if inline and entry.text("valuesMerge") == "replace":
        values = [inline]
    elif entry.text("valuesMerge") == "merge":
        values = [inline, values[0] or next(chart.glob("values.yaml"), {})]
    values += map(folder.joinpath, entry.texts("additionalValuesFiles"))
    options = ChartOptions(
        release=entry.text("releaseName") or "release-name",
        namespace=entry.text("namespace") or namespace,
        definitions=entry.texts("apiVersions"),
    )
    # Helm only renders here. Of the tools that apply the result, only Argo CD runs its hooks.
    space.deployer = Deployer.ARGO_CD
    with_crds = entry.get("includeCRDs", bool)
    rendering = space.render(prepared(space, chart), values, options, with_crds=with_crds)
    if entry.get("skipHooks", bool):
        hook = ("metadata", "annotations", "helm.sh/hook")
        rendering = rendering.then(
            lambda manifests: [m for m in manifests if not field(m.obj, *hook)]
        )
    space.warn_unread(entry, "skipTests|debug")
    return rendering
