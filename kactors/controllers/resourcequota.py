"""The resource quota controller: computes the usage of namespaces with ResourceQuotas.

Apiservers only increase the usage of a quota, when they accept an object. This controller fills the
status of new quotas, and reduces the usage after objects were deleted, have ended, or have reduced
their requests.

Source: kubernetes pkg/controller/resourcequota/resource_quota_controller.go,
resource_quota_monitor.go; pkg/quota/v1/install/update_filter.go.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from kactors.api.meta import is_being_deleted, key_of, namespace_of, revision_of
from kactors.api.objects import Object, field
from kactors.api.quantity import parse_quantity
from kactors.api.quota_usage import (
    IGNORED,
    Usage,
    added,
    counted_names,
    counts_until,
    in_scope,
    is_terminating,
    usage_of,
)
from kactors.api.registry import REGISTRY
from kactors.client.errors import StaleCache
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformer
from kactors.controllers.kinds import DEFINITIONS, defined
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import SECOND

RESYNC_SECONDS: Final = 300.0
"""The period of full recounts; source: ``ResourceQuotaSyncPeriod``."""

BEHIND_SECONDS: Final = 1.0
MOST_DOUBTS: Final = 5
"""Number of times that a lower count is put off, as the cache may lack the newest objects."""

GroupResource = tuple[str, str]

_PODS: Final = ("", "pods")
_AFTER: Final = 0.001


def calculate_usage(
    quota: Object, objects: Mapping[GroupResource, Iterable[Object]], now_ns: int
) -> Usage:
    """Return the usage of the objects in a namespace, for the resources in a quota.

    Args:
        quota: the ResourceQuota.
        objects: the objects of its namespace, by group and plural name.
        now_ns: the time, in nanoseconds since 1970.

    Source: ``CalculateUsage``, ``CalculateUsageStats``.
    """
    hard = field(quota, "spec", "hard", default={})
    total: Usage = {}
    for kind, each_of_kind in objects.items():
        names = counted_names(*kind, hard)
        if not names:
            continue
        total = added(total, dict.fromkeys(names, parse_quantity("0")))
        for obj in each_of_kind:
            if in_scope(quota, *kind, obj):
                usage = usage_of(*kind, obj, now_ns=now_ns)
                for name in names:
                    if name in usage:
                        total[name] = total[name] + usage[name]
    return total


class ResourceQuotaController(ObjectController):
    """Updates ResourceQuotas after changes and deletions, and every five minutes."""

    def setup(self) -> None:
        """Watch ResourceQuotas, and all resources that they can limit."""
        self._informers: dict[GroupResource, SharedInformer] = {}
        self._doubts: dict[str, int] = {}
        #: The revision of each quota after its last count, which includes all charges until then.
        self._counted: dict[str, int] = {}
        quotas = self.follows(
            "resourcequotas", ResourceEventHandlerFuncs(add=self._enqueue, update=self._changed)
        )
        self.quotas = quotas.lister
        for resource in REGISTRY:
            kind = (resource.group, resource.plural)
            if resource.namespaced and kind not in IGNORED:
                names = resource.qualified_name
                self._informers[kind] = self.follows(names, self._replenisher(kind))
        self.follows(
            DEFINITIONS,
            ResourceEventHandlerFuncs(
                add=self._count_custom, update=lambda _, new: self._count_custom(new)
            ),
        )

    def _enqueue(self, quota: Object) -> None:
        self.queue.add(key_of(quota))

    def _changed(self, old: Object, new: Object) -> None:
        """Compute the usage if the limits have changed, but not for changes of the status alone."""
        if old.get("spec") != new.get("spec"):
            self._enqueue(new)

    def _count_custom(self, definition: Object) -> None:
        """Watch the objects of a custom kind; source: ``Sync``."""
        resource = defined(definition)
        if resource is None or not resource.namespaced:
            return
        kind = (resource.names.group, resource.names.resource)
        informer = self.informers.informer(resource.names)
        if self._informers.get(kind) is not informer:
            self._informers[kind] = informer
            self.listen(informer, self._replenisher(kind))
            self._replenish(kind, "")

    def _replenisher(self, kind: GroupResource) -> ResourceEventHandlerFuncs:
        """Return an event handler for a resource that reacts to decreasing usage."""

        def on_deleted(obj: Object) -> None:
            self._replenish(kind, namespace_of(obj))

        gives_back = _GIVES_BACK.get(kind)
        if gives_back is None:
            return ResourceEventHandlerFuncs(delete=on_deleted)

        def on_updated(old: Object, new: Object) -> None:
            if gives_back(old, new):
                on_deleted(new)
            elif kind == _PODS and is_being_deleted(new) and not is_being_deleted(old):
                self._replenish(kind, namespace_of(new), self._seconds_of(new))

        return ResourceEventHandlerFuncs(update=on_updated, delete=on_deleted)

    def _replenish(self, kind: GroupResource, namespace: str, seconds: float = 0.0) -> None:
        """Queue the quotas that limit a resource, in one namespace or in all."""
        for quota in self.quotas.list(namespace):
            if counted_names(*kind, field(quota, "spec", "hard", default={})):
                self.queue.add_after(key_of(quota), seconds)

    def _seconds_of(self, pod: Object) -> float:
        """Return the seconds for which a terminating pod still counts."""
        until = counts_until(pod)
        left = 0 if until is None else until - self.now_ns()
        return left / SECOND + _AFTER if left >= 0 else 0.0

    async def reconcile(self, key: str) -> float | None:
        """Update the usage in a quota's status; return when a terminating pod will not count."""
        quota = self.quotas.get_by_key(key)
        if quota is None:
            self._doubts.pop(key, None)
            self._counted.pop(key, None)
            return None
        hard: Mapping[str, str] = field(quota, "spec", "hard", default={})
        counted = {
            kind: informer
            for kind, informer in self._informers.items()
            if counted_names(*kind, hard)
        }
        ready = {kind: informer for kind, informer in counted.items() if informer.has_synced()}
        namespace = namespace_of(quota)
        objects = {kind: informer.lister.list(namespace) for kind, informer in ready.items()}
        used, lower = _merged(quota, calculate_usage(quota, objects, self.now_ns()))
        if self._is_behind(key, quota, lower, ready):
            return BEHIND_SECONDS
        status = {"hard": dict(hard), "used": used}
        self._counted[key] = revision_of(await self.write_status("resourcequotas", quota, status))
        if len(ready) < len(counted):
            raise StaleCache("objects of some kinds that the quota counts are not listed yet")
        waits = [self._seconds_of(pod) for pod in objects.get(_PODS, ()) if is_being_deleted(pod)]
        return min(wait for wait in (*waits, RESYNC_SECONDS) if wait)

    def _is_behind(
        self,
        key: str,
        quota: Object,
        lower: list[str],
        informers: Mapping[GroupResource, SharedInformer],
    ) -> bool:
        """Return whether a cache may lack objects that the quota was recently charged for."""
        revision = revision_of(quota)
        doubtful = revision != self._counted.get(key) and any(
            informer.revision < revision and counted_names(*kind, lower)
            for kind, informer in informers.items()
        )
        has_new_limits = field(quota, "spec", "hard") != field(quota, "status", "hard")
        if not doubtful or has_new_limits or self._doubts.get(key, 0) >= MOST_DOUBTS:
            self._doubts.pop(key, None)
            return False
        self._doubts[key] = self._doubts.get(key, 0) + 1
        return True


def _merged(quota: Object, usage: Usage) -> tuple[dict[str, str], list[str]]:
    """Return the usage for the status, and the resources whose usage has decreased.

    Resources that could not be counted keep their usage.
    """
    before: Mapping[str, str] = field(quota, "status", "used", default={})
    hard = field(quota, "spec", "hard", default={})
    charged = {name: parse_quantity(before[name]) for name in usage if name in before}
    used = dict(before)
    # Any change rewrites all amounts in the notation of the objects.
    if charged != usage or hard != field(quota, "status", "hard"):
        used |= {name: str(amount) for name, amount in usage.items()}
    lower = [name for name, amount in charged.items() if usage[name] < amount]
    return {name: used[name] for name in sorted(hard) if name in used}, lower


# -- what gives something back without being deleted ----------------------------------------------


def _pod_releases_quota(old: Object, new: Object) -> bool:
    before, after = _resources_of(old), _resources_of(new)
    # As upstream, a container's first report is no change, even if it was resized before.
    is_resized = any(after.get(name, resources) != resources for name, resources in before.items())
    if is_resized or is_terminating(old) != is_terminating(new):
        return True
    return counts_until(new) == -1 != counts_until(old)


def _resources_of(pod: Object) -> dict[str, Object]:
    """Return the resources of a pod's containers, as reported by its node."""
    return {
        status["name"]: status.get("resources") or {}
        for kind in ("containerStatuses", "initContainerStatuses")
        for status in field(pod, "status", kind, default=())
    }


def _service_releases_quota(old: Object, new: Object) -> bool:
    return bool(field(old, "spec", "type") != field(new, "spec", "type"))


_GIVES_BACK: Final[Mapping[GroupResource, Callable[[Object, Object], bool]]] = {
    _PODS: _pod_releases_quota,
    ("", "services"): _service_releases_quota,
    ("", "persistentvolumeclaims"): lambda old, new: old != new,
}
