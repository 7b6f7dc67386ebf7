"""Resources of a CustomResourceDefinition: one for each version that is served.

Source: ``pkg/apiserver/customresource_handler.go`` of k8s.io/apiextensions-apiserver.
"""

from collections.abc import Callable

from kactors.api.custom.columns import columns_of, label_of
from kactors.api.custom.schema import CustomStructure
from kactors.api.custom.strategy import CustomStrategy
from kactors.api.features import MINOR
from kactors.api.objects import Object, field
from kactors.api.registry import version_rank
from kactors.api.resource import SCALE, Conversion, Resource, Subresource


def resources_of(
    definition: Object, *, served: bool = True, minor: int = MINOR
) -> tuple[Resource, ...]:
    """Return the resources of a definition: those of the served versions, or of the others.

    Objects are stored in one version, but some may have been stored in another one before. So with
    a conversion webhook, even the resource of the stored version converts objects.
    """
    spec = definition["spec"]
    storage = next(version for version in spec["versions"] if version.get("storage"))
    resources = tuple(
        _version_conversion(spec, version, storage)
        for version in spec["versions"]
        if bool(version.get("served")) == served
    )
    for resource in resources:
        resource.strategy.minor = minor
        if resource.conversion is not None:
            resource.conversion.stored.strategy.minor = minor
    return resources


def _version_conversion(spec: Object, version: Object, storage: Object) -> Resource:
    webhook = None
    if field(spec, "conversion", "strategy") == "Webhook":
        webhook = field(spec, "conversion", "webhook", "clientConfig")
    if version is storage and webhook is None:
        return _resource_of_version(spec, version)
    conversion = Conversion(
        _resource_of_version(spec, storage),
        _pruning_to(spec, storage),
        _pruning_to(spec, version),
        webhook=webhook,
    )
    return _resource_of_version(spec, version, conversion=conversion)


def _pruning_to(spec: Object, version: Object) -> Callable[[Object], Object]:
    """Return the last step of a conversion, which does not set the new version's defaults."""
    structure = _structure_of_version(spec, version)
    label = {"apiVersion": f"{spec['group']}/{version['name']}"}
    return lambda obj: structure.conform(obj | label).obj


def _structure_of_version(spec: Object, version: Object) -> CustomStructure:
    schemas = {version["name"]: _schema_of_version(version) for version in spec["versions"]}
    return CustomStructure(
        _schema_of_version(version), schemas, prunes=not spec.get("preserveUnknownFields")
    )


def _schema_of_version(version: Object) -> Object:
    schema: Object = field(version, "schema", "openAPIV3Schema", default={})
    return schema


def _resource_of_version(
    spec: Object,
    version: Object,
    *,
    conversion: Conversion | None = None,
) -> Resource:
    names, parts = spec["names"], version.get("subresources") or {}
    structure = _structure_of_version(spec, version)
    subresources = []
    if has_status := parts.get("status") is not None:
        subresources.append(Subresource("status"))
    if parts.get("scale") is not None:
        subresources.append(SCALE)
    return Resource(
        names["kind"],
        spec["group"],
        version["name"],
        names["plural"],
        CustomStrategy(
            structure,
            namespaced=spec.get("scope") == "Namespaced",
            has_status=has_status,
            scale_paths=_scale_paths(parts.get("scale")),
        ),
        short_names=tuple(names.get("shortNames") or ()),
        categories=tuple(names.get("categories") or ()),
        subresources=tuple(subresources),
        field_labels={
            field["jsonPath"].removeprefix("."): label_of(field["jsonPath"])
            for field in version.get("selectableFields") or ()
        },
        storage_prefix=f"{spec['group']}/{names['plural']}",
        schema="",
        conversion=conversion,
        structure=structure,
        columns=columns_of(version.get("additionalPrinterColumns") or ()),
        scale_paths=_scale_paths(parts.get("scale")),
        deprecated=_deprecation(spec, version),
        custom_singular=names.get("singular") or "",
        custom_list_kind=names.get("listKind") or "",
    )


def _deprecation(spec: Object, version: Object) -> str:
    """Return the deprecation warning of a version; empty if it is not deprecated."""
    if not version.get("deprecated"):
        return ""
    if warning := version.get("deprecationWarning"):
        return str(warning)
    kind, group = spec["names"]["kind"], spec["group"]
    text = f"{group}/{version['name']} {kind} is deprecated"
    current = [
        other["name"]
        for other in spec["versions"]
        if other.get("served") and not other.get("deprecated")
    ]
    newest = min([version["name"], *current], key=version_rank)
    return text if newest == version["name"] else f"{text}; use {group}/{newest} {kind}"


def _scale_paths(scale: Object | None) -> tuple[str, ...]:
    if scale is None:
        return ()
    names = ("specReplicasPath", "statusReplicasPath", "labelSelectorPath")
    return tuple(str(scale.get(name) or "") for name in names)
