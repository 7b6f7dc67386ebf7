"""The registry of the resources of the Kubernetes API.

A `Resource` describes one resource in one version: its names, scope, verbs and subresources. A
`Registry` finds resources by their URL path, by their kind, or by a name as kubectl accepts it.
`REGISTRY` has the built-in resources; custom resources are not part of it. To add a built-in one,
add an entry to `kactors.api.kinds`.

The rest of the module serves API discovery and documentation: `group_versions` sorts resources as
the API server lists them, and `describe` returns the texts that ``kubectl explain`` prints.
"""

import gzip
import json
import re
from collections.abc import Iterable, Iterator
from functools import cache
from importlib.resources import files
from typing import Final

from kactors.api.errors import UnknownKind
from kactors.api.features import MINOR, PATCHES
from kactors.api.kinds import ALL
from kactors.api.objects import Object
from kactors.api.resource import Resource
from kactors.interpreter import classes


class Registry:
    """A fixed set of resources, in the order in which they were given.

    Iteration and ``len`` cover only the resources whose objects are stored in etcd, each in the one
    version in which it is stored. `served` and the lookups also cover its other versions, and
    resources that are never stored, such as TokenReviews.

    For an unknown resource, `find` and `find_kind` return None, and the other lookups raise
    `UnknownKind`.
    """

    def __init__(self, resources: Iterable[Resource]) -> None:
        self._by_path: dict[tuple[str, str, str], Resource] = {}  # by group, version and plural
        self._by_kind: dict[tuple[str, str], Resource] = {}  # by apiVersion and kind
        self._by_name: dict[str, Resource] = {}
        for resource in resources:
            self._add_resource(resource)

    def _add_resource(self, resource: Resource) -> None:
        path = (resource.group, resource.version, resource.plural)
        kind = (resource.api_version, resource.kind)
        assert path not in self._by_path, f"{path} was entered twice"
        assert kind not in self._by_kind, f"{kind} was entered twice"
        self._by_path[path] = resource
        self._by_kind[kind] = resource
        # The plural, the singular, the short names and so on. Several resources may share a name,
        # such as ``events``; it then means the first of them.
        for name in resource.words:
            self._by_name.setdefault(name, resource)

    def __iter__(self) -> Iterator[Resource]:
        return (resource for resource in self._by_path.values() if resource.stored)

    def __len__(self) -> int:
        return sum(1 for _ in self)

    def served(self) -> tuple[Resource, ...]:
        """Return every resource, stored or not."""
        return tuple(self._by_path.values())

    def has_version(self, group: str, version: str) -> bool:
        """Return whether there is any resource of a group's version."""
        return any(path[:2] == (group, version) for path in self._by_path)

    def find(self, group: str, version: str, resource: str) -> Resource | None:
        """Return the resource at a path, such as ``apps``, ``v1``, ``deployments``."""
        return self._by_path.get((group, version, resource))

    def get(self, group: str, version: str, resource: str) -> Resource:
        """Return the resource at a path.

        Raises:
            UnknownKind: the kind is unknown.
        """
        entry = self._by_path.get((group, version, resource))
        if entry is None:
            raise UnknownKind(f"the resource {resource!r} of group {group!r}, version {version!r}")
        return entry

    def find_kind(self, api_version: str, kind: str) -> Resource | None:
        """Return the resource of a kind, such as ``apps/v1``, ``Deployment``."""
        return self._by_kind.get((api_version, kind))

    def of_kind(self, api_version: str, kind: str) -> Resource:
        """Return the resource of a kind.

        Raises:
            UnknownKind: the kind is unknown.
        """
        entry = self._by_kind.get((api_version, kind))
        if entry is None:
            raise UnknownKind(f"the kind {kind!r} of {api_version!r}", kind=kind)
        return entry

    def of_object(self, obj: Object) -> Resource:
        """Return the resource of an object, by its ``apiVersion`` and ``kind``.

        Raises:
            UnknownKind: the kind is unknown.
        """
        return self.of_kind(obj.get("apiVersion") or "", obj.get("kind") or "")

    def by_name(self, word: str) -> Resource:
        """Return the resource for a word such as ``deployments``, ``Deployment`` or ``deploy``.

        Raises:
            UnknownKind: no kind has this name.
        """
        entry = self._by_name.get(word.lower())
        if entry is None:
            raise UnknownKind(f"something called {word!r}")
        return entry

    def in_category(self, category: str) -> tuple[Resource, ...]:
        """Return the resources of a category, such as ``all``."""
        return tuple(resource for resource in self if category in resource.categories)


REGISTRY = Registry(ALL)
"""The built-in resources."""

RELEASE: Final = f"1.{MINOR}.{PATCHES[MINOR]}"
"""The default version of Kubernetes, with its patch number, as nodes and servers report it."""


#: The built-in API groups in the order in which discovery lists them. A client that resolves an
#: ambiguous name takes the first group that has it.
_GROUP_ORDER: Final = (
    "", "apiregistration.k8s.io", "apps", "events.k8s.io", "authentication.k8s.io",
    "authorization.k8s.io", "autoscaling", "batch", "certificates.k8s.io", "networking.k8s.io",
    "policy", "rbac.authorization.k8s.io", "storage.k8s.io", "admissionregistration.k8s.io",
    "apiextensions.k8s.io", "scheduling.k8s.io", "coordination.k8s.io", "node.k8s.io",
    "discovery.k8s.io", "resource.k8s.io", "flowcontrol.apiserver.k8s.io",
    "storagemigration.k8s.io",
)  # fmt: skip


#: A version such as ``v2beta1``: its major number, its stability and its minor number.
_VERSION: Final = re.compile(r"v([0-9]+)(?:(alpha|beta)([0-9]+))?")
#: From the most to the least preferred; a stable version has no suffix.
_STABILITY_ORDER: Final = ("", "beta", "alpha")


@classes.frozen
class GroupVersion:
    """One version of a group of resources.

    Attributes:
        group: the API group; empty for the core group.
        version: such as ``v1``.
        resources: the resources of this version, sorted by their plural names.
    """

    group: str
    version: str
    resources: tuple[Resource, ...]

    @property
    def name(self) -> str:
        """The group and version as ``apiVersion`` contains them."""
        return f"{self.group}/{self.version}" if self.group else self.version


def group_versions(resources: Iterable[Resource]) -> tuple[GroupVersion, ...]:
    """Return groups and versions in the order of discovery, a group's preferred version first.

    Source: kubernetes pkg/controlplane/apiserver/aggregator.go: DefaultGenericAPIServicePriorities.

    Args:
        resources: the served resources: `Registry.served`, and custom ones.

    Example:
        >>> from kactors.api.registry import REGISTRY
        >>> [version.name for version in group_versions(REGISTRY.served())][:3]
        ['v1', 'apiregistration.k8s.io/v1', 'apps/v1']
    """
    by_version: dict[tuple[str, str], list[Resource]] = {}
    for resource in resources:
        by_version.setdefault((resource.group, resource.version), []).append(resource)
    versions = []
    for (group, version), members in by_version.items():
        members.sort(key=lambda resource: resource.plural)
        versions.append(GroupVersion(group, version, tuple(members)))
    return tuple(sorted(versions, key=_discovery_order))


def _discovery_order(entry: GroupVersion) -> tuple[int, str, tuple[int, int, int, str]]:
    """Return a sort key: built-in groups first, then the others by name, each by version."""
    group = entry.group
    group_rank = _GROUP_ORDER.index(group) if group in _GROUP_ORDER else len(_GROUP_ORDER)
    return group_rank, group, version_rank(entry.version)


def version_rank(version: str) -> tuple[int, int, int, str]:
    """Return the key by which versions are sorted: the newest stable one first.

    Source: apimachinery pkg/version/helpers.go, `CompareKubeAwareVersionStrings`.

    Example:
        >>> sorted(["v1alpha1", "v1", "foo", "v11beta2", "v2", "v1beta1", "v10"], key=version_rank)
        ['v10', 'v2', 'v1', 'v11beta2', 'v1beta1', 'v1alpha1', 'foo']
    """
    match = _VERSION.fullmatch(version)
    if match is None:  # Other names come last, in alphabetical order.
        return len(_STABILITY_ORDER), 0, 0, version
    major, stage, minor = match.groups(default="")
    # The numbers are negated so that higher ones come first.
    return _STABILITY_ORDER.index(stage), -int(major), -int(minor or 0), ""


@cache
def _load_descriptions(file: str) -> dict[str, dict[str, str]]:
    """Return the descriptions in a file of this package, by type and field."""
    packed = (files("kactors.api") / "schema" / file).read_bytes()
    descriptions: dict[str, dict[str, str]] = json.loads(gzip.decompress(packed))
    return descriptions


def describe(definition: str, field: str = "") -> str:
    """Return the description of a type or a field in Kubernetes' OpenAPI; empty if there is none.

    Args:
        definition: the name of the type there, without the prefix ``io.k8s.api.``.
        field: the name of a field; empty for the type itself.

    Example:
        >>> describe("core.v1.Container", "image").partition(".")[0]
        'Container image name'
    """
    # The beta types, which newer releases of Kubernetes have removed, have a separate file.
    file = "removed_descriptions.json.gz" if "beta" in definition else "descriptions.json.gz"
    return _load_descriptions(file).get(definition, {}).get(field, "")
