"""The NetworkPolicies of a release, whose real clients are unknown."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from kactors.api.meta import namespace_of
from kactors.api.objects import Object, deep_copy, field
from kactors.node.proxy.network_policy import EGRESS, INGRESS, PolicyPeer, forbidding

#: The addresses of the simulated nodes and masters.
_HOSTS: Final = {"ipBlock": {"cidr": "172.16.0.0/12"}}
_DNS: Final = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}
_Port = tuple[int, str]
#: Returns the labels of a namespace.
_Labels = Callable[[str], dict[str, str]]


def with_test_clients(policy: Object) -> Object:
    """Return a policy in which the simulated hosts stand for the peers outside of the release.

    The clients of the events run on nodes, and the addresses of the API server and of DNS differ
    from those in the user's cluster. The ports stay as they are.
    """
    changed: Object = deep_copy(policy)
    for rule in field(changed, "spec", "ingress", default=()):
        if rule.get("from"):
            rule["from"].append(deep_copy(_HOSTS))
    for rule in field(changed, "spec", "egress", default=()):
        if any(peer.keys() != {"podSelector"} for peer in rule.get("to") or ()):
            rule["to"] += deep_copy([_HOSTS, _DNS])
    return changed


def admits_anyone(policies: Iterable[Object], pod: Object, port: int, protocol: str) -> bool:
    """Return whether there can be any client that the policies let through to a port of a pod."""
    return not forbidding(
        map(with_test_clients, policies),
        INGRESS,
        pod,
        PolicyPeer("172.16.0.1"),
        (port, protocol),
        target=pod,
        namespace_labels=lambda _: {},
    )


def blocker_of(
    policies: Sequence[Object], caller: Object, callee: Object, port: _Port, labels: _Labels
) -> Object | None:
    """Return a policy that keeps one pod from calling a port of another; None if it may."""
    return _blocker(policies, EGRESS, caller, callee, port, labels) or _blocker(
        policies, INGRESS, callee, caller, port, labels
    )


def blocker_of_dns(policies: Sequence[Object], pod: Object) -> Object | None:
    """Return a policy that lets a pod make some connections, but none to any DNS server."""
    rules = [p for p in map(with_test_clients, policies) if p["spec"].get("egress")]
    metadata = {"namespace": "kube-system", "labels": {"k8s-app": "kube-dns"}}
    ports = [{"name": "dns", "containerPort": 53, "protocol": "UDP"}]
    server = {"metadata": metadata, "spec": {"containers": [{"ports": ports}]}}
    return _blocker(rules, EGRESS, pod, server, (53, "UDP"), lambda _: {})


def _blocker(
    rules: Sequence[Object], direction: str, pod: Object, peer: Object, port: _Port, labels: _Labels
) -> Object | None:
    def is_allowed(some: Sequence[Object]) -> bool:
        return not forbidding(
            some,
            direction,
            pod,
            PolicyPeer("10.244.0.2", peer),
            port,
            target=pod if direction == INGRESS else peer,
            namespace_labels=lambda name: {"name": name} | labels(name),
        )

    own = [policy for policy in rules if namespace_of(policy) == namespace_of(pod)]
    if pod["spec"].get("hostNetwork") or is_allowed(own):
        return None
    return next(policy for policy in own if not is_allowed([policy]))
