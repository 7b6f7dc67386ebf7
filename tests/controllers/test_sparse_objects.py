"""Controllers before objects whose statuses others have written, with the least that is allowed."""

import pytest

from kactors.api.objects import Object
from kactors.controllers.controller_manager import CONTROLLERS
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import deployment, make, pod, replica_set, template

pytestmark = pytest.mark.slow

CONDITIONS = (
    "Ready", "Available", "Progressing", "ReplicaFailure", "Complete", "Failed", "Approved",
    "DisruptionTarget", "DisruptionAllowed", "AbleToScale", "MemoryPressure", "Resizing",
    "NamespaceContentRemaining", "SuccessCriteriaMet", "FailureTarget", "Suspended",
)  # fmt: skip
_SELECTED: Object = {"selector": {"matchLabels": {"app": "web"}}, "template": template()}
_JOB: Object = {"template": template(), "ttlSecondsAfterFinished": 0, "backoffLimit": 1,
                "selector": {"matchLabels": {"app": "web"}}}  # fmt: skip

_CLAIM: Object = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def objects() -> dict[str, Object]:
    """Return one object of each kind that has a status, by its resource."""
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    return {
        "deployments": deployment(),
        "replicasets": replica_set(),
        "statefulsets": make("apps/v1", "StatefulSet", "web", spec=_SELECTED),
        "daemonsets": make("apps/v1", "DaemonSet", "web", spec=_SELECTED),
        "replicationcontrollers": make("v1", "ReplicationController", "web",
                                       spec={"selector": {"app": "web"}, "template": template()}),
        "jobs": make("batch/v1", "Job", "web", spec=_JOB),
        "cronjobs": make("batch/v1", "CronJob", "web",
                         spec={"schedule": "* * * * *", "jobTemplate": {"spec": _JOB}}),
        "horizontalpodautoscalers": make(
            "autoscaling/v2", "HorizontalPodAutoscaler", "web",
            spec={"scaleTargetRef": target, "maxReplicas": 3}),
        "poddisruptionbudgets": make("policy/v1", "PodDisruptionBudget", "web",
                                     spec={"selector": {"matchLabels": {"app": "web"}}}),
        "persistentvolumeclaims": make("v1", "PersistentVolumeClaim", "web", spec=_CLAIM),
        "persistentvolumes": make("v1", "PersistentVolume", "web", namespace=None,
                                  spec={"capacity": {"storage": "1Gi"}}),
        "certificatesigningrequests": make(
            "certificates.k8s.io/v1", "CertificateSigningRequest", "web", namespace=None,
            spec={"request": "", "signerName": "kubernetes.io/legacy-unknown", "usages": []}),
        "services": make("v1", "Service", "web", spec={"selector": {"app": "web"}, "ports": []}),
        "nodes": make("v1", "Node", "n1", namespace=None, spec={}),
        "namespaces": make("v1", "Namespace", "web", namespace=None, spec={}),
        "pods": pod("web-1", node="n1", labels={"app": "web"}),
    }  # fmt: skip


def test_conditions_without_times_end_no_controller() -> None:
    """All of them go on: a time that is missing is unknown."""
    conditions: list[Object] = [{"type": condition, "status": "True"} for condition in CONDITIONS]
    with ControlPlane() as plane:
        plane.run(*(kind.factory for kind in CONTROLLERS.values()))  # type: ignore[arg-type]  # not all are classes
        for resource, obj in objects().items():
            plane.create(resource, {**obj, "status": {"conditions": conditions}})
        plane.settle(1.0)
        cells = [*plane.world.hosts["kcm"].system.cells.values()]
        assert len(cells) >= len(CONTROLLERS)
        plane.settle(16.0)
        assert [(str(cell.address), cell.last_failure) for cell in cells if cell.lives > 1] == []
