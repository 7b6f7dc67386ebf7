"""The oracle for Jobs: they complete exactly as often as their specs require."""

from typing import ClassVar

from kactors.api.meta import get_condition, owner_of_controller, uid_of
from kactors.api.objects import Object, field
from kactors.evidence.notice import Notice
from kactors.scenario.oracle import Oracle, Scene
from kactors.scenario.runner.ground_truth import Change
lazy from kactors.client.control import STAYED_UNKNOWN


class JobCompletions(Oracle):
    """A Job counts every pod that succeeded once, and no other.

    A succeeded pod stays visible even if it is deleted before it is counted, because of its
    finalizer. Catches k8s#134937 (pods created twice before the first are seen) and lost or double
    counting around a restart (KEP-2307, job tracking with finalizers).

    Upstream's ``manageJob`` replaces a pod whose creation got no answer, and counts both if both
    succeed. A surplus that such creations can explain is therefore only a warning.
    """

    name: ClassVar[str] = "job completions"

    def __init__(self, scene: Scene) -> None:
        super().__init__(scene)
        #: uid of a Job -> uids of its pods that were seen to succeed.
        self._succeeded: dict[str, dict[str, None]] = {}
        scene.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        obj = change.after
        if obj is None:
            return
        if change.resource == "pods" and field(obj, "status", "phase") == "Succeeded":
            owner = owner_of_controller(obj)
            if owner is not None and owner.get("kind") == "Job":
                self._succeeded.setdefault(owner["uid"], {})[uid_of(obj)] = None
        # An Indexed Job can be scaled below its count, which only its next status corrects.
        elif change.resource == "jobs" and obj.get("status") != (change.before or {}).get("status"):
            self._check_completions(change.name, obj)

    def _check_completions(self, name: str, job: Object) -> None:
        counted = field(job, "status", "succeeded", default=0)
        seen = len(self._succeeded.get(uid_of(job), {}))
        wanted = field(job, "spec", "completions")
        complete = get_condition(job, "Complete") or {}
        if counted > seen:
            text = f"Job {name} counts {counted} pods as succeeded, but only {seen} have succeeded"
            self.object_to("a Job counts what was not", text)
        elif wanted is not None and counted > wanted + self._unknown_creations():
            text = (
                f"Job {name} completed too often: it counts {counted} completions, and its spec "
                f"asks for {wanted}"
            )
            self.object_to("a Job completes too often", text)
        elif wanted is not None and counted > wanted:
            text = (
                f"Job {name} has more completions than its spec asks for. Kubernetes allows that "
                "after the creation of a pod got no answer, so its work must be safe to repeat"
            )
            if text not in self.scene.limits_met:
                self.scene.limits_met.append(Notice("extra-completions", text, job=name))
        elif (
            wanted is not None
            and counted < wanted
            and complete.get("status") == "True"
            and complete.get("reason") != "SuccessPolicy"
        ):
            text = (
                f"Job {name} was marked complete too early: it counts {counted} completions, and "
                f"its spec asks for {wanted}"
            )
            self.object_to("a Job completes too early", text)

    def _unknown_creations(self) -> int:
        probes = self.scene.cluster.world.probes
        return 0 if probes is None else probes.hits[STAYED_UNKNOWN]
