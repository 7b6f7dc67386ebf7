"""A Deployment grows with its load from 3 to 30 pods on new cloud nodes, while two hosts fail.

What must hold: the pod autoscaler follows the load, and the cluster autoscaler follows the pods.
All thirty pods run in the end, although a control plane node and a worker node lose power
meanwhile, and the cloud refuses 30% of its calls.

Why it is interesting: four control loops feed each other (metrics, replicas, places, machines), and
each acts on what the others did a while ago.
"""

from kactors.scenario import (
    Always,
    At,
    Bounce,
    CloudOutage,
    Eventually,
    FaultPlan,
    For,
    NodePool,
    NoTwoLead,
    Patch,
    Ready,
    Running,
    Scenario,
    Topology,
    deployment,
    pod_template,
    service,
)

#: Millicores that clients of the Service cause from then on, shared by its pods.
_LOAD = {"metadata": {"annotations": {"behaviour.kactors.dev/load-milli": "15000"}}}
_TEMPLATE = pod_template("web")
_TEMPLATE["spec"]["volumes"] = [{"name": "files", "persistentVolumeClaim": {"claimName": "files"}}]
_TEMPLATE["spec"]["containers"][0] |= {
    "resources": {"requests": {"cpu": "1"}},
    "volumeMounts": [{"name": "files", "mountPath": "/files"}],
}
_STORAGE = (
    {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "shared"},
        "provisioner": "files.example.org",
    },
    {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "files", "namespace": "default"},
        "spec": {
            "storageClassName": "shared",
            "accessModes": ["ReadWriteMany"],
            "resources": {"requests": {"storage": "1Gi"}},
        },
    },
)
_SCALER = {
    "apiVersion": "autoscaling/v2",
    "kind": "HorizontalPodAutoscaler",
    "metadata": {"name": "web", "namespace": "default"},
    "spec": {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        "minReplicas": 3,
        "maxReplicas": 30,
        "metrics": [
            {
                "type": "Resource",
                "resource": {
                    "name": "cpu",
                    "target": {"type": "Utilization", "averageUtilization": 50},
                },
            }
        ],
    },
}


SCENARIO = Scenario(
    name="scaled-by-load",
    topology=Topology(
        masters=3,
        pools=(NodePool(name="web", count=3, least=3, most=15),),
        cloud=True,
    ),
    workload=(
        *_STORAGE,
        deployment("web", replicas=3, template=_TEMPLATE),
        service("web"),
        _SCALER,
    ),
    script=(Patch("web", patch=_LOAD, kind="services", at_s=10),),
    faults=FaultPlan(
        (
            Bounce("m1", start=At(60), end=For(120)),
            Bounce("n1", start=At(60), end=For(120)),
            CloudOutage(0.3, start=At(10), end=For(200)),
        )
    ),
    goals=(
        Always("the service stays", Running("web", pods=2)),
        Always("nothing has two leaders", NoTwoLead()),
        Eventually("thirty pods run", Ready("web", replicas=30), after=10, within=600),
    ),
    chaos_s=220,
    converge_s=400,
)
