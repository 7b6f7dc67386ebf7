"""An experiment for the Chaos Toolkit's operator, which has to start a pod for it."""

import json

from kactors.scenario import Apply, Eventually, FaultPlan, Running, Scenario, Topology

GROUP = "chaostoolkit.org"
RBAC = "rbac.authorization.k8s.io"
DEFINITIONS, RUNS = "chaostoolkit-crd", "chaostoolkit-run"  # namespaces


def resource(
    kind: str, name: str, namespace: str | None = None, version: str = "v1", **fields: object
) -> dict[str, object]:
    """Return an object of the API."""
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


DEFINITION = resource(
    "CustomResourceDefinition",
    f"chaosexperiments.{GROUP}",
    version="apiextensions.k8s.io/v1",
    spec={
        "group": GROUP,
        "scope": "Namespaced",
        "names": {
            "kind": "ChaosToolkitExperiment",
            "plural": "chaosexperiments",
            "singular": "chaosexperiment",
        },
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
)
ROLE = "chaostoolkit-experiment"
POD = {
    "restartPolicy": "Never",
    "serviceAccountName": "chaostoolkit",
    "containers": [
        {
            "name": "chaostoolkit",
            "image": "chaostoolkit/chaostoolkit",
            "env": [],
            "volumeMounts": [],
        }
    ],
    "volumes": [
        {"name": "chaostoolkit-experiment", "configMap": {"name": "chaostoolkit-experiment"}}
    ],
}
# From these the operator makes the objects of each experiment. Its own manifests say more.
TEMPLATES = {
    "ns": resource("Namespace", RUNS),
    "sa": resource("ServiceAccount", "chaostoolkit"),
    "role": resource("Role", ROLE, version=f"{RBAC}/v1", rules=[]),
    "role-binding": resource(
        "RoleBinding",
        ROLE,
        version=f"{RBAC}/v1",
        roleRef={"apiGroup": RBAC, "kind": "Role", "name": ROLE},
        subjects=[{"kind": "ServiceAccount", "name": "chaostoolkit", "namespace": RUNS}],
    ),
    "pod": resource("Pod", "chaostoolkit", spec=POD),
}
INSTALLED = (
    DEFINITION,
    resource("Namespace", DEFINITIONS),
    resource("Namespace", RUNS),
    resource(
        "ConfigMap",
        "chaostoolkit-resources-templates",
        DEFINITIONS,
        data={
            f"chaostoolkit-{name}.yaml": json.dumps(template)
            for name, template in TEMPLATES.items()
        },
    ),
)
EXPERIMENT = (
    resource("ConfigMap", "chaostoolkit-experiment", RUNS, data={"experiment.json": "{}"}),
    resource("ChaosToolkitExperiment", "my-chaos-exp", DEFINITIONS, f"{GROUP}/v1", spec={}),
)

SCENARIO = Scenario(
    name="chaos-toolkit",
    topology=Topology.of(masters=1, nodes=1, dns_replicas=0),
    script=(
        Apply(INSTALLED, at_s=0),  # the operator looks for definitions every minute
        Apply(EXPERIMENT, at_s=70),
    ),
    goals=(Eventually("the experiment runs", Running("chaostoolkit-", 1, RUNS), after=70),),
    faults=FaultPlan(),
    chaos_s=90,
    converge_s=120,
)
