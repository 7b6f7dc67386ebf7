"""ClusterSecrets that are created, changed and deleted, for an operator under test."""

import attrs

from kactors.scenario import (
    Apply,
    Delete,
    Eventually,
    FaultPlan,
    Predicate,
    Scenario,
    Topology,
    View,
)

GROUP = "clustersecret.io"
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": f"clustersecrets.{GROUP}"},
    "spec": {
        "group": GROUP,
        "scope": "Cluster",
        "names": {"kind": "ClusterSecret", "plural": "clustersecrets", "singular": "clustersecret"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {
                        "type": "object",
                        "x-kubernetes-preserve-unknown-fields": True,
                    }
                },
            }
        ],
    },
}


def namespace(name: str) -> dict[str, object]:
    """Return a namespace."""
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def cluster_secret(name: str) -> dict[str, object]:
    """Return a secret for all namespaces whose names begin with 'team-'."""
    return {
        "apiVersion": f"{GROUP}/v1",
        "kind": "ClusterSecret",
        "metadata": {"name": name},
        "matchNamespace": ["team-.*"],
        "data": {"password": "Zmlyc3Q="},
    }


@attrs.frozen(repr=False)
class SecretsIn(Predicate):
    """The namespaces that have a secret with this name."""

    name: str
    namespaces: tuple[str, ...]

    def missing(self, view: View) -> str:
        """Return where the secret is, if these are other namespaces."""
        present = sorted(
            space for space, name in view.truth.objects("secrets") if name == self.name
        )
        return "" if present == sorted(self.namespaces) else f"{self.name} is in {present}"


SCENARIO = Scenario(
    name="cluster-secret",
    topology=Topology.of(masters=1, nodes=0, dns_replicas=0),
    script=(
        Apply((DEFINITION, namespace("team-a")), at_s=0),  # the operator looks for it every minute
        Apply((cluster_secret("kept"), cluster_secret("mistaken")), at_s=70),
        Delete("mistaken", kind=f"clustersecrets.{GROUP}", at_s=72),
        Apply((namespace("team-b"),), at_s=80),
    ),
    goals=(
        Eventually("copied", SecretsIn("kept", ("team-a", "team-b")), after=80),
        Eventually("deleted with the original", SecretsIn("mistaken", ()), after=80),
    ),
    faults=FaultPlan(),
    chaos_s=90,
    converge_s=120,
)
