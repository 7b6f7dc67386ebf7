"""NetworkPolicies: decide whether a connection from or to a pod is allowed.

A pod that no policy selects may connect with all others. A selected pod may do what any of its
policies allows. A pod can always reach itself, and so can its node, for probes.

Source: https://kubernetes.io/docs/concepts/services-networking/network-policies/;
kubernetes-sigs/kube-network-policies pkg/networkpolicy/engine.go.
"""

from collections.abc import Callable, Iterable, Mapping
from ipaddress import ip_address, ip_network
from typing import Any, Final

from kactors.api.labels import LabelSelector
from kactors.api.meta import is_being_deleted, labels_of, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.api.pods import is_terminal
from kactors.client.config import ClientConfig
from kactors.client.informer import ResourceEventHandlerFuncs, SharedInformer, SharedInformerFactory
from kactors.client.rest import Client
from kactors.interpreter import classes
from kactors.node.prober import StartSoon
from kactors.runtime import move_on_after

INGRESS: Final = "Ingress"
EGRESS: Final = "Egress"
_PEERS: Final = {INGRESS: "from", EGRESS: "to"}


@classes.frozen
class PolicyPeer:
    """The other end of a connection.

    Attributes:
        pod: the pod with the address; ``None`` for nodes and external addresses.
    """

    ip: str
    pod: Object | None = None


def forbidding(
    policies: Iterable[Object],
    direction: str,
    pod: Object,
    peer: PolicyPeer,
    port: tuple[int, str],
    *,
    target: Object | None,
    namespace_labels: Callable[[str], Mapping[str, str]],
) -> tuple[str, ...]:
    """Return the policies that select a pod, as ``namespace/name``; none if one allows a call.

    Args:
        policies: the policies in the pod's namespace.
        direction: `INGRESS` for connections to the pod, `EGRESS` for connections from it.
        peer: the other end.
        port: the port number and protocol of the connection's target.
        target: the pod that is the target, for named ports; ``None`` if the target is not a pod.
    """
    isolating = []
    for policy in policies:
        spec: Object = policy.get("spec") or {}
        kinds = spec.get("policyTypes") or ([INGRESS, EGRESS] if "egress" in spec else [INGRESS])
        if direction not in kinds:
            continue
        if not LabelSelector.from_object(spec.get("podSelector") or {}).matches(labels_of(pod)):
            continue
        isolating.append(f"{namespace_of(policy)}/{name_of(policy)}")
        for rule in spec.get(direction.lower()) or ():
            peers = rule.get(_PEERS[direction]) or ()
            if _port_matches(rule.get("ports") or (), port, target) and (
                not peers
                or any(
                    _peer_matches(wanted, namespace_of(policy), peer, namespace_labels)
                    for wanted in peers
                )
            ):
                return ()
    return tuple(isolating)


def _port_matches(ports: Iterable[Object], port: tuple[int, str], target: Object | None) -> bool:
    listed = tuple(ports)
    number, protocol = port
    for entry in listed:
        if (entry.get("protocol") or "TCP") != protocol:
            continue
        first = entry.get("port")
        if isinstance(first, str):
            if _has_named_port(target, first, port):
                return True
        elif first is None or first <= number <= (entry.get("endPort") or first):
            return True
    return not listed


def _has_named_port(pod: Object | None, name: str, port: tuple[int, str]) -> bool:
    """Return whether a port of a pod has this name, which several containers may use."""
    return any(
        (declared["containerPort"], declared.get("protocol") or "TCP") == port
        for container in field(pod or {}, "spec", "containers", default=()) or ()
        for declared in container.get("ports") or ()
        if declared.get("name") == name
    )


def _peer_matches(
    wanted: Object, namespace: str, peer: PolicyPeer, labels: Callable[[str], Mapping[str, str]]
) -> bool:
    block = wanted.get("ipBlock")
    if block is not None:
        ip = ip_address(peer.ip)
        return ip in ip_network(block["cidr"], strict=False) and not any(
            ip in ip_network(exception, strict=False) for exception in block.get("except") or ()
        )
    if peer.pod is None:
        return False
    namespaces, pods = wanted.get("namespaceSelector"), wanted.get("podSelector")
    if namespaces is None:
        if namespace_of(peer.pod) != namespace:
            return False
    elif not LabelSelector.from_object(namespaces).matches(labels(namespace_of(peer.pod))):
        return False
    return pods is None or LabelSelector.from_object(pods).matches(labels_of(peer.pod))


#: Maximum wait of connections for the first policies; after that, everything is allowed.
_PATIENCE_SECONDS: Final = 0.5


class PolicyAgent:
    """Enforces NetworkPolicies for the pods of one node.

    It begins to read with the first container of its node, and reads pods only once there is a
    policy: a cluster without policies pays for one watch on each node that has pods.

    Args:
        requester: the actor that uses this object.
        start_soon: starts tasks of the actor.
    """

    def __init__(self, requester: Any, config: ClientConfig, start_soon: StartSoon) -> None:
        client = Client.connect(requester, config)
        self._informers = SharedInformerFactory(client, start_soon)
        self._policies: SharedInformer | None = None
        self._pods: SharedInformer | None = None
        self._namespaces: SharedInformer | None = None

    def begin(self) -> SharedInformer:
        """Start the informer of NetworkPolicies if necessary, and return it."""
        if self._policies is None:
            self._policies = self._informers.informer("networkpolicies")
            self._policies.add_handler(ResourceEventHandlerFuncs(add=self._on_policy_added))
        return self._policies

    def _on_policy_added(self, policy: Object) -> None:
        del policy
        self._read_pods()

    def _read_pods(self) -> SharedInformer:
        if self._pods is None:
            self._namespaces = self._informers.informer("namespaces")
            self._pods = self._informers.informer("pods")
            self._pods.indexer.add_index("ip", _own_ips)
        return self._pods

    async def forbidding(
        self, direction: str, own_ip: str, peer_ip: str, port: int, protocol: str
    ) -> tuple[str, ...]:
        """Return the policies that forbid a connection from or to the pod at ``own_ip``.

        Args:
            direction: `INGRESS` or `EGRESS`.
            peer_ip: the address of the other side.
            port: the port at the target of the connection.
            protocol: TCP, UDP or SCTP.
        """
        policies = self.begin()
        if not policies.has_synced():
            with move_on_after(_PATIENCE_SECONDS):
                await policies.wait_for_sync()
        if not policies.indexer.list():
            return ()
        if not self._read_pods().has_synced():
            with move_on_after(_PATIENCE_SECONDS):
                await self._informers.wait_for_cache_sync()
        return self.forbidding_now(direction, own_ip, peer_ip, port, protocol)

    def forbidding_now(
        self, direction: str, own_ip: str, peer_ip: str, port: int, protocol: str
    ) -> tuple[str, ...]:
        """Return the same as `forbidding`, from the objects that are cached now."""
        pod = self._pod_at(own_ip)
        if pod is None or self._policies is None or own_ip == peer_ip:
            return ()
        peer = PolicyPeer(peer_ip, self._pod_at(peer_ip))
        return forbidding(
            self._policies.lister.list(pod["metadata"]["namespace"]),
            direction,
            pod,
            peer,
            (port, protocol),
            target=pod if direction == INGRESS else peer.pod,
            namespace_labels=self._namespace_labels,
        )

    def _namespace_labels(self, namespace: str) -> Mapping[str, str]:
        obj = None if self._namespaces is None else self._namespaces.lister.get(namespace)
        return {} if obj is None else labels_of(obj)

    def _pod_at(self, ip: str) -> Object | None:
        """Return the pod with an address; of several, one that is not being deleted."""
        if self._pods is None:
            return None
        return min(self._pods.indexer.by_index("ip", ip), key=is_being_deleted, default=None)


def _own_ips(pod: Object) -> tuple[str, ...]:
    """Return the addresses that identify a pod; a finished one may have passed its own on."""
    if is_terminal(pod) or field(pod, "spec", "hostNetwork"):
        return ()
    return tuple([address["ip"] for address in field(pod, "status", "podIPs") or ()])
