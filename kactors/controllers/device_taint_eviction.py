"""Device taint eviction controller: deletes pods whose devices have taints they do not tolerate.

Drivers publish taints with their devices, in ResourceSlices. The tolerations are in the allocation
of a ResourceClaim.

Source: kubernetes pkg/controller/devicetainteviction/device_taint_eviction.go.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import ClassVar, Final

from kactors.api.errors import NotFound
from kactors.api.meta import is_being_deleted, key_of, namespace_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.placement import NO_EXECUTE, tolerates
from kactors.api.times import parse_time
from kactors.client.events import NORMAL
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import SECOND, node_of
from kactors.controllers.resourceclaim import CLAIMS, claim_names
from kactors.controllers.taint_eviction import add_condition_and_delete

_BY_POOL: Final = "pool"


def device_taints(slices: Iterable[Object], device: str) -> list[Object]:
    """Return the NoExecute taints of a device.

    Args:
        slices: all ResourceSlices of the device's pool, of which only the latest generation is
            used.
    """
    known = list(slices)
    newest = max(
        (resource_slice["spec"]["pool"].get("generation") or 0 for resource_slice in known),
        default=0,
    )
    return [
        taint
        for resource_slice in known
        if (resource_slice["spec"]["pool"].get("generation") or 0) == newest
        for listed in resource_slice["spec"].get("devices") or ()
        if listed["name"] == device
        for taint in listed.get("taints") or ()
        if taint["effect"] == NO_EXECUTE
    ]


def evicted_at(taints: Iterable[Object], tolerations: Iterable[Object]) -> int | None:
    """Return when a pod is evicted, in nanoseconds since 1970; ``None`` for never.

    For each taint, the shortest toleration counts from the time at which the taint was added; the
    earliest result decides.

    Source: ``claimEvictionTime``.
    """
    ends = []
    known = [toleration for toleration in tolerations if toleration.get("effect") == NO_EXECUTE]
    for taint in taints:
        since = parse_time(taint["timeAdded"]) if taint.get("timeAdded") else 0
        covering = [toleration for toleration in known if tolerates(toleration, taint)]
        seconds = [toleration.get("tolerationSeconds") for toleration in covering]
        if None not in seconds:
            shortest = min((max(0, limit) for limit in seconds if limit is not None), default=0)
            ends.append(since + shortest * SECOND)
    return min(ends, default=None)


def pod_evicted_at(
    pod: Object,
    find_claim: Callable[[str], Object | None],
    find_slices: Callable[[str], Iterable[Object]],
) -> int | None:
    """Return when a pod is evicted, in nanoseconds since 1970; ``None`` for never.

    Args:
        pod: the pod; one without a node is never evicted.
        find_claim: returns a claim of its namespace by name.
        find_slices: returns the ResourceSlices of a pool, ``DRIVER/POOL``.

    Source: ``podEvictionTime``.
    """
    if not node_of(pod):
        return None
    ends = []
    for _, name in claim_names(pod):
        claim = find_claim(name) if name else None
        users = field(claim or {}, "status", "reservedFor", default=())
        if claim is None or uid_of(pod) not in {user["uid"] for user in users}:
            continue
        for result in _allocation_results(claim):
            taints = device_taints(
                find_slices(_pool_key(result["driver"], result["pool"])), result["device"]
            )
            end = evicted_at(taints, result.get("tolerations") or ())
            if end is not None:
                ends.append(end)
    return min(ends, default=None)


def _pool_key(driver: str, pool: str) -> str:
    return f"{driver}/{pool}"


def _index_by_pool(resource_slice: Object) -> tuple[str, ...]:
    return (_pool_key(resource_slice["spec"]["driver"], resource_slice["spec"]["pool"]["name"]),)


def _allocation_results(claim: Object) -> list[Object]:
    results: list[Object] = field(claim, "status", "allocation", "devices", "results", default=[])
    return results


class DeviceTaintEvictionController(ObjectController):
    """Evicts pods that do not tolerate the taints of their devices."""

    component: ClassVar[str] = "device-taint-eviction-controller"

    def setup(self) -> None:
        """Watch pods with ResourceClaims, the claims, and ResourceSlices."""
        self._waiting: dict[str, str] = {}
        self.pods = self.observes("pods", _keys_if_using_claims).lister
        self.claims = self.observes(CLAIMS, _users).lister
        self.slices = self.observes(
            "resourceslices",
            self._users_of_pool,
            indexes={_BY_POOL: _index_by_pool},
        ).indexer

    def on_leading(self) -> None:
        """Reset the recorded announcements."""
        self._waiting = {}

    def _users_of_pool(self, resource_slice: Object) -> Iterator[str]:
        """Yield the pods that use devices of a ResourceSlice's pool."""
        tainted = any(
            device.get("taints") for device in resource_slice["spec"].get("devices") or ()
        )
        if not tainted and not self._waiting:
            return
        pool = (resource_slice["spec"]["driver"], resource_slice["spec"]["pool"]["name"])
        for claim in self.claims.list():
            if any(
                (result["driver"], result["pool"]) == pool for result in _allocation_results(claim)
            ):
                yield from _users(claim)

    async def reconcile(self, key: str) -> float | None:
        """Delete a pod if its eviction is due; otherwise return the seconds until then."""
        pod = self.pods.get_by_key(key)
        if pod is None or is_being_deleted(pod):
            self._waiting.pop(key, None)
            return None
        end = self._eviction_time_of(pod)
        if end is None:
            if self._waiting.pop(key, None) == uid_of(pod):
                self._record_eviction_event(pod, "Cancelling deletion")
            return None
        self._waiting[key] = uid_of(pod)
        if (wait := (end - self.now_ns()) / SECOND) > 0:
            return wait
        self._record_eviction_event(pod, "Marking for deletion")
        why = "Device Taint manager: deleting due to NoExecute taint"
        with suppress(NotFound):
            await add_condition_and_delete(
                self.client, pod, "DeletionByDeviceTaintManager", why, self.now_ns()
            )
        self._waiting.pop(key, None)
        return None

    def _eviction_time_of(self, pod: Object) -> int | None:
        return pod_evicted_at(
            pod,
            lambda name: self.claims.get(name, namespace_of(pod)),
            lambda pool: self.slices.by_index(_BY_POOL, pool),
        )

    def _record_eviction_event(self, pod: Object, message: str) -> None:
        self.recorder.event(pod, NORMAL, "DeviceTaintManagerEviction", message)


def _keys_if_using_claims(pod: Object) -> tuple[str, ...]:
    return (key_of(pod),) if node_of(pod) and field(pod, "spec", "resourceClaims") else ()


def _users(claim: Object) -> list[str]:
    """Return the keys of the pods for which a claim is reserved."""
    return [
        f"{namespace_of(claim)}/{consumer['name']}"
        for consumer in field(claim, "status", "reservedFor", default=())
        if consumer.get("resource") == "pods" and not consumer.get("apiGroup")
    ]
