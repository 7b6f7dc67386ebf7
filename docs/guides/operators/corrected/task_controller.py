"""Every ConfigMap with the label ``task`` gets one Job, whose name follows from the task."""

from contextlib import suppress

from kactors.client import AlreadyExists, Controller, labels_of


class TaskController(Controller):
    """Runs each task once."""

    def setup(self) -> None:
        """Look at a task when it changes."""
        self.tasks = self.reconciles("configmaps").lister

    async def reconcile(self, key: str) -> None:
        """Create the Job of a task; what is stored decides whether there is one."""
        namespace, _, name = key.partition("/")
        task = self.tasks.get(name, namespace)
        if task is None or "task" not in labels_of(task):
            return
        container = {"name": "task", "image": task["data"]["image"]}
        template = {"spec": {"containers": [container], "restartPolicy": "Never"}}
        metadata = {"name": f"task-{name}", "namespace": namespace, "labels": {"task": name}}
        job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata}
        with suppress(AlreadyExists):
            await self.client.resource("jobs").create({**job, "spec": {"template": template}})
