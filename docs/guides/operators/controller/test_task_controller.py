"""A task runs once."""

import pytest
from task_controller import TaskController


def task(name):
    metadata = {"name": name, "namespace": "default", "labels": {"task": ""}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"image": "job"}}


@pytest.mark.kactors(seeds=100, storm="controller")
def test_every_task_has_one_job(cluster):
    cluster.run_controller(TaskController)
    cluster.apply(task("backup"), task("report"))
    cluster.settle()
    assert [cluster.count("jobs", labels={"task": task}) for task in ("backup", "report")] == [1, 1]
