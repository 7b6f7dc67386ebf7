"""kube-proxy: updates the node's routing table from Services and EndpointSlices.

Source: kubernetes pkg/proxy/iptables/proxier.go, cmd/kube-proxy/app/server.go;
pkg/proxy/runner/bounded_frequency_runner.go for the pause between two updates.
"""

from collections.abc import Callable, Iterable
from typing import Final

import attrs

from kactors.actors import Actor, serves
from kactors.actors.supervision import at_least
from kactors.api.meta import is_being_deleted, key_of, labels_of, uid_of
from kactors.api.objects import Object, field
from kactors.api.placement import TO_BE_DELETED
from kactors.api.timing import Duration, Timing
from kactors.client.config import ClientConfig
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformer, SharedInformerFactory
from kactors.client.rest import Client
from kactors.interpreter import classes
from kactors.node.machine import Life, NodeMachine
from kactors.node.proxy.endpoint import PROXIED, service_key_of, slices_of_family
from kactors.node.proxy.health_checks import CheckProxy, ProxyHealth
from kactors.node.proxy.table import ServiceRule, ServiceTable, service_ports
from kactors.runtime import current_time

Handler = Callable[[Object], None]


ZONE_LABEL: Final = "topology.kubernetes.io/zone"

#: The time in which ``iptables-restore`` writes the rules of a few Services.
_SYNC: Final = Duration(0.04, 0.4)


@classes.frozen(kw_only=True)
class KubeProxyConfig:
    """The configuration of a kube-proxy.

    Attributes:
        node: the name of the node.
        client: how to reach the apiservers, as ``system:kube-proxy``.
        min_sync_seconds: the minimum time from the end of one update of the Service rules to the
            start of the next. So of two changes in quick succession, the second takes that long.
        lag_seconds: the time after which an update of the rules takes effect.
        timing: the speed at which the rules are written.
    """

    node: str
    client: ClientConfig
    min_sync_seconds: float = attrs.field(default=1.0, validator=at_least(0))
    lag_seconds: float = attrs.field(default=0.0, validator=at_least(0))
    timing: Timing = attrs.field(factory=lambda: Timing(quick=True))


class KubeProxy(Actor):
    """The kube-proxy of one node, to be deployed on the node's host.

    The table belongs to the machine: while kube-proxy is down, connections use the last table.

    Attributes:
        informers: the informers of Services, EndpointSlices and nodes.
        syncs: the number of updates of the table.
    """

    informers: SharedInformerFactory

    def __init__(self, config: KubeProxyConfig, machine: NodeMachine) -> None:
        self.syncs = 0
        self._config = config
        self._machine = machine
        self._tracker = ServiceTracker(config.node)
        self._life: Life
        self._synced_at = -1.0e9
        self._pending = False
        self._complete = False

    async def on_start(self) -> None:
        """Start the informers."""
        self._life = self._machine.enter(self.host)
        self._durations = self.random("sync")
        client = Client.connect(self, self._config.client)
        self.informers = SharedInformerFactory(client, self.start_soon)
        self.start_soon(self._begin, self.informers)

    @serves
    def check_health(self, check: CheckProxy) -> ProxyHealth:
        """Answer a load balancer. Terminating endpoints do not count, although they still serve."""
        table = self._life.services
        if check.service:
            return ProxyHealth(self._complete and table.local_endpoints(check.service) > 0)
        return ProxyHealth(self._complete and not table.node_leaves)

    async def _begin(self, informers: SharedInformerFactory) -> None:
        """Watch Services, EndpointSlices and the Node, and write the first rules."""
        tracker = self._tracker
        services = informers.informer("services", label_selector=PROXIED)
        slices = informers.informer("endpointslices", label_selector=PROXIED)
        nodes = informers.informer("nodes", field_selector=f"metadata.name={self._config.node}")
        self._sync_on_changes(services, tracker.set_service, tracker.remove_service)
        self._sync_on_changes(slices, tracker.set_slice, tracker.remove_slice)
        self._sync_on_changes(nodes, self._node_changed, lambda _: None)
        await informers.wait_for_cache_sync()
        # Only now: a table of half of the Services would cut off the other half.
        tracker.sync_all(self._life.services)
        self.syncs += 1
        self._synced_at = current_time()
        self._complete = True

    def _sync_on_changes(self, informer: SharedInformer, put: Handler, remove: Handler) -> None:
        def on_changed(obj: Object) -> None:
            put(obj)
            self._schedule_sync()

        def on_removed(obj: Object) -> None:
            remove(obj)
            self._schedule_sync()

        informer.add_handler(
            ResourceEventHandlerFuncs(
                add=on_changed, update=lambda _, new: on_changed(new), delete=on_removed
            )
        )

    def _node_changed(self, node: Object) -> None:
        self._tracker.set_zone(labels_of(node).get(ZONE_LABEL, ""))
        taints = field(node, "spec", "taints", default=()) or ()
        self._life.services.node_leaves = is_being_deleted(node) or any(
            taint["key"] == TO_BE_DELETED for taint in taints
        )
        self._schedule_sync()

    def _schedule_sync(self) -> None:
        if self._pending or not self._complete or not self._tracker.dirty:
            return
        self._pending = True
        due = self._synced_at + self._config.min_sync_seconds
        self.after(max(0.0, due - current_time()), self._sync)

    def _sync(self) -> None:
        """Start to write the rules of the Services that have changed so far."""
        changes = self._tracker.take_changes()
        if seconds := _SYNC.draw(self._durations, self._config.timing):
            self.after(seconds, self._finish_sync, changes)
        else:
            self._finish_sync(changes)

    def _finish_sync(self, changes: dict[str, list[ServiceRule]]) -> None:
        if self._config.lag_seconds:
            self.after(self._config.lag_seconds, self._write, changes)
        else:
            self._write(changes)
        self._pending = False
        self._synced_at = current_time()
        self.syncs += 1
        self._schedule_sync()

    def _write(self, changes: dict[str, list[ServiceRule]]) -> None:
        for key, rules in changes.items():
            self._life.services.replace(key, rules)


def _rule_inputs(service: Object) -> tuple[object, ...]:
    return uid_of(service), service.get("spec"), service.get("status")


class ServiceTracker:
    """The Services and endpoints known to kube-proxy, with the pending changes of the table.

    Source: kubernetes pkg/proxy/servicechangetracker.go, endpointschangetracker.go.

    Args:
        zone: the zone of the node; may become known later.
    """

    def __init__(self, node: str, zone: str = "") -> None:
        self.node = node
        self.zone = zone
        self._services: dict[str, Object] = {}
        self._slices: dict[str, dict[str, Object]] = {}  # of each Service, by their own keys
        self._service_of: dict[str, str] = {}  # of each slice
        self._dirty: dict[str, None] = {}

    @property
    def dirty(self) -> tuple[str, ...]:
        """The keys of the Services that have changed since the last `sync`."""
        return tuple(self._dirty)

    def set_service(self, service: Object) -> None:
        """Record a new or changed Service."""
        key = key_of(service)
        old = self._services.get(key)
        self._services[key] = service
        # An update without effect would delay the next one.
        if old is None or _rule_inputs(old) != _rule_inputs(service):
            self._dirty[key] = None

    def remove_service(self, service: Object) -> None:
        """Record a deleted Service."""
        key = key_of(service)
        if self._services.pop(key, None) is not None:
            self._dirty[key] = None

    def set_slice(self, endpoint_slice: Object) -> None:
        """Record a new or changed EndpointSlice."""
        key, service = key_of(endpoint_slice), service_key_of(endpoint_slice)
        if self._service_of.get(key, service) != service:
            self._forget_slice(key)
        if service:
            self._service_of[key] = service
            self._slices.setdefault(service, {})[key] = endpoint_slice
            self._dirty[service] = None

    def remove_slice(self, endpoint_slice: Object) -> None:
        """Record a deleted EndpointSlice."""
        self._forget_slice(key_of(endpoint_slice))

    def _forget_slice(self, key: str) -> None:
        service = self._service_of.pop(key, None)
        if service is None:
            return
        self._dirty[service] = None
        slices = self._slices[service]
        del slices[key]
        if not slices:
            del self._slices[service]

    def set_zone(self, zone: str) -> None:
        """Set the node's zone, on which the hints of all Services depend."""
        if zone != self.zone:
            self.zone = zone
            self._dirty.update(dict.fromkeys(self._services))

    def sync(self, table: ServiceTable) -> int:
        """Write pending changes to a table; return the number of changed Services."""
        table.known = self._services
        changes = self.take_changes()
        for key, rules in changes.items():
            table.replace(key, rules)
        return len(changes)

    def take_changes(self) -> dict[str, list[ServiceRule]]:
        """Return the rules of the Services that have changed since the last call, by key."""
        dirty, self._dirty = self._dirty, {}
        return {key: self._rules_of_service(key) for key in dirty}

    def sync_all(self, table: ServiceTable) -> None:
        """Rewrite a table whose contents are unknown, because another process has filled it."""
        for key in table.services:
            if key not in self._services:
                table.replace(key, ())
        self._dirty = dict.fromkeys(self._services)
        self.sync(table)

    def _rules_of_service(self, key: str) -> list[ServiceRule]:
        service = self._services.get(key)
        if service is None:
            return []
        slices = self._sorted_by_key(self._slices.get(key, {}))
        return [
            ServiceRule(port, slices_of_family(slices, port.family), self.node, self.zone)
            for port in service_ports(service)
        ]

    @staticmethod
    def _sorted_by_key(slices: dict[str, Object]) -> tuple[Object, ...]:
        keys: Iterable[str] = sorted(slices)
        return tuple(slices[key] for key in keys)
