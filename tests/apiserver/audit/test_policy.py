"""Audit policies: what they match, and what is wrong with them."""

import json
from typing import Any

import pytest

from kactors.apiserver.audit.policy import AuditedRequest, BadAuditPolicy, read_policy

#: Made after the one that upstream's page on auditing explains.
POLICY = b"""
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: RequestResponse
  resources: [{group: "", resources: [pods]}]
- level: Metadata
  resources: [{group: "", resources: [pods/log, pods/status]}]
- level: None
  resources: [{group: "", resources: [configmaps], resourceNames: [controller-leader]}]
- level: None
  users: ["system:kube-proxy"]
  verbs: [watch]
  resources: [{group: "", resources: [endpoints, services]}]
- level: None
  userGroups: ["system:authenticated"]
  nonResourceURLs: ["/api*", /version]
- level: Request
  resources: [{group: "", resources: [configmaps]}]
  namespaces: [kube-system]
- level: Metadata
  resources: [{group: ""}, {group: apps, resources: ["*/scale"]}]
"""

BOTH = b"""
apiVersion: audit.k8s.io/v1
kind: Policy
rules: [{level: None, namespaces: [a], nonResourceURLs: [/a]}]
"""


def one_rule(**more: Any) -> bytes:
    """Return a policy with one rule."""
    rules = [{"level": "Metadata", **more}]
    return json.dumps({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": rules}).encode()


def action(verb: str = "get", **more: str) -> AuditedRequest:
    """Return what alice does."""
    return AuditedRequest(user="alice", groups=("system:authenticated",), verb=verb, **more)


@pytest.mark.parametrize(
    ("asked", "level"),
    [
        (action(resource="pods"), 3),
        (action(resource="pods", subresource="log"), 1),
        (action(resource="pods", subresource="exec"), 1),
        (action(resource="configmaps", name="controller-leader"), 0),
        (action(resource="configmaps", name="x", namespace="kube-system"), 2),
        (action(resource="configmaps", name="x", namespace="default"), 1),
        (action(resource="endpoints"), 1),
        (action(path="/apis/apps"), 0),
        (action(path="/metrics"), 0),
        (action(group="apps", resource="deployments", subresource="scale"), 1),
        (action(group="apps", resource="deployments"), 0),
    ],
)
def test_the_first_rule_that_matches_counts(asked: AuditedRequest, level: int) -> None:
    assert read_policy(POLICY).rule_for(asked).level == level


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (b"a: [", "not valid YAML"),
        (b"kind: Policy", "apiVersion must be"),
        (b"{apiVersion: audit.k8s.io/v1, kind: Policy}", "at least one rule"),
        (b"{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: All}]}",
         "rules[0].level is 'All': use one of None, Metadata"),
        (b"{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None, user: [a]}]}",
         "rules[0].user is unknown"),
        (b"{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None, omitStages: [x]}]}",
         "'x' is no stage"),
        (b"{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None, users: a}]}",
         "must be a list of texts"),
        (BOTH, "not both"),
        (one_rule(resources=[{"group": "apps/v1", "resources": ["pods"]}]), "group is 'apps/v1'"),
        (one_rule(resources=[{"resourceNames": ["a"]}]), "needs resources beside it"),
        (one_rule(nonResourceURLs=["/healthz*", "logs"]), "nonResourceURLs[1] is 'logs'"),
        (one_rule(nonResourceURLs=[""]), "begin with /"),
        (one_rule(nonResourceURLs=["/logs/*/*"]), "put the only * at the end"),
        (one_rule(nonResourceURLs=["/logs/*.log"]), "put the only * at the end"),
    ],
)  # fmt: skip
def test_a_broken_policy_is_refused_with_its_place(text: bytes, said: str) -> None:
    with pytest.raises(BadAuditPolicy) as refusal:
        read_policy(text, "p.yaml")
    assert str(refusal.value).startswith("p.yaml: ")
    assert said in str(refusal.value)
