"""The registry of all resources, by group, version and name, or by kind.

To add a kind, add an entry to `kactors.api.kinds`.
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
    """Resources, in the order in which they were given.

    Iteration yields the resources whose objects are stored, each once. `served` also contains those
    that are not stored, such as reviews, and the further versions of stored ones.
    """

    def __init__(self, resources: Iterable[Resource]) -> None:
        self._by_path: dict[tuple[str, str, str], Resource] = {}
        self._by_kind: dict[tuple[str, str], Resource] = {}
        self._by_word: dict[str, Resource] = {}
        for resource in resources:
            self._add_resource(resource)

    def _add_resource(self, resource: Resource) -> None:
        path = (resource.group, resource.version, resource.plural)
        kind = (resource.api_version, resource.kind)
        assert path not in self._by_path, f"{path} was entered twice"
        assert kind not in self._by_kind, f"{kind} was entered twice"
        self._by_path[path] = resource
        self._by_kind[kind] = resource
        for word in resource.words:
            self._by_word.setdefault(word, resource)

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
        """Return the resource of an object, which must say its kind and version.

        Raises:
            UnknownKind: the kind is unknown.
        """
        return self.of_kind(obj.get("apiVersion") or "", obj.get("kind") or "")

    def by_name(self, word: str) -> Resource:
        """Return the resource for a word such as ``deployments``, ``Deployment`` or ``deploy``.

        Raises:
            UnknownKind: no kind has this name.
        """
        entry = self._by_word.get(word.lower())
        if entry is None:
            raise UnknownKind(f"something called {word!r}")
        return entry

    def in_category(self, category: str) -> tuple[Resource, ...]:
        """Return the resources of a category, such as ``all``."""
        return tuple(resource for resource in self if category in resource.categories)


REGISTRY = Registry(ALL)


_ORDER: Final = (
    "", "apiregistration.k8s.io", "apps", "events.k8s.io", "authentication.k8s.io",
    "authorization.k8s.io", "autoscaling", "batch", "certificates.k8s.io", "networking.k8s.io",
    "policy", "rbac.authorization.k8s.io", "storage.k8s.io", "admissionregistration.k8s.io",
    "apiextensions.k8s.io", "scheduling.k8s.io", "coordination.k8s.io", "node.k8s.io",
    "discovery.k8s.io", "resource.k8s.io", "flowcontrol.apiserver.k8s.io",
    "storagemigration.k8s.io",
)  # fmt: skip


_VERSION: Final = re.compile(r"v([0-9]+)(?:(alpha|beta)([0-9]+))?")
_STAGES: Final = ("", "beta", "alpha")


@classes.frozen
class GroupVersion:
    """One version of a group of resources.

    Attributes:
        group: empty for the core.
        version: such as ``v1``.
    """

    group: str
    version: str
    resources: tuple[Resource, ...]

    @property
    def name(self) -> str:
        """The group and version as ``apiVersion`` contains them."""
        return f"{self.group}/{self.version}" if self.group else self.version


def group_versions(resources: Iterable[Resource]) -> tuple[GroupVersion, ...]:
    """Return groups and versions, the preferred version of each group first.

    `REGISTRY` has names, scope, verbs, subresources and categories of each resource; `definition`
    has types, merge keys and list types of the fields of its kind; `describe` has their
    descriptions.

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
    rank = {group: index for index, group in enumerate(_ORDER)}
    order = sorted(
        by_version, key=lambda key: (rank.get(key[0], len(rank)), key[0], version_rank(key[1]))
    )
    return tuple(
        GroupVersion(*key, tuple(sorted(by_version[key], key=lambda resource: resource.plural)))
        for key in order
    )


def version_rank(version: str) -> tuple[int, int, int, str]:
    """Return the key by which versions are sorted: the newest stable one first.

    Source: apimachinery pkg/version/helpers.go, `CompareKubeAwareVersionStrings`.

    Example:
        >>> sorted(["v1alpha1", "v1", "foo", "v11beta2", "v2", "v1beta1", "v10"], key=version_rank)
        ['v10', 'v2', 'v1', 'v11beta2', 'v1beta1', 'v1alpha1', 'foo']
    """
    match = _VERSION.fullmatch(version)
    if match is None:
        return len(_STAGES), 0, 0, version
    major, stage, minor = match.groups(default="")
    return _STAGES.index(stage), -int(major), -int(minor or 0), ""


@cache
def _load_descriptions(file: str) -> dict[str, dict[str, str]]:
    packed = (files("kactors.api") / "schema" / file).read_bytes()
    descriptions: dict[str, dict[str, str]] = json.loads(gzip.decompress(packed))
    return descriptions


def describe(definition: str, field: str = "") -> str:
    """Return upstream's description of a definition, or of a field of it; empty if there is none.

    Example:
        >>> describe("core.v1.Container", "image").partition(".")[0]
        'Container image name'
    """
    file = "removed_descriptions.json.gz" if "beta" in definition else "descriptions.json.gz"
    return _load_descriptions(file).get(definition, {}).get(field, "")


RELEASE: Final = f"1.{MINOR}.{PATCHES[MINOR]}"
"""The release, as nodes and servers report it."""
