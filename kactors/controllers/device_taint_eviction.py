"""Device taint eviction controller: deletes pods whose devices have taints they do not tolerate.

Drivers publish taints with their devices, in ResourceSlices, and administrators add others with
DeviceTaintRules. The tolerations are in the allocation of a ResourceClaim.

Source: kubernetes pkg/controller/devicetainteviction/device_taint_eviction.go.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from typing import ClassVar, Final

from kactors.api.errors import NotFound
from kactors.api.meta import (
    generation_of,
    get_condition,
    is_being_deleted,
    key_of,
    name_of,
    namespace_of,
    uid_of,
    with_condition,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.placement import NO_EXECUTE, selects_device, tolerates
from kactors.api.pods import used_claims
from kactors.api.times import format_time, parse_time
from kactors.client.events import NORMAL
from kactors.client.indexer import Lister
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import SECOND, node_of
from kactors.controllers.resourceclaim import CLAIMS
from kactors.controllers.taint_eviction import add_condition_and_delete

_BY_POOL: Final = "pool"
_RULES: Final = "devicetaintrules"
_IN_PROGRESS: Final = "EvictionInProgress"
_REPORT_SECONDS: Final = 10.0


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
    rules: Iterable[Object] = (),
) -> int | None:
    """Return when a pod is evicted, in nanoseconds since 1970; ``None`` for never.

    Args:
        pod: the pod; one without a node is never evicted.
        find_claim: returns a claim of its namespace by name.
        find_slices: returns the ResourceSlices of a pool, ``DRIVER/POOL``.
        rules: the DeviceTaintRules with the effect NoExecute.

    Source: ``podEvictionTime``.
    """
    if not node_of(pod):
        return None
    ends = []
    for name in used_claims(pod):
        claim = find_claim(name)
        users = field(claim or {}, "status", "reservedFor", default=())
        if claim is None or uid_of(pod) not in {user["uid"] for user in users}:
            continue
        for result in _allocation_results(claim):
            taints = device_taints(
                find_slices(_pool_key(result["driver"], result["pool"])), result["device"]
            )
            taints += [rule["spec"]["taint"] for rule in rules if selects_device(rule, result)]
            end = evicted_at(taints, result.get("tolerations") or ())
            if end is not None:
                ends.append(end)
    return min(ends, default=None)


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def _namespaces_of(pods: Iterable[Object]) -> str:
    count = len(set(map(namespace_of, pods)))
    return "1 namespace" if count == 1 else f"{count} different namespaces"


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
        self._evicted: Counter[str] = Counter()
        self._deleted: dict[str, str] = {}
        self.rules: Lister | None = None
        if self.has_feature("DRADeviceTaintRules"):
            self.rules = self.observes(_RULES, self._rule_and_users).lister

    def _rule_and_users(self, rule: Object) -> Iterator[str]:
        """Yield the name of a rule, and the keys of the pods that use its devices."""
        yield name_of(rule)
        for claim in self.claims.list():
            if any(selects_device(rule, result) for result in _allocation_results(claim)):
                yield from _users(claim)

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
        if "/" not in key:  # only the keys of pods have a namespace
            await self._report(key)
            return None
        pod = self.pods.get_by_key(key)
        if pod is None or is_being_deleted(pod):
            self._waiting.pop(key, None)
            self._deleted.pop(key, None)
            return None
        # The pod's new condition arrives before its deletion, and must not count it again.
        if self._deleted.get(key) == uid_of(pod):
            return None
        rules = [
            rule
            for rule in (() if self.rules is None else self.rules.list())
            if rule["spec"]["taint"]["effect"] == NO_EXECUTE and self._evicts(rule, pod)
        ]
        for rule in rules:
            self.queue.add_after(name_of(rule), _REPORT_SECONDS)
        end = pod_evicted_at(
            pod,
            lambda name: self.claims.get(name, namespace_of(pod)),
            lambda pool: self.slices.by_index(_BY_POOL, pool),
            rules,
        )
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
            self._evicted.update(map(uid_of, rules))
            self._deleted[key] = uid_of(pod)
        self._waiting.pop(key, None)
        return None

    def _evicts(self, rule: Object, pod: Object) -> bool:
        """Return whether a rule would evict a pod, sooner or later, with the effect NoExecute."""
        evicting = replaced(rule, NO_EXECUTE, "spec", "taint", "effect")
        find_claim = partial(self.claims.get, namespace=namespace_of(pod))
        return pod_evicted_at(pod, find_claim, lambda _: (), [evicting]) is not None

    async def _report(self, name: str) -> None:
        """Set the condition ``EvictionInProgress`` of a rule; source: ``maybeUpdateRuleStatus``."""
        rule = None if self.rules is None else self.rules.get(name)
        if rule is None:
            return
        users = map(self.pods.get_by_key, dict.fromkeys(self._rule_and_users(rule)))
        pods = [
            pod for pod in users if pod and not is_being_deleted(pod) and self._evicts(rule, pod)
        ]
        effect, evicted = rule["spec"]["taint"]["effect"], self._evicted[uid_of(rule)]
        reason, message = "Completed" if evicted else "NotStarted", ""
        if effect == "None":
            if (get_condition(rule, _IN_PROGRESS) or {}).get("observedGeneration") == generation_of(
                rule
            ):
                return
            reason, message = "NoEffect", self._forecast(rule, pods)
        elif effect != NO_EXECUTE:
            reason, message = "OtherEffect", "Eviction only happens for the NoExecute effect."
        elif pods:
            need = f"{_counted(len(pods), 'pod')} {'needs' if len(pods) == 1 else 'need'}"
            reason, message = (
                "PodsPendingEviction",
                f"{need} to be evicted in {_namespaces_of(pods)}.",
            )
            self.queue.add_after(name, _REPORT_SECONDS)
        if evicted:
            message += f" {_counted(evicted, 'pod')} evicted since starting the controller."
        condition = {
            "type": _IN_PROGRESS,
            "status": str(reason == "PodsPendingEviction"),
            "reason": reason,
            "message": message.strip(),
            "observedGeneration": generation_of(rule),
            "lastTransitionTime": format_time(self.now_ns()),
        }
        before = field(rule, "status", "conditions", default=[])
        if (conditions := with_condition(before, condition)) != before:
            patch = {"status": {"conditions": conditions}}
            await self.client.resource(_RULES).patch(name, patch, subresource="status")

    def _forecast(self, rule: Object, pods: list[Object]) -> str:
        published = sum(
            selects_device(
                rule,
                {"driver": spec["driver"], "pool": spec["pool"]["name"], "device": device["name"]},
            )
            for spec in (resource_slice["spec"] for resource_slice in self.slices.list())
            for device in spec.get("devices") or ()
        )
        allocated = sum(
            selects_device(rule, result)
            for claim in self.claims.list()
            for result in _allocation_results(claim)
        )
        return (
            f"{_counted(published, 'published device')} selected. "
            f"{_counted(allocated, 'allocated device')} selected. "
            f"{_counted(len(pods), 'pod')} would be evicted in {_namespaces_of(pods)} if the "
            "effect was NoExecute. This information will not be updated again. Recreate the "
            "DeviceTaintRule to trigger an update."
        )

    def _record_eviction_event(self, pod: Object, message: str) -> None:
        self.recorder.event(pod, NORMAL, "DeviceTaintManagerEviction", message)


def _keys_if_using_claims(pod: Object) -> tuple[str, ...]:
    return (key_of(pod),) if node_of(pod) and used_claims(pod) else ()


def _users(claim: Object) -> list[str]:
    """Return the keys of the pods for which a claim is reserved."""
    return [
        f"{namespace_of(claim)}/{consumer['name']}"
        for consumer in field(claim, "status", "reservedFor", default=())
        if consumer.get("resource") == "pods" and not consumer.get("apiGroup")
    ]
