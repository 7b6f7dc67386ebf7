"""The state of reading one application, and the renderings of its parts."""

import re
from collections.abc import Callable, Iterable, Sequence
from functools import reduce
from itertools import chain
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Final, NamedTuple

import attrs

from kactors.api.objects import Object, field
from kactors.api.redaction import Redactor
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.resilience.inputs.gitops.fields import Fields, Manifest, parse_map
from kactors.resilience.inputs.gitops.repository import Repository
from kactors.resilience.inputs.gitops.variables import is_encrypted, without_ciphertext
from kactors.resilience.inputs.intake import with_namespace
from kactors.resilience.terms import as_field
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import Origin, Source, origin_in, read_source
from kactors.scenario.manifest_rendering import ChartOptions, Deployer, values_in
from kactors.wire.yaml_writer import yaml_text

#: Charts refuse to render these without their CRDs, which another chart usually installs.
_MONITORS: Final = [
    f"monitoring.coreos.com/v1/{kind}"
    for kind in ("PodMonitor", "PrometheusRule", "ServiceMonitor")
]
#: The fields that say only when, where, by whom and how strictly the same objects are applied.
#: Argo CD itself ignores ``values`` beside ``valuesObject``. Plugins, Jsonnet and unknown
#: generators have notices of their own.
_TUNING: Final = re.compile(
    r"(^|\.)(dependsOn|suspend|serviceAccountName|kubeConfig|persistentClient|buildMetadata|ignore"
    r"|waitStrategy|disableWait\w*|disable\w+Validation|skipSchemaValidation|disableTakeOwnership"
    r"|force|replace|recreate|serverSideApply|skipCRDs|ignoreDifferences|managedNamespaceMetadata"
    r"|preservedFields|applyNestedSelectors|strategy|devel|digest"
    r"|helm\.values|plugin|jsonnet|generators\[\]\.\w+)$"
)


def manifests_of(source: Source) -> list[Manifest]:
    """Return the objects with their origins."""
    return [Manifest(o, origin_in(source.origins, o) or Origin(Path())) for o in source.objects]


def source_of(manifests: Iterable[Manifest]) -> Source:
    """Return the inverse of `manifests_of`."""
    manifests = list(manifests)
    origins = {(m.obj["kind"], m.namespace, m.name): m.origin for m in manifests}
    return Source(tuple(m.obj for m in manifests), origins=origins)


def has_value(values: Object, key: str) -> bool:
    """Return whether values have the key of a ``--set``, or the list into which that leads."""
    return field(values, *_names_in(key.partition("[")[0])) is not None


def _names_in(key: str) -> list[str]:
    return [name.replace("\\.", ".") for name in re.split(r"(?<!\\)\.", key)]


class RenderedChart(NamedTuple):
    """The output of helm, and the options that have led to it."""

    options: ChartOptions
    output: Source


@attrs.frozen
class Rendering:
    """The objects of an application, or of a part of it.

    Attributes:
        charts: the charts that went into it.
        repeat: returns the objects for another output of the chart, if there is only one.
    """

    manifests: list[Manifest]
    charts: tuple[RenderedChart, ...] = ()
    repeat: Callable[[Source], list[Manifest]] = manifests_of

    def then(self, step: Callable[[list[Manifest]], list[Manifest]]) -> "Rendering":
        """Return the rendering after a further step."""
        return Rendering(step(self.manifests), self.charts, lambda s: step(self.repeat(s)))

    def in_namespace(self, name: str) -> "Rendering":
        """Return the rendering with a namespace for the objects that lack one."""
        return self.then(lambda ms: [Manifest(with_namespace(m.obj, name), m.origin) for m in ms])


def combined(
    parts: Sequence[Rendering],
    join: Callable[[list[list[Manifest]]], list[Manifest]] = lambda lists: [*chain(*lists)],
) -> Rendering:
    """Return one rendering with the objects of several."""
    return Rendering(
        join([part.manifests for part in parts]),
        tuple(chart for part in parts for chart in part.charts),
        lambda output: join([p.repeat(output) if p.charts else p.manifests for p in parts]),
    )


@attrs.define(eq=False)
class Workspace:
    """The inputs and the by-products of reading an application.

    Attributes:
        scratch: a temporary folder; nothing is written anywhere else.
        charts: the folder of ``--charts``, with which nothing is downloaded.
        options: those of the command line.
        namespace: the application's namespace for objects without one.
        stand_ins: for each folder outside the repository, the folder of which it is a copy, or the
            manifest that refers to it.
        redactor: knows the Secrets from which charts take values, which helm's errors may quote.
        application: the Application of Argo CD that applies the objects which are being read.
        referrers: the objects of Flux whose sources and dependencies were sought in a cluster.
    """

    repository: Repository
    scratch: Path
    charts: Path | None
    options: ChartOptions
    namespace: str = ""
    deployer: Deployer = Deployer.HELM
    warnings: list[Notice] = attrs.field(factory=list)
    stand_ins: dict[Path, Path | Origin] = attrs.field(factory=dict)
    redactor: Redactor = attrs.field(factory=Redactor)
    application: Manifest | None = None
    referrers: list[Manifest] = attrs.field(factory=list)

    def new_folder(self) -> Path:
        """Return an empty temporary folder."""
        return Path(mkdtemp(dir=self.scratch)).resolve()

    def warn_unread(self, fields: Fields, harmless: str) -> None:
        """Report the fields that were not read, unless their names match a pattern."""
        if paths := [p for p in fields.unread() if not re.search(rf"(^|\.)({harmless})$", p)]:
            case, advice = "tuning", "check their effect in a real cluster"
            if decisive := listed(path for path in paths if not _TUNING.search(path)):
                case = ""
                advice = f"do without {decisive}, or check the objects that the deployer renders"
            text = f"fields of {fields.owner} were ignored: {listed(paths, 20)}; {advice}"
            self.warnings.append(
                Notice("ignored-input", text, case=case, input=as_field(paths), of=fields.title)
            )

    def in_repository(self, origin: Origin) -> Origin:
        """Return the place in the repository that is responsible for a file."""
        for folder, stand_in in reversed(self.stand_ins.items()):
            if origin.file.is_relative_to(folder):
                if isinstance(stand_in, Origin):
                    origin = stand_in
                else:
                    origin = Origin(stand_in / origin.file.relative_to(folder))
                    if stand_in.is_dir() and not origin.file.exists():  # an added dependency
                        origin = Origin(stand_in / "Chart.yaml")
        return origin

    def render(
        self,
        chart: Path,
        values: Sequence[Path | Object],
        options: ChartOptions,
        *,
        with_crds: bool = True,
    ) -> Rendering:
        """Render a chart with an application's values, and then those of the command line."""
        types = sorted({*_MONITORS, *self.repository.custom_types()})
        versions = [*options.definitions, *(name.rpartition("/")[0] for name in types), *types]
        settings = options.settings  # in helm, they would win over the files of --values
        for file in self.options.values if settings else ():
            given = parse_map(values_in(Path(file)), file)
            settings = [text for text in settings if not has_value(given, text.partition("=")[0])]
        options = attrs.evolve(
            options,
            values=[*map(self._values_file, filter(None, values)), *self.options.values],
            settings=[*settings, *self.options.settings],
            namespace=options.namespace or self.namespace or self.options.namespace,
            kubernetes=self.options.kubernetes,
            cluster=self.options.cluster,
            definitions=list(dict.fromkeys(versions)),
            deployer=self.deployer,
        )

        def installed(output: Source) -> list[Manifest]:
            return [m for m in manifests_of(output) if with_crds or not output.is_in_crds(m.obj)]

        try:
            output = read_source(chart, options)
        except InvalidScenario as problem:
            name = f"the chart of {self.in_repository(Origin(chart)).file}"
            text = str(problem).replace(str(chart), name, chart in self.stand_ins)
            raise InvalidScenario(self.redactor.mask(text)) from None
        self.warnings += output.ignored
        return Rendering(installed(output), (RenderedChart(options, output),), installed)

    def _values_file(self, values: Path | Object) -> Path:
        if isinstance(values, Path):
            if not is_encrypted(text := values_in(values)):
                return values
            message = (
                f"values that SOPS has encrypted got placeholders: {values}; if they affect the "
                "pods, check a decrypted copy"
            )
            self.warnings.append(Notice("values-encrypted", message))
            values = parse_map(text, values)
        file = self.new_folder() / "values.yaml"
        file.write_text(yaml_text(without_ciphertext(values)), "utf-8")
        return file

    def set_string(self, key: str, text: str, values: list[Any], settings: list[str]) -> None:
        """Add the equivalent of helm's ``--set-string`` to the values or the settings."""
        if "[" in key:  # a values file would replace the whole list
            settings.append(key + "=" + re.sub(r"[\\,{]", r"\\\g<0>", text))
            if re.fullmatch(r"(?i)-?\d+|true|false|null", text):
                message = (
                    f"the value {key} was not forced to be a string: move it into a values file, "
                    "and quote it there"
                )
                self.warnings.append(Notice("ignored-input", message, input="forceString", of=key))
        else:
            leaf: Any = text
            values.append(reduce(lambda inner, name: {name: inner}, reversed(_names_in(key)), leaf))
