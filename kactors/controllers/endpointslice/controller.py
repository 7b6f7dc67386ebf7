"""The EndpointSlice controller: writes the slices of a Service's pods."""

from collections import Counter
from collections.abc import Sequence
from typing import ClassVar

from kactors.api.errors import ApiError, NotFound
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    generation_of,
    is_being_deleted,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
    uid_of,
)
from kactors.api.objects import Object, field
from kactors.client.control import namespace_terminates
from kactors.client.errors import ClientError
from kactors.client.events import NORMAL, WARNING
from kactors.client.informer import ResourceEventHandlerFuncs
from kactors.client.rate_limiter import RateLimiter, default_controller_rate_limiter
from kactors.controllers.endpointslice.slices import (
    CONTROLLER,
    MANAGED_BY,
    SERVICE_NAME,
    Changes,
    EndpointMemo,
    desired,
    of_family,
    plan,
)
from kactors.controllers.endpointslice.zone_hints import (
    allocate,
    cpu_ratios,
    plan_by_zone,
    wants_zone_hints,
)
from kactors.controllers.errors import NodeNotFound
from kactors.controllers.object_controller import MAX_RETRIES, ObjectController, OwnWrites
from kactors.controllers.pods import node_of
from kactors.controllers.service_endpoints import (
    PodChanges,
    TriggerTimes,
    uses_pod,
    with_trigger_time,
)


class SliceWriter(ObjectController):
    """Base of the controllers that write EndpointSlices.

    Attributes:
        manager: the label of the slices that are the controller's own.
        retry_seconds_max: the longest pause after failures, of which the first is a second.
        behind_seconds: after which to look again if the cache does not show the last write.
        repair_seconds: after which a slice that others have changed or deleted is restored.
    """

    manager: ClassVar[str]
    retry_seconds_max: ClassVar[float] = 1000.0
    behind_seconds: ClassVar[float] = 1.0
    repair_seconds: ClassVar[float] = 1.0
    max_retries: ClassVar[int | None] = MAX_RETRIES

    def rate_limiter(self) -> RateLimiter[str]:
        """Return a rate limiter with delays from one second on; source: ``defaultSyncBackOff``."""
        return default_controller_rate_limiter(1.0, self.retry_seconds_max)

    def look_at_slices(self) -> None:
        """Watch EndpointSlices, which name their Service in a label."""
        slices = self.observes("endpointslices", lambda _: (), indexes={SERVICE_NAME: _service_of})
        self.slices = slices.indexer
        self.own_writes = OwnWrites(slices)
        queue = self._queue_service_of
        self.listen(
            slices, ResourceEventHandlerFuncs(add=queue, update=self._changed, delete=queue)
        )

    def _queue_service_of(self, endpoint_slice: Object) -> None:
        for key in _service_of(endpoint_slice):
            self.queue.add_after(key, 0 if self.own_writes.is_waiting(key) else self.repair_seconds)

    def _changed(self, old: Object, new: Object) -> None:
        """Queue the Service of a slice, unless the change is our own; source: ``ShouldSync``."""
        if generation_of(old) == generation_of(new):
            return  # so a slice that loses its owner stays
        if not any(self.own_writes.is_echo(key, new) for key in _service_of(new)):
            self._queue_service_of(old)
            self._queue_service_of(new)

    def slices_of(self, key: str) -> list[Object]:
        """Return the slices of a Service that this controller manages."""
        return [
            endpoint_slice
            for endpoint_slice in self.slices.by_index(SERVICE_NAME, key)
            if labels_of(endpoint_slice).get(MANAGED_BY) == self.manager
            and not is_being_deleted(endpoint_slice)
        ]

    async def delete_slices(self, key: str, slices: Sequence[Object]) -> None:
        """Delete slices."""
        await self.write(key, Changes(delete=tuple(slices)))

    async def write(self, key: str, changes: Changes) -> None:
        """Create, update and delete slices.

        Raises:
            ApiError, ClientError: as any write.
        """
        slices = self.client.resource("endpointslices")
        for endpoint_slice in changes.create:
            self.own_writes.note(key, await slices.create(endpoint_slice))
        for endpoint_slice in changes.update:
            self.own_writes.note(key, await slices.update(endpoint_slice))
        for endpoint_slice in changes.delete:
            options = {"preconditions": {"uid": uid_of(endpoint_slice)}}
            try:
                await slices.delete(
                    name_of(endpoint_slice), namespace_of(endpoint_slice), options=options
                )
            except NotFound:
                continue


class EndpointSliceController(SliceWriter):
    """The EndpointSlice controller: carries out the writes of `plan`.

    Source: kubernetes pkg/controller/endpointslice/endpointslice_controller.go.
    """

    component: ClassVar[str] = "endpoint-slice-controller"
    manager: ClassVar[str] = CONTROLLER
    #: Pods of a Service that change within so many seconds are one change of its slices: upstream's
    #: ``--endpointslice-updates-batch-period``.
    batch_seconds: ClassVar[float] = 0.0

    def setup(self) -> None:
        """Watch Services, the pods that they select, and EndpointSlices."""
        self.services = self.reconciles("services").lister
        changes = PodChanges(self.queue, self.services, self.batch_seconds)
        self.pods = self.follows("pods", changes).lister
        self.triggers = TriggerTimes()
        self.look_at_slices()
        #: Services whose endpoints are hinted by zone, each with why its families have no hints.
        self._by_zone: dict[str, dict[str, str]] = {}
        self._ratios: dict[str, float] = {}
        self._memos: dict[str, EndpointMemo] = {}
        self.nodes = self.observes("nodes", self._zones_changed).lister

    def _zones_changed(self, _: Object) -> tuple[str, ...]:
        """Return the Services whose zone hints no longer suit the distribution of CPUs."""
        if not self._by_zone or (ratios := cpu_ratios(self.nodes.list())) == self._ratios:
            return ()
        self._ratios = ratios
        return tuple(
            key
            for key, families in self._by_zone.items()
            if any(self._is_overloaded(key, family) for family in families)
        )

    def _is_overloaded(self, key: str, family: str) -> bool:
        """Return whether there are hints, but too few for a zone; source: ``serviceOverloaded``."""
        hinted = Counter(
            zone["name"]
            for endpoint_slice in of_family(self.slices_of(key), family)
            for endpoint in endpoint_slice.get("endpoints") or ()
            for zone in field(endpoint, "hints", "forZones", default=())
        )
        shares = allocate(self._ratios, hinted.total())
        if isinstance(shares, str):
            return bool(hinted)
        return any(hinted[zone] < share.minimum for zone, share in shares.items())

    async def reconcile(self, key: str) -> float | None:
        """Reconcile the slices of a Service; source: ``syncService``.

        Raises:
            NodeNotFound: a pod was left out, because its node does not exist.
        """
        service = self.services.get_by_key(key)
        if service is None:
            self.triggers.forget(key)
            self._by_zone.pop(key, None)
            self._memos.pop(key, None)
            return None  # the garbage collector takes its slices
        selector = field(service, "spec", "selector")
        if not selector or field(service, "spec", "type") == "ExternalName":
            return None  # it has endpoints of others, or none
        # Until the cache shows our last writes, a plan would create the same slices again.
        if self.own_writes.behind(key):
            return self.behind_seconds
        existing = self.slices_of(key)
        pods = self.pods.list(namespace_of(service), LabelSelector.from_labels(selector))
        if wants_zone_hints(service):
            changes = self._plan_by_zone(key, service, pods, existing)
        else:
            self._by_zone.pop(key, None)
            memo = self._memos.setdefault(key, EndpointMemo())
            changes = plan(service, desired(service, pods, self.nodes.get, memo), existing)
        time = self.triggers.note(key, service, pods)
        create, update = (
            tuple([with_trigger_time(endpoint_slice, time) for endpoint_slice in part])
            for part in (changes.create, changes.update)
        )
        try:
            await self.write(key, Changes(create, update, changes.delete))
            if not field(service, "spec", "publishNotReadyAddresses"):
                self._check_nodes(key, pods)
        except (ApiError, ClientError) as problem:
            if not namespace_terminates(problem):
                message = f"Error updating Endpoint Slices for Service {key}: {problem}"
                self.recorder.event(service, WARNING, "FailedToUpdateEndpointSlices", message)
                raise
        return None

    def _check_nodes(self, key: str, pods: Sequence[Object]) -> None:
        missing = {node for node in {*map(node_of, pods)} if self.nodes.get(node) is None}
        for pod in pods if missing else ():
            if (node := node_of(pod)) in missing and uses_pod(pod):
                why = f"skipping Pod {name_of(pod)} for Service {key}: Node {node} Not Found"
                raise NodeNotFound(why)

    def _plan_by_zone(
        self, key: str, service: Object, pods: Sequence[Object], existing: Sequence[Object]
    ) -> Changes:
        """Return the changes of a Service's slices, with zone hints for each IP family."""
        if key not in self._by_zone:
            self._ratios = cpu_ratios(self.nodes.list())
        before = self._by_zone.get(key, {})
        plain = {**service, "spec": {**service["spec"], "trafficDistribution": None}}
        wanted = desired(plain, pods, self.nodes.get)
        changes, reasons = plan_by_zone(service, wanted, existing, self._ratios)
        self._by_zone[key] = reasons
        for family, reason in reasons.items():
            if before.get(family) != reason:
                state = "Disabled" if reason else "Enabled"
                message = reason or "Topology Aware Hints has been enabled"
                self.recorder.event(
                    service,
                    WARNING if reason else NORMAL,
                    f"TopologyAwareHints{state}",
                    f"{message}, addressType: {family}",
                )
        return changes


def _service_of(endpoint_slice: Object) -> tuple[str, ...]:
    """Return the key of the Service that a slice belongs to, from its label."""
    name = labels_of(endpoint_slice).get(SERVICE_NAME)
    owner = owner_of_controller(endpoint_slice)
    if name is None or (owner is not None and owner["name"] != name):
        return ()
    return (f"{namespace_of(endpoint_slice)}/{name}",)
