"""The initial objects of a cluster: namespaces, roles, bindings and two PriorityClasses.

Every replica creates them when it starts, and retries until it succeeds. Existing objects are not
changed, except that missing rules and subjects are added to the default roles and bindings.

Source: ``pkg/controlplane/controller/systemnamespaces``, ``pkg/registry/rbac/rest/storage_rbac.go``
and ``pkg/registry/scheduling/rest/storage_scheduling.go`` of Kubernetes.
"""

from collections.abc import Callable, Sequence
from typing import Final

from kactors.api.errors import AlreadyExists, ApiError, Conflict
from kactors.api.features import MINOR
from kactors.api.labels import LabelSelector
from kactors.api.meta import annotations_of, labels_of, name_of, namespace_of
from kactors.api.objects import Object, core_object, deep_copy
from kactors.apiserver.authentication.user import LOOPBACK
from kactors.apiserver.policy import default_objects
from kactors.apiserver.registry.object_store import ObjectStore
from kactors.apiserver.registry.write import Write
from kactors.apiserver.storage import ETCD_ERRORS
from kactors.runtime import sleep

NAMESPACES: Final = ("default", "kube-system", "kube-public", "kube-node-lease")
_PRIORITIES: Final = {
    "system-cluster-critical": (
        2_000_000_000,
        "For pods that must run in the cluster, but can be moved to another node if necessary.",
    ),
    "system-node-critical": (
        2_000_001_000,
        "For pods that must not be moved from their node.",
    ),
}
#: Unless this annotation is "false", an object is completed again whenever an apiserver starts.
_AUTOUPDATE: Final = "rbac.authorization.kubernetes.io/autoupdate"
_PAUSE_SECONDS: Final = 1.0
_OTHERS_SECONDS: Final = 0.1
"""The head start of another replica that is writing the same objects."""


def bootstrap_objects(minor: int = MINOR) -> list[Object]:
    """Return all initial objects of a release, in an order in which they can be created."""
    return [
        *(core_object("Namespace", name) for name in NAMESPACES),
        *_aggregated(default_objects("ClusterRole", minor)),
        *default_objects("ClusterRoleBinding", minor),
        *default_objects("Role", minor),
        *default_objects("RoleBinding", minor),
        *(_priority_class(name, *row) for name, row in _PRIORITIES.items()),
    ]


def _priority_class(name: str, value: int, description: str) -> Object:
    return {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": name},
        "value": value,
        "description": description,
        "preemptionPolicy": "PreemptLowerPriority",
    }


def _aggregated(roles: Sequence[Object]) -> list[Object]:
    """Set the rules of aggregated roles, which a controller would otherwise do later.

    ``admin`` aggregates ``edit``, which aggregates ``view``, so they are processed in the reverse
    order.
    """
    rules: dict[str, list[Object]] = {name_of(role): role["rules"] or [] for role in roles}
    for name in ("view", "edit", "admin"):
        role = next(role for role in roles if name_of(role) == name)
        (wanted,) = role["aggregationRule"]["clusterRoleSelectors"]
        selector = LabelSelector.from_object(wanted)
        gathered: list[Object] = []
        for other in sorted(roles, key=name_of):
            if other is not role and selector.matches(labels_of(other)):
                gathered += [rule for rule in rules[name_of(other)] if rule not in gathered]
        rules[name] = gathered
    return [{**role, "rules": rules[name_of(role)]} for role in roles]


class Bootstrap:
    """Creates the initial objects.

    Args:
        store: writes the objects.
        minor: the second number of the release.
        log: called with each log message.
    """

    def __init__(self, store: ObjectStore, minor: int, log: Callable[[str], None]) -> None:
        self._minor = minor
        self._store = store
        self._log = log

    async def run(self) -> None:
        """Create missing objects, and retry until it succeeds."""
        left = bootstrap_objects(self._minor)
        while left:
            try:
                await self._create_or_restore(left[0])
            except (ApiError, *ETCD_ERRORS) as problem:
                self._log(f"{left[0]['kind']} {name_of(left[0])} is not there yet: {problem}")
                await sleep(_PAUSE_SECONDS)
            else:
                del left[0]

    async def _create_or_restore(self, obj: Object) -> None:
        backend = self._store.backend
        resource = backend.registry.of_object(obj)
        # The objects are the same at every start, so a test validates them.
        write = Write(LOOPBACK, resource, namespace_of(obj), name_of(obj), known_valid=obj)
        # The cache began with all that there was. A creation looks for the object itself.
        existing = backend.cached(resource, write.namespace, write.name)
        if existing is None:
            try:
                await self._store.create(write, deep_copy(obj))
            except AlreadyExists:
                # Another replica is at it. Side by side, both would try to create every object.
                await sleep(_OTHERS_SECONDS)
                existing = await backend.find(resource, write.namespace, write.name)
            else:
                return
        if existing is None:
            await self._create_or_restore(obj)  # and it was deleted
        else:
            await self._restore(write, obj, existing)

    async def _restore(self, write: Write, obj: Object, existing: Object) -> None:
        """Add the missing rules or subjects to a default role or binding."""
        for part in ("rules", "subjects"):
            missing = [
                item for item in obj.get(part) or () if item not in (existing.get(part) or ())
            ]
            if missing and _is_auto_updated(existing):
                try:
                    await self._add_missing_items(write, part, missing)
                except Conflict:
                    await self._create_or_restore(obj)

    async def _add_missing_items(self, write: Write, part: str, missing: list[Object]) -> None:
        def add_missing(old: Object | None) -> Object:
            if old is None:
                raise write.not_found()
            new: Object = deep_copy(old)
            present = new.get(part) or []
            new[part] = [*present, *(item for item in missing if item not in present)]
            return new

        await self._store.update(write, add_missing)


def _is_auto_updated(stored: Object) -> bool:
    return annotations_of(stored).get(_AUTOUPDATE) != "false"
