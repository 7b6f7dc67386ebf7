"""NetworkPolicies: who may connect with whom."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.node.proxy.network_policy import EGRESS, INGRESS, PolicyPeer, forbidding

NAMESPACES = {"default": {"team": "a"}, "other": {"team": "b"}}
WEB = {
    "metadata": {"namespace": "default", "name": "web", "labels": {"app": "web"}},
    "spec": {"containers": [{"ports": [{"name": "http", "containerPort": n}]} for n in (8080, 90)]},
}
CLIENT = {"metadata": {"namespace": "default", "name": "client", "labels": {"app": "client"}}}
FOREIGN = {"metadata": {"namespace": "other", "name": "client", "labels": {"app": "client"}}}
APP_CLIENT = {"podSelector": {"matchLabels": {"app": "client"}}}
TEAM_B = {"namespaceSelector": {"matchLabels": {"team": "b"}}}


def policy(**spec: Any) -> Object:
    """Return a policy in the namespace ``default``, for all its pods unless it says otherwise."""
    return {"metadata": {"namespace": "default"}, "spec": {"podSelector": {}, **spec}}


def ingress(*rules: Object) -> Object:
    """Return a policy for what may connect to pods."""
    return policy(ingress=list(rules), policyTypes=["Ingress"])


@pytest.mark.parametrize(
    ("policies", "peer", "port", "allowed"),
    [
        ([], CLIENT, (8080, "TCP"), True),
        ([ingress()], CLIENT, (8080, "TCP"), False),
        ([ingress({})], CLIENT, (8080, "TCP"), True),
        ([policy(podSelector={"matchLabels": {"app": "db"}})], CLIENT, (8080, "TCP"), True),
        ([policy(egress=[], policyTypes=["Egress"])], CLIENT, (8080, "TCP"), True),
        ([ingress({"from": [APP_CLIENT]})], CLIENT, (8080, "TCP"), True),
        ([ingress({"from": [APP_CLIENT]})], FOREIGN, (8080, "TCP"), False),
        ([ingress({"from": [TEAM_B]})], FOREIGN, (8080, "TCP"), True),
        ([ingress({"from": [TEAM_B]})], CLIENT, (8080, "TCP"), False),
        ([ingress({"from": [{**TEAM_B, **APP_CLIENT}]})], FOREIGN, (8080, "TCP"), True),
        ([ingress({"from": [{**TEAM_B, "podSelector": {"matchLabels": {"a": "b"}}}]})], FOREIGN,
         (8080, "TCP"), False),
        ([ingress(), ingress({"from": [APP_CLIENT]})], CLIENT, (8080, "TCP"), True),
        ([ingress({"ports": [{"port": 8080}]})], CLIENT, (8080, "TCP"), True),
        ([ingress({"ports": [{"port": 8080}]})], CLIENT, (8080, "UDP"), False),
        ([ingress({"ports": [{"port": "http"}]})], CLIENT, (8080, "TCP"), True),
        ([ingress({"ports": [{"port": "http"}]})], CLIENT, (90, "TCP"), True),
        ([ingress({"ports": [{"port": "smtp"}]})], CLIENT, (8080, "TCP"), False),
        ([ingress({"ports": [{"port": 8000, "endPort": 8080}]})], CLIENT, (8080, "TCP"), True),
        ([ingress({"ports": [{"port": 8000, "endPort": 8079}]})], CLIENT, (8080, "TCP"), False),
        ([ingress({"ports": [{"protocol": "UDP"}]})], CLIENT, (8080, "UDP"), True),
        ([ingress({"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]})], None, (8080, "TCP"), True),
        ([ingress({"from": [{"ipBlock": {"cidr": "10.0.0.0/8", "except": ["10.1.0.0/16"]}}]})],
         None, (8080, "TCP"), False),
        ([ingress({"from": [APP_CLIENT]})], None, (8080, "TCP"), False),
    ],
)  # fmt: skip
def test_a_selected_pod_takes_what_any_of_its_policies_allows(
    policies: list[Object], peer: Object | None, port: tuple[int, str], allowed: bool
) -> None:
    found = not forbidding(
        policies, INGRESS, WEB, PolicyPeer("10.1.2.3", peer), port,
        target=WEB, namespace_labels=NAMESPACES.__getitem__,
    )  # fmt: skip
    assert found is allowed


def test_what_a_pod_may_reach_is_a_matter_of_its_own() -> None:
    """Names of ports are those of the pod at the other end."""
    rules = policy(egress=[{"to": [{"podSelector": {}}], "ports": [{"port": "http"}]}])

    def reaches(peer: Object | None, number: int) -> bool:
        return not forbidding(
            [rules], EGRESS, CLIENT, PolicyPeer("10.1.2.3", peer), (number, "TCP"),
            target=peer, namespace_labels=NAMESPACES.__getitem__,
        )  # fmt: skip

    assert reaches(WEB, 8080)
    assert not reaches(WEB, 8081)
    assert not reaches(None, 8080)
