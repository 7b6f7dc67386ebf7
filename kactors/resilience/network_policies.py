"""The NetworkPolicies of a release, whose real clients are unknown."""

from collections.abc import Iterable
from typing import Final

from kactors.api.objects import Object, deep_copy, field
from kactors.node.proxy.network_policy import INGRESS, PolicyPeer, allows

#: The addresses of the simulated nodes and masters.
_HOSTS: Final = {"ipBlock": {"cidr": "172.16.0.0/12"}}
_DNS: Final = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}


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
    return allows(
        map(with_test_clients, policies), INGRESS, pod, PolicyPeer("172.16.0.1"), (port, protocol),
        target=pod, namespace_labels=lambda _: {},
    )  # fmt: skip
