"""Renders a chart as an installation, an upgrade or a sync of Argo CD would."""

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.evidence.notice import Notice
from kactors.scenario.charts.api import Lookup, RenderingApi, type_of
from kactors.scenario.charts.commands import helm_template, helm_upgrade, require_lookup
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import (
    Source,
    leaves_of,
    parse_rendering,
    versions_defined_by,
)
from kactors.scenario.manifest_rendering import ChartOptions, Deployer, RenderingRefused, in_release
from kactors.scenario.script.hooks import stays

_WITHOUT_CLUSTER: Final = "the chart was rendered with an empty `lookup`, as by `helm template`"


def render_chart(chart: Path, options: ChartOptions) -> Source:
    """Return the objects of a chart with its CRDs, but without its tests.

    Raises:
        InvalidScenario: ``helm`` is missing or too old, or refuses the chart or the values.
    """
    options = _with_definitions(options, options.installed)
    if options.deployer is Deployer.ARGO_CD:
        return _template(chart, options)
    require_lookup(chart)
    earlier = options.earlier and (options.earlier.original or options.earlier)
    if not options.is_upgrade:
        return _installation(chart, options, earlier)
    if earlier:
        return _upgrade(chart, options, earlier)
    earlier = _installation(chart, attrs.evolve(options, is_upgrade=False), None)
    own = [_as_installed(obj, options) for obj in earlier.objects if stays(obj)]
    options = attrs.evolve(options, installed=[*options.installed, *own])
    return _upgrade(chart, _with_definitions(options, own), earlier)


def _as_installed(obj: Object, options: ChartOptions) -> Object:
    resource = REGISTRY.find_kind(obj["apiVersion"], obj["kind"])
    is_namespaced = resource is None or resource.namespaced
    return in_release(obj, (options.namespace or "default") if is_namespaced else "")


def _installation(chart: Path, options: ChartOptions, earlier: Source | None) -> Source:
    """Render for a cluster that has the folder ``crds``, which a dry run does not install.

    Only helm knows which dependencies the values enable, so a rendering confirms the CRDs.

    Source: helm pkg/action/install.go, ``RunWithContext``.
    """

    def render(crds: Sequence[Object]) -> Source:
        cluster = attrs.evolve(options, installed=[*crds, *options.installed])
        return _template(chart, _with_definitions(cluster, crds))

    expected = _crds_of(earlier) if earlier else _own_crds(chart)
    source = render(expected)
    return source if _crds_of(source) == expected else render(_crds_of(source))


def _own_crds(chart: Path) -> list[Object]:
    """Return the objects in the folder ``crds`` of the chart itself; helm reports their faults."""
    objects: list[Object] = []
    for file in sorted(chart.glob("crds/**/*")):
        if file.suffix in {".yaml", ".yml", ".json"}:
            with suppress(OSError, InvalidScenario):
                # In the form of helm's output, so that it is parsed only once.
                output = b"---\n# Source: crds/\n%s\n" % file.read_bytes()
                objects += parse_rendering(output, chart).objects
    return objects


def _template(chart: Path, options: ChartOptions) -> Source:
    """Render revision 1; without ``lookup`` if the chart demands more than a new cluster has."""
    api = RenderingApi(options)
    try:
        return _source_of(helm_template(chart, options, api), chart, options, api)
    except RenderingRefused as problem:
        if not api.lookups:
            raise
        try:
            output = helm_template(chart, options, RenderingApi(options, is_empty=True))
        except RenderingRefused:
            raise problem from None
        text = (
            f"{_WITHOUT_CLUSTER}, since it fails in a new cluster: {reason_of(problem)}. "
            "If the chart needs an existing object, check that your cluster has it"
        )
        return _with_warning(parse_rendering(output, chart), Notice("empty-lookup", text))


def _upgrade(chart: Path, options: ChartOptions, installation: Source) -> Source:
    """Render revision 2, and add the folder ``crds`` of the installation."""

    def render(api: RenderingApi) -> Source:
        source = _source_of(helm_upgrade(chart, options, api), chart, options, api)
        crds = _crds_of(installation)
        keys = {(obj["kind"], name_of(obj)) for obj in crds}
        origins = {key: at for key, at in installation.origins.items() if key[::2] in keys}
        return attrs.evolve(
            source, objects=(*crds, *source.objects), origins={**origins, **source.origins}
        )

    api = RenderingApi(options, map(type_of, installation.objects))
    try:
        return render(api)
    except RenderingRefused as problem:
        # The upgrade may have further kinds or invalid objects, which `helm template` bears.
        if not api.has_rendered and "unable to decode" not in str(problem):
            raise
    first_revision = _template(chart, options)
    try:
        return render(RenderingApi(options, map(type_of, first_revision.objects)))
    except RenderingRefused:  # its message may quote a whole Secret
        text = (
            "the upgrade was rendered with the revision 1, since helm refuses one of its "
            "objects: run `helm upgrade --dry-run` to see which, and correct it. Until then, "
            "templates that read `.Release.Revision` see 1, as in an installation"
        )
        return _with_warning(first_revision, Notice("upgrade-not-rendered", text, reason="invalid"))


def _source_of(output: bytes, chart: Path, options: ChartOptions, api: RenderingApi) -> Source:
    source = parse_rendering(output, chart)
    _forget_allocations(source, [obj for call in api.lookups for obj in call.objects], options)
    own = {
        (obj["kind"], namespace, name_of(obj))
        for obj in source.objects
        for namespace in ("", str(namespace_of(obj) or options.namespace or "default"))
    }
    warnings = [
        _warning_about(call)
        for call in api.lookups
        if not call.name or not (call.objects or (call.kind, call.namespace, call.name) in own)
    ]
    return attrs.evolve(source, ignored=tuple(dict.fromkeys(warnings)))


def _warning_about(call: Lookup) -> Notice:
    text = (
        f"the chart looks up {call}, and may render differently in your cluster: "
        "check what it does if that object exists, or set the value that it looks for"
    )
    return Notice("chart-lookup", text, kind=call.kind, namespace=call.namespace, name=call.name)


def _forget_allocations(source: Source, stored: Sequence[Object], options: ChartOptions) -> None:
    """Remove the owners and the ports for health checks that a chart has copied from ``lookup``.

    The cluster of a run allocates others. It would collect the object as garbage, or refuse to
    change the Service's port. The check drops all cluster IPs anyway.
    """
    uids, port = [obj["metadata"]["uid"] for obj in stored], "healthCheckNodePort"
    chosen = [None, *(field(obj, "spec", port) for obj in options.installed)]
    allocated = [number for obj in stored if (number := field(obj, "spec", port)) not in chosen]
    for obj in source.objects:
        if isinstance(owners := obj["metadata"].get("ownerReferences"), list):
            owners[:] = [owner for owner in owners if field(owner, "uid") not in uids]
        if field(obj, "spec", port) in allocated:
            del obj["spec"][port]


def reason_of(problem: InvalidScenario) -> str:
    """Return the message of helm in one line."""
    return " ".join(str(problem).partition("\n")[2].split("Use --debug")[0].split()) or str(problem)


def excuse_for(problem: InvalidScenario, installation: Source, options: ChartOptions) -> str:
    """Return why an upgrade that does not render may do so in the user's cluster, if it may."""
    if options.deployer is Deployer.ARGO_CD or not isinstance(problem, RenderingRefused):
        return ""
    if any(warning.code == "empty-lookup" for warning in installation.ignored):
        return "the chart needs more than a new cluster has"
    if problem.lookups and _needs_controller(problem.lookups[-1], reason_of(problem)):
        return f"`lookup` lacks what controllers add to {problem.lookups[-1]}"
    missing = next(_users_objects(problem.lookups, installation, options), None)
    return f"`lookup` does not find your {missing}" if missing else ""


def _needs_controller(call: Lookup, error: str) -> bool:
    """Return whether an error after a lookup may be due to a field that a controller fills in."""
    return any(
        re.search(r"at <[^>]*\b(status|volumeName)\b", error)
        or field(obj, "spec", "type") == "LoadBalancer"
        or obj.get("type") == "kubernetes.io/service-account-token"
        for obj in call.objects
    )


def _users_objects(
    lookups: Sequence[Lookup], installation: Source, options: ChartOptions
) -> Iterator[Lookup]:
    """Yield the vain lookups of objects that the release needs, but leaves to others to create."""
    own = {(obj["kind"], name_of(obj)) for obj in (*installation.objects, *options.installed)}
    for call in lookups:
        if call.objects or (call.kind, call.name) in own:
            continue
        leaves = leaves_of(list(installation.objects)) if call.name else ()
        fields = [str(path[-2:]).lower() for path, value in leaves if value == call.name]
        # Objects of several kinds often have one name. Then only a field like secretName counts.
        is_shared = any(name == call.name for _, name in own)
        is_used = any(not is_shared or call.kind.lower() in text for text in fields)
        is_foreign = not call.name or call.namespace != (options.namespace or "default")
        is_optional = _warning_about(call).id in {warning.id for warning in installation.ignored}
        if is_used or (is_foreign and not is_optional):
            yield call


def _crds_of(source: Source) -> list[Object]:
    return list(filter(source.is_in_crds, source.objects))


def _with_definitions(options: ChartOptions, objects: Iterable[Object]) -> ChartOptions:
    versions = [version for obj in objects for version in versions_defined_by(obj)]
    return attrs.evolve(options, definitions=[*options.definitions, *versions])


def _with_warning(source: Source, warning: Notice) -> Source:
    return attrs.evolve(source, ignored=(*source.ignored, warning))
