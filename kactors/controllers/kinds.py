"""The resources of built-in and custom kinds.

Source: client-go ``discovery`` and ``restmapper``, which upstream's controllers ask instead.
"""

from typing import Final

import attrs

from kactors.api.meta import is_true
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.client.informer import SharedInformer
from kactors.client.resources import GroupVersionResource
from kactors.interpreter import classes

DEFINITIONS: Final = "customresourcedefinitions"
_BY_KIND: Final = "kind"


@classes.frozen
class KindResource:
    """The resource of a kind.

    Attributes:
        names: group, version and plural.
        scalable: whether its objects have a scale.
    """

    names: GroupVersionResource
    namespaced: bool
    scalable: bool = False


def defined(definition: Object) -> KindResource | None:
    """Return the resource that a CustomResourceDefinition adds; ``None`` if it is not served.

    If there are several versions, it is the stored one, provided that it is served.
    """
    if not is_true(definition, "Established"):
        return None
    spec: Object = definition["spec"]
    served = [version for version in spec["versions"] if version.get("served")]
    if not served:
        return None
    version = next((version for version in served if version.get("storage")), served[0])
    names = GroupVersionResource(spec["group"], version["name"], spec["names"]["plural"])
    scalable = field(version, "subresources", "scale") is not None
    return KindResource(names, spec["scope"] == "Namespaced", scalable)


class Kinds:
    """Finds the resource of a kind.

    Args:
        definitions: the informer of CustomResourceDefinitions.
    """

    def __init__(self, definitions: SharedInformer) -> None:
        definitions.indexer.add_index(_BY_KIND, _group_kind)
        self._definitions = definitions.indexer

    def find(self, api_version: str, kind: str) -> KindResource | None:
        """Return the resource of a kind; ``None`` if nothing serves it."""
        known = REGISTRY.find_kind(api_version, kind)
        if known is not None:
            scalable = any(subresource.name == "scale" for subresource in known.subresources)
            return KindResource(GroupVersionResource.of(known), known.namespaced, scalable)
        group, _, version = api_version.rpartition("/")
        for definition in self._definitions.by_index(_BY_KIND, f"{group}/{kind}"):
            versions = field(definition, "spec", "versions", default=())
            served = any(entry["name"] == version and entry.get("served") for entry in versions)
            resource = defined(definition) if served else None
            if resource is not None:
                names = attrs.evolve(resource.names, version=version)
                return attrs.evolve(resource, names=names)
        return None

    def find_in_any_version(self, api_version: str, kind: str) -> KindResource | None:
        """Return the resource of a kind, in another version of its group if this one lacks it."""
        if found := self.find(api_version, kind):
            return found
        group = api_version.rpartition("/")[0]
        for resource in REGISTRY:
            if (resource.group, resource.kind) == (group, kind):
                return self.find(resource.api_version, kind)
        return next(map(defined, self._definitions.by_index(_BY_KIND, f"{group}/{kind}")), None)

    def custom(self) -> list[KindResource]:
        """Return the resources of custom kinds."""
        kinds = (defined(definition) for definition in self._definitions.list())
        return [kind for kind in kinds if kind is not None]


def _group_kind(definition: Object) -> tuple[str, ...]:
    spec: Object = definition["spec"]
    return (f"{spec['group']}/{spec['names']['kind']}",)
