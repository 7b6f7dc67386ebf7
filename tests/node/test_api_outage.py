"""A kubelet looks after its containers while the API server is silent."""

import pytest

from kactors.api.objects import Object
from kactors.faults import At, FaultPlan, For, Pause
from tests.node.objects import container
from tests.node.test_claimed_volumes import QUICK, StorageCluster


@pytest.mark.parametrize(
    "uses",
    [
        {"volumeMounts": [{"name": "data", "mountPath": "/data"}]},
        {"volumeMounts": [{"name": "settings", "mountPath": "/settings"}]},
        {"envFrom": [{"configMapRef": {"name": "settings"}}]},
        {"imagePullPolicy": "Always"},
    ],
)
def test_a_container_restarts_without_waiting_for_known_objects(uses: Object) -> None:
    volumes = [
        {"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
        {"name": "settings", "configMap": {"name": "settings"}},
    ]
    with StorageCluster() as cluster:
        metadata = {"name": "settings", "namespace": "default"}
        cluster.put({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
        cluster.put({"apiVersion": "v1", "kind": "Secret", "metadata": metadata})
        behaviour = QUICK | {"run-seconds": "70"}
        cluster.run_pod(
            behaviour=behaviour,
            containers=[container(**uses)],
            volumes=volumes,
            imagePullSecrets=[{"name": "settings"}],
        )
        cluster.until_ready("web")
        silence = Pause(cluster.addresses[0].host, start=At(0), end=For(300))
        cluster.world.inject(FaultPlan((silence,)))
        assert cluster.until(lambda: any(run.attempt for run in cluster.containers()), 200) < 73
