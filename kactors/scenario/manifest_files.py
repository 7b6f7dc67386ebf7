"""Reads the objects of files, folders, charts and kustomizations, for workloads and steps."""

import re
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from pathlib import Path
from typing import Any, Final, NamedTuple

import attrs

from kactors.api.manifests import MalformedManifest, ManifestEntry, manifest_entries
from kactors.api.objects import Object, deep_copy, field
from kactors.console.plain_text import listed
from kactors.errors import UntestedWarning
from kactors.evidence.notice import Notice
from kactors.interpreter import classes
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.kustomizations import index_of, is_kustomization, render_kustomization
from kactors.scenario.manifest_rendering import (
    ChartOptions,
    ManifestsNotRendered,
    RenderingLost,
    in_release,
    is_chart,
    without_messages,
)
from kactors.scenario.places import Definition, note_definition
lazy from kactors.api.manifest_folders import (
    NAMED_MAX,
    FolderContents,
    folder_contents,
    warn_ignored,
)
lazy from kactors.scenario.charts.misspellings import misspelt_values
lazy from kactors.scenario.charts.rendering import render_chart

#: The name of a chart and a file in it. For a CRD, older versions of Helm 3 leave out the name.
_TEMPLATE: Final = re.compile(
    rb"---\n# Source: (?:([^/\n]+)/(?=templates/|charts/|crds/)|(?=crds/))(.+)"
)


def manifests(
    *paths: str | Path,
    values: str | Path | Sequence[str | Path] = (),
    set: str | Sequence[str] = (),  # noqa: A002 - the name of helm's option
    namespace: str = "",
    upgrade: bool = False,
) -> tuple[Object, ...]:
    """Return the objects of YAML or JSON files, of Helm charts, or of kustomizations.

    Args:
        paths: files, charts, kustomizations, or folders whose files are read in the order of their
            names. Charts are rendered by ``helm``, and kustomizations by ``kubectl``. Hidden files
            and those of other tools in a folder are skipped with a warning.
        values: files with values for the charts.
        set: single values for the charts, each as ``KEY=VALUE``.
        namespace: the namespace in which the charts are installed.
        upgrade: whether to render the charts for an upgrade, as for `HelmUpgrade`.

    Raises:
        InvalidScenario: a file is missing or malformed, or cannot be rendered.
    """
    files = (values,) if isinstance(values, str | Path) else values
    settings = (set,) if isinstance(set, str) else set
    if not any(chart_at(Path(path)) for path in paths):
        if files or settings:
            raise InvalidScenario(
                "values are given, but none of the paths is a Helm chart: "
                "give the chart's folder, or leave the values out"
            )
        if namespace:
            text = f"the namespace {namespace} applies only to charts: set it in each manifest"
            gap = Notice("ignored-input", text, input="namespace", of=namespace)
            warnings.warn(UntestedWarning(gap), stacklevel=2)
    options = ChartOptions(values=files, settings=settings, namespace=namespace, is_upgrade=upgrade)
    objects: list[Object] = []
    for path in map(Path, paths):
        source = read_for_user(path, options)
        # A scenario is about a new cluster, so it does not matter what the user's one has.
        warn_ignored(path, [one for one in source.ignored if one.code != "chart-lookup"])
        is_rendered = chart_at(path) is not None
        for obj in source.objects:
            objects.append(in_release(obj, namespace) if is_rendered else obj)
            if origin := origin_in(source.origins, obj):
                note_definition(Definition(objects[-1], *origin))
        if not is_rendered:
            continue
        again = read_for_user(path, attrs.evolve(options, earlier=None if upgrade else source))
        if again.objects != source.objects:
            text = (
                f"{path} renders differently each time, as with random passwords, so only a "
                "replay file in YAML repeats a run exactly: set those values to fixed ones, with "
                "`values` or `set` beside the chart's path in the scenario"
            )
            warning = Notice("unrepeatable-chart", text)
            warnings.warn(UnrepeatableChart(warning), stacklevel=2)
    # A further field would change the digests in replay tokens.
    return tuple(_without_prefix(obj) if is_generated_hook(obj) else obj for obj in objects)


class UnrepeatableChart(UntestedWarning):
    """A chart has random or current values, so the same seed gives another run."""


class Origin(NamedTuple):
    """The file that an object comes from, and its line; 1 for a template or a kustomization."""

    file: Path
    line: int = 1


Origins = Mapping[tuple[str, str, str], Origin]


@classes.frozen
class Source:
    """The objects that a path stands for.

    Attributes:
        ignored: a sentence for each part of a folder that was not read, and for each limit of
            the rendering of a chart.
        origins: the origin of each object by its kind, namespace and name. The template of a
            packaged chart has a path as if the archive were unpacked.
        chart: the chart that has rendered them, if any.
        original: the chart's objects before ``post_render``, if there is one.
        referrers: the objects of Flux on the way to them, whose references were followed.
    """

    objects: tuple[Object, ...]
    ignored: tuple[Notice, ...] = ()
    origins: Origins = attrs.field(factory=dict)
    chart: Path | None = None
    original: "Source | None" = None
    referrers: tuple[Object, ...] = ()

    def is_in_crds(self, obj: Object) -> bool:
        """Return whether an object is from a folder ``crds``, which Helm installs first."""
        origin = self.origins.get(_key_of(obj))
        if not (origin and self.chart and origin.file.is_relative_to(self.chart)):
            return False
        parts = origin.file.relative_to(self.chart).parts
        while parts[:1] == ("charts",):
            parts = parts[2:]
        return parts[:1] == ("crds",)


def chart_at(path: Path) -> Path | None:
    """Return the chart that a path names, also by its ``Chart.yaml``; None if it is no chart."""
    chart = path.parent if path.name == "Chart.yaml" and path.is_file() else path
    return chart if is_chart(chart) else None


def read_source(path: Path, options: ChartOptions | None = None) -> Source:
    """Read a chart, a kustomization, a file, or a folder as people keep it in a repository.

    A folder may have other things in it, such as workflows, values or charts, which are reported.

    Raises:
        InvalidScenario: a file is missing or malformed, or cannot be rendered.
    """
    if chart := chart_at(path):
        options = options or ChartOptions()
        source = render_chart(chart, options)
        if options.earlier is None:  # the first rendering reports them
            gaps = misspelt_values(chart, options, source.objects)
            source = attrs.evolve(source, ignored=(*source.ignored, *gaps))
        if options.post_render:
            return attrs.evolve(options.post_render(source), original=source)
        return source
    if is_kustomization(path):
        entries = _parse_manifests(render_kustomization(path), f"`kubectl kustomize {path}`", False)
        origin = Origin(index_of(path) or path)
        return _source_of((entry.obj, origin) for entry in entries)
    contents = _contents_of(path) if path.is_dir() else None
    files = files_in(path) if contents is None else contents.manifests
    objects = [(e.obj, Origin(file, e.line)) for file in files for e in _entries_in(file)]
    if contents is not None and contents.packages and not objects:
        raise InvalidScenario(
            f"{path} contains only charts or kustomizations: "
            f"give one of {listed(contents.packages, NAMED_MAX)}"
        )
    return _source_of(objects, contents.ignored if contents else ())


def read_for_user(path: Path, options: ChartOptions | None = None) -> Source:
    """Do what `read_source` does, for a function that users' code has called.

    Raises:
        InvalidScenario: the path cannot be read, even if only because helm was killed.
    """
    try:
        return read_source(path, options)
    except RenderingLost as problem:
        raise ManifestsNotRendered(str(problem)) from problem


def versions_defined_by(obj: Object) -> Iterator[str]:
    """Yield the API versions of a CRD, alone and with its kind; nothing for other objects."""
    spec = obj.get("spec")
    if obj["kind"] == "CustomResourceDefinition" and isinstance(spec, dict):
        for entry in versions if isinstance(versions := spec.get("versions"), list) else ():
            if (name := field(entry, "name")) and entry.get("served") is not False:
                version = f"{spec.get('group')}/{name}"
                yield from (version, f"{version}/{field(spec, 'names', 'kind')}")


def parse_rendering(output: bytes, chart: Path) -> Source:
    """Return the objects in the output of ``helm template``, with their templates.

    Raises:
        InvalidScenario: the output is malformed.
    """
    output = b"\n" + without_messages(output)
    # Files may have such comments of their own. Helm's follow a separator, and name one chart.
    comments = [m for m in _TEMPLATE.finditer(output) if output.endswith(b"\n", 0, m.start())]
    own = {None, next((match[1] for match in comments if match[1]), None)}
    names = {0: b""} | {match.start(): match[2].strip() for match in comments if match[1] in own}
    pairs, lines = [], -1
    for start, end in pairwise((*names, len(output))):
        origin = Origin(chart / names[start].decode(errors="replace"))
        try:
            entries = _parse_document(_TEMPLATE.sub(b"---\n", output[start:end], count=1))
        except MalformedManifest as problem:
            _parse_manifests(output[1:], f"`helm template {chart}`", False)  # with the right line
            raise InvalidScenario(f"{origin.file}{problem}") from problem
        pairs += [(_named(ManifestEntry(obj, lines + line)), origin) for obj, line in entries]
        lines += output.count(b"\n", start, end)
    return attrs.evolve(_source_of(pairs), chart=chart)


@lru_cache(maxsize=2048)  # few documents differ between the renderings of a chart
def _parse_document(text: bytes) -> tuple[ManifestEntry, ...]:
    return tuple(manifest_entries(text, "", strict=False))


def parse_source(data: bytes, origin: str) -> Source:
    """Return the objects in the output of a program, which ``origin`` names in errors.

    Raises:
        InvalidScenario: the output is malformed.
    """
    return Source(tuple(deep_copy(entry.obj) for entry in _parse_manifests(data, origin, False)))


def _source_of(
    objects: Iterable[tuple[Object, Origin]], ignored: tuple[Notice, ...] = ()
) -> Source:
    pairs = list(objects)
    origins = {_key_of(obj): origin for obj, origin in pairs}
    return Source(tuple(deep_copy(obj) for obj, _ in pairs), ignored, origins)


def _key_of(obj: Object) -> tuple[str, str, str]:
    return obj["kind"], obj["metadata"].get("namespace") or "", obj["metadata"]["name"]


def origin_in(origins: Origins, obj: Object) -> Origin | None:
    """Return the origin of an object, which may have got or lost a namespace since it was read."""
    kind, _, name = key = _key_of(obj)
    others = (origin for other, origin in origins.items() if other[::2] == (kind, name))
    return origins.get(key) or origins.get((kind, "", name)) or next(others, None)


def _contents_of(folder: Path) -> "FolderContents":
    try:
        return folder_contents(folder, is_package=lambda e: is_chart(e) or is_kustomization(e))
    except OSError as problem:
        raise InvalidScenario(f"{folder}: {problem.strerror}") from problem


def files_in(path: Path) -> list[Path]:
    """Return a file, or the manifests below a folder; warn of the files that are skipped.

    Raises:
        InvalidScenario: there is no such path.
    """
    if path.is_dir():
        contents = _contents_of(path)
        warn_ignored(path, contents.ignored)
        return contents.manifests
    if not path.is_file():
        raise InvalidScenario(
            f"there is no file or folder {path} in {Path.cwd()}", literal=str(path)
        )
    return [path]


def objects_in(file: Path, *, strict: bool = False) -> tuple[Object, ...]:
    """Return the objects of a file, which must not be changed.

    Args:
        strict: whether to refuse duplicate keys.

    Raises:
        InvalidScenario: the file is malformed, or has something other than objects.
    """
    return tuple(entry.obj for entry in _entries_in(file, strict=strict))


def _entries_in(file: Path, *, strict: bool = False) -> tuple[ManifestEntry, ...]:
    try:
        return _parse_manifests(file.read_bytes(), str(file), strict)
    except OSError as problem:
        raise InvalidScenario(f"{file}: {problem.strerror}") from problem


@lru_cache(maxsize=256)  # each workload of an operator reads its CRDs, which takes seconds
def _parse_manifests(data: bytes, origin: str, strict: bool) -> tuple[ManifestEntry, ...]:
    try:
        entries = manifest_entries(without_messages(data), origin, strict=strict)
        return tuple(ManifestEntry(_named(entry), entry.line) for entry in entries)
    except MalformedManifest as problem:
        raise InvalidScenario(str(problem)) from problem


def _named(entry: ManifestEntry) -> Object:
    """Return an object with a name in place of ``generateName``, since steps know it by name."""
    metadata = dict(entry.obj["metadata"])
    if metadata.get("name"):
        return entry.obj
    metadata["name"] = f"{metadata['generateName']}{entry.line}"
    obj = {**entry.obj, "metadata": metadata}
    return obj if is_generated_hook(obj) else _without_prefix(obj)


def is_generated_hook(obj: Object) -> bool:
    """Return whether a hook with a delete policy got its name from ``generateName``."""
    metadata = obj["metadata"]
    return (
        "generateName" in metadata
        and "/hook-delete-policy" in str(metadata.get("annotations"))
        and str(metadata.get("name")).removeprefix(str(metadata["generateName"])).isdigit()
    )


def _without_prefix(obj: Object) -> Object:
    return obj | {"metadata": {k: v for k, v in obj["metadata"].items() if k != "generateName"}}


def leaves_of(
    value: Any, path: tuple[str | int, ...] = ()
) -> Iterator[tuple[tuple[str | int, ...], Any]]:
    """Yield every member of nested maps and lists with its path, parents first."""
    members: Iterable[tuple[Any, Any]] = ()
    if isinstance(value, dict | list):
        members = value.items() if isinstance(value, dict) else enumerate(value)
    for key, member in members:
        yield (*path, key), member
        yield from leaves_of(member, (*path, key))


def texts_in(value: Any) -> Iterator[str]:
    """Yield all texts in nested maps and lists."""
    return (member for _, member in leaves_of(value) if isinstance(member, str))


def keys_of(obj: Object) -> list[str]:
    """Return the keys of a ConfigMap or a Secret."""
    return [key for part in ("data", "stringData", "binaryData") for key in obj.get(part) or ()]
