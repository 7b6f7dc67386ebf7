"""The three operators of the guide, corrected: no seed fails."""

import pytest
from task_controller import TaskController

from kactors.scenario import deployment


@pytest.mark.kactors
def test_the_server_reads_its_password_from_the_secret(cluster):
    cluster.apply("../kopf/database.yaml")
    cluster.run_program("kopf run -A database_operator.py")
    cluster.settle()
    (container,) = cluster.get("statefulset", "orders")["spec"]["template"]["spec"]["containers"]
    assert container["env"][0]["valueFrom"]["secretKeyRef"]["name"] == "orders"
    assert len({secret["data"]["password"] for secret in cluster.history("secrets", "orders")}) == 1


@pytest.mark.kactors
def test_the_service_goes_with_its_deployment(cluster):
    web = deployment("web", replicas=1)
    web["metadata"]["labels"] = {"expose": "80"}
    cluster.run_program("python expose_operator.py")
    cluster.apply(web)
    cluster.settle()
    assert cluster.count("services", labels={"exposes": "web"}) == 1
    cluster.delete("deployment", "web")
    cluster.settle()
    assert cluster.count("services", labels={"exposes": "web"}) == 0


@pytest.mark.kactors
def test_every_task_has_one_job(cluster):
    metadata = {"name": "backup", "namespace": "default", "labels": {"task": ""}}
    task = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
    cluster.run_controller(TaskController)
    cluster.apply({**task, "data": {"image": "job"}})
    cluster.settle()
    assert cluster.count("jobs", labels={"task": "backup"}) == 1
