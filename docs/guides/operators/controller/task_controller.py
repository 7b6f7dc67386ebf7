"""A controller with `kactors.client`: every ConfigMap with the label ``task`` gets one Job."""

from kactors.client import Controller, Object, labels_of


class TaskController(Controller):
    """Runs each task once."""

    def setup(self) -> None:
        """Look at a task when it changes, and when one of its Jobs does."""
        self.tasks = self.reconciles("configmaps").lister
        self.jobs = self.observes("jobs", self.task_of).lister

    def task_of(self, job: Object) -> list[str]:
        """Return the key of the task that a Job is for."""
        task = labels_of(job).get("task")
        return [f"{job['metadata']['namespace']}/{task}"] if task else []

    async def reconcile(self, key: str) -> None:
        """Create the Job of a task, unless there is one."""
        namespace, _, name = key.partition("/")
        task = self.tasks.get(name, namespace)
        if task is None or "task" not in labels_of(task):
            return
        if any(key in self.task_of(job) for job in self.jobs.list(namespace)):
            return
        container = {"name": "task", "image": task["data"]["image"]}
        template = {"spec": {"containers": [container], "restartPolicy": "Never"}}
        metadata = {"generateName": f"{name}-", "namespace": namespace, "labels": {"task": name}}
        await self.client.resource("jobs").create(
            {
                "apiVersion": "batch/v1",
                "kind": "Job",
                "metadata": metadata,
                "spec": {"template": template},
            }
        )
