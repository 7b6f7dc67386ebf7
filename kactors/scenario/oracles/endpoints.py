"""The oracle for endpoints: only ready pods receive traffic when all faults are over."""

from collections.abc import Iterable
from typing import ClassVar, Final

from kactors.api.labels import LabelSelector
from kactors.api.meta import key_of, labels_of, name_of
from kactors.api.objects import Object, field
from kactors.node.proxy.endpoint import PROXIED, SERVICE_NAME_LABEL
from kactors.node.proxy.table import service_ports
from kactors.scenario.oracle import Oracle
lazy from kactors.controllers.service_endpoints import addresses_of
lazy from kactors.scenario.runner.convergence import ready_endpoints, ready_pods, services_with_pods

_PROXIED: Final = LabelSelector.parse(PROXIED)


class EndpointsMatch(Oracle):
    """EndpointSlices and kube-proxies know exactly the ready pods once all faults are over.

    During faults endpoints and proxies may be outdated, but not afterwards. Catches k8s#127429 (a
    controller that compares with a stale Endpoints object and never checks again), k8s#109414 (an
    address that belongs to another pod by now) and k8s#28674 (a proxy that keeps stale rules and
    reports that it is healthy).
    """

    name: ClassVar[str] = "endpoints"
    awaits_clients: ClassVar[bool] = True

    def waits(self) -> bool:
        """Return whether a core node's proxy is outdated, as after a disconnection."""
        return any(
            self._stale_table(service, self._slices_of(namespace, name))
            for namespace, name, service in services_with_pods(self.scene.truth)
        )

    def finish(self, *, converged: bool) -> None:
        """Compare the ready pods with the EndpointSlices and proxy tables of core nodes."""
        if not converged:
            return
        for namespace, name, service in services_with_pods(self.scene.truth):
            slices = self._slices_of(namespace, name)
            self._compare_pods(namespace, name, service, slices)
            stale = self._stale_table(service, slices)
            if stale:
                self.object_to("a proxy is behind for good", stale)

    def _slices_of(self, namespace: str, service: str) -> list[Object]:
        return [
            endpoint_slice
            for endpoint_slice in self.scene.truth.in_namespace("endpointslices", namespace)
            if labels_of(endpoint_slice).get(SERVICE_NAME_LABEL) == service
        ]

    def _compare_pods(
        self, namespace: str, name: str, service: Object, slices: list[Object]
    ) -> None:
        ready = ready_pods(self.scene.truth, service)
        listed = {
            address: field(endpoint, "targetRef", "uid", default="")
            for endpoint in ready_endpoints(slices)
            for address in endpoint["addresses"]
        }
        missing = [address for address in ready if address not in listed]
        excess = [address for address in listed if address not in ready]
        if missing or excess:
            parts = []
            if missing:
                parts.append(f"gets no traffic to {self._pod_at(namespace, missing[0])}")
            if excess:
                parts.append(f"sends traffic to {self._pod_at(namespace, excess[0], ready=False)}")
            self.object_to(
                "endpoints differ from ready pods",
                f"Service {name} {' and '.join(parts)}: its EndpointSlices list {len(listed)} "
                f"addresses, and should list those of the {len(ready)} pods that are ready",
            )
        for address, uid in listed.items():
            if address in ready and uid != ready[address]:
                text = (
                    f"Service {name} lists {address} for a pod that had this address earlier; it "
                    f"now belongs to {self._pod_at(namespace, address)}, and its EndpointSlice "
                    "must say so"
                )
                self.object_to("an endpoint names the wrong pod", text)
                return

    def _stale_table(self, service: Object, slices: list[Object]) -> str:
        """Return the first difference between a proxy table and the slices; empty without one."""
        key, ports = key_of(service), len(service_ports(service))
        if not _PROXIED.matches(labels_of(service)):
            return ""
        wanted = _ready_addresses(slices)
        for node, table in self.scene.cluster.observer.proxy_tables().items():
            if node not in self.scene.core:
                continue
            rules = table.rules_of(key)
            if len(rules) != ports:
                return (
                    f"Node {node} has {len(rules)} rules for the {ports} ports of Service "
                    f"{name_of(service)}; kube-proxy should have written one for each"
                )
            known = _ready_addresses(part for rule in rules for part in rule.slices)
            if rules and known != wanted:
                return (
                    f"Node {node} has an outdated rule for Service {name_of(service)}: it sends "
                    f"traffic to {_addresses_text(known)}, and the EndpointSlices list "
                    f"{_addresses_text(wanted)}; kube-proxy should have applied the change"
                )
        return ""

    def _pod_at(self, namespace: str, address: str, *, ready: bool = True) -> str:
        """Return the pod with an address, for messages."""
        for pod in self.scene.truth.in_namespace("pods", namespace):
            if address in addresses_of(pod):
                state = "is ready" if ready else "is not ready"
                return f"pod {name_of(pod)} ({address}), which {state}"
        return f"{address}, which no pod has"


def _addresses_text(slices: dict[str, list[str]]) -> str:
    addresses = [address for addresses in slices.values() for address in addresses]
    return ", ".join(addresses[:3]) + (" ..." if len(addresses) > 3 else "") or "no address"


def _ready_addresses(slices: Iterable[Object]) -> dict[str, list[str]]:
    return {
        name_of(part): sorted(one for end in ready_endpoints([part]) for one in end["addresses"])
        for part in slices
    }
