"""Resources by group, version and name."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Any, Final

from kactors.api.fields import FieldSelector
from kactors.api.labels import LabelSelector
from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.api.resource import Resource
from kactors.interpreter import classes
lazy from kactors.api.registry import REGISTRY


@classes.frozen(cache_hash=True)
class GroupVersionResource:
    """The three names of a resource, such as ``apps``, ``v1``, ``deployments``.

    The group is empty for core resources. Source: apimachinery ``schema.GroupVersionResource``.
    """

    group: str
    version: str
    resource: str

    @classmethod
    def of(cls, resource: Resource) -> "GroupVersionResource":
        """Return the names of a resource of the registry."""
        return cls(resource.group, resource.version, resource.plural)

    def __str__(self) -> str:
        return f"{self.resource}.{self.group}" if self.group else self.resource


@lru_cache(maxsize=1024)
def find_resource(word: str) -> GroupVersionResource:
    """Return the resource with a name such as ``deployments`` or ``deployments.apps``.

    Raises:
        UnknownKind: the registry has no such resource.

    Example:
        >>> find_resource("deployments")
        GroupVersionResource(group='apps', version='v1', resource='deployments')
    """
    return GroupVersionResource.of(REGISTRY.by_name(word))


class Revisions:
    """The highest revision seen of each resource; 0 if none was."""

    def __init__(self) -> None:
        self._seen: dict[GroupVersionResource, int] = {}

    def seen(self, resource: GroupVersionResource) -> int:
        """Return the highest revision seen."""
        return self._seen.get(resource, 0)

    def see(self, resource: GroupVersionResource, revision: int) -> None:
        """Remember that the client has seen a revision."""
        if revision > self._seen.get(resource, 0):
            self._seen[resource] = revision

    def see_latest(self, resource: GroupVersionResource, revision: int, *, asked_at: int) -> None:
        """Record the revision of the latest state, which is lower after a backup was restored.

        Args:
            revision: the revision of the answer.
            asked_at: the highest revision seen at the request. If the answer is older, the store
                was restored from a backup; the client accepts that, because it would wait for ever
                otherwise.
        """
        if revision < asked_at:
            self._seen[resource] = revision
        else:
            self.see(resource, revision)


JSON_PATCH: Final = "application/json-patch+json"
MERGE_PATCH: Final = "application/merge-patch+json"
APPLY_PATCH: Final = "application/apply-patch+yaml"
STRATEGIC_MERGE_PATCH: Final = "application/strategic-merge-patch+json"


def selectors(
    label_selector: LabelSelector | str, field_selector: FieldSelector | str
) -> dict[str, str]:
    """Return the parts of a query that select; an empty selector selects everything.

    Raises:
        ValueError: a label selector matches nothing at all, which no query can express.
    """
    if isinstance(label_selector, LabelSelector) and label_selector.nothing:
        raise ValueError(
            "a selector that matches nothing cannot be sent to the apiserver: skip the request, "
            "because its result would be empty"
        )
    query = {"labelSelector": str(label_selector), "fieldSelector": str(field_selector)}
    return {key: value for key, value in query.items() if value}


def delete_options(options: Mapping[str, Any] | None) -> Object:
    """Return a ``DeleteOptions`` object with these fields."""
    return {"apiVersion": "v1", "kind": "DeleteOptions", **(options or {})}


def binding(pod: Object, node: str) -> Object:
    """Return the Binding of a pod, identified by its uid, to a node."""
    metadata = {"name": name_of(pod), "namespace": namespace_of(pod), "uid": pod["metadata"]["uid"]}
    target = {"apiVersion": "v1", "kind": "Node", "name": node}
    return {"apiVersion": "v1", "kind": "Binding", "metadata": metadata, "target": target}


def eviction(name: str, namespace: str, options: Mapping[str, Any] | None) -> Object:
    """Return the ``Eviction`` of a pod, with these fields of ``DeleteOptions``."""
    wanted: Object = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": name, "namespace": namespace},
    }
    if options:
        wanted["deleteOptions"] = dict(options)
    return wanted
