"""A DaskCluster gets its workers, whatever happens to Dask's operator."""

import pytest

GROUP = "kubernetes.dask.org"


def definition(kind: str) -> dict[str, object]:
    """Return the definition of one of the operator's kinds, without its schema."""
    singular = kind.lower()
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "schema": {
            "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        },
    }
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{singular}s.{GROUP}"},
        "spec": {
            "group": GROUP,
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": f"{singular}s", "singular": singular},
            "versions": [version],
        },
    }


def container(name: str, *arguments: str, **fields: object) -> dict[str, object]:
    """Return the specification of a pod with one container."""
    image = "ghcr.io/dask/dask:latest"
    return {"containers": [{"name": name, "image": image, "args": list(arguments), **fields}]}


PORTS = [
    {"name": "tcp-comm", "containerPort": 8786},
    {"name": "http-dashboard", "containerPort": 8787},
]
SERVICE = {
    "type": "ClusterIP",
    "selector": {"dask.org/cluster-name": "simple", "dask.org/component": "scheduler"},
    "ports": [
        {"name": "tcp-comm", "protocol": "TCP", "port": 8786, "targetPort": "tcp-comm"},
        {"name": "http-dashboard", "protocol": "TCP", "port": 8787, "targetPort": "http-dashboard"},
    ],
}
CLUSTER = {
    "apiVersion": "kubernetes.dask.org/v1",
    "kind": "DaskCluster",
    "metadata": {"name": "simple"},
    "spec": {
        "worker": {"replicas": 2, "spec": container("worker", "dask-worker")},
        "scheduler": {
            "spec": container("scheduler", "dask-scheduler", ports=PORTS),
            "service": SERVICE,
        },
    },
}


DEFINITIONS = tuple(
    definition(kind) for kind in ("DaskCluster", "DaskWorkerGroup", "DaskAutoscaler", "DaskJob")
)


@pytest.mark.kactors(seeds=20, storm="controller")
def test_a_dask_cluster_gets_its_workers(cluster):
    """Two are asked for, and two minutes are enough."""
    cluster.apply(*DEFINITIONS)
    cluster.run_program("kopf run -A -m dask_kubernetes.operator.controller")
    cluster.apply(CLUSTER)
    cluster.settle()
    cluster.run_for(120)

    names = [deployment["metadata"]["name"] for deployment in cluster.objects("deployments")]
    assert len([name for name in names if "-worker-" in name]) == 2
