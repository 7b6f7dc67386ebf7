"""Tests of Jobs before an apiserver."""

from typing import Any, cast

import attrs

from kactors.actors import StreamWriter, streams
from kactors.api.codec import decode_request
from kactors.api.errors import Forbidden
from kactors.api.meta import annotations_of, finalizers_of, get_condition, labels_of
from kactors.api.objects import Object, replaced
from kactors.api.requests import ApiRequest, ApiResponse, ApiWatch, WatchBatch
from kactors.api.times import format_time
from kactors.controllers.job.controller import JobController
from kactors.controllers.job.decisions import is_finished
from kactors.controllers.job.indexes import COMPLETION_INDEX
from kactors.controllers.job.tracking import TRACKING_FINALIZER
from kactors.runtime import sleep
from kactors.transport.latency import Uniform
from kactors.transport.link import LinkRule
from tests.controllers.cluster import ControlPlane, LifecycleApiServer
from tests.controllers.job.test_decisions import job
from tests.controllers.objects import pod


def end(plane: ControlPlane, phase: str, most: int = 100) -> None:
    """Let pods that run end."""
    for key, (body, _) in list(plane.store.objects.items()):
        if key[1] == "pods" and most:
            pod = decode_request(body)
            if (pod.get("status") or {}).get("phase", "Pending") in {"Pending", "Running"}:
                most -= 1
                plane.store.write(key, {**pod, "status": {"phase": phase}})


def run(plane: ControlPlane, wanted: Object, *phases: str, most: int = 100) -> Object:
    """Run a Job to its end; pods end as said, in turn."""
    plane.run(JobController)
    plane.create("jobs", wanted)
    turns = 0
    while not is_finished(found := plane.objects("jobs")["default/work"]):
        plane.settle(15.0)
        end(plane, phases[turns % len(phases)], most)
        turns += 1
        assert turns < 60
    plane.settle()
    return found


def tracked(plane: ControlPlane) -> list[Object]:
    """Return the pods that wait to be counted."""
    return [obj for obj in plane.objects("pods").values() if obj["metadata"].get("finalizers")]


def status_of(plane: ControlPlane) -> Any:
    """Return the status of the Job."""
    return plane.objects("jobs")["default/work"]["status"]


def test_twenty_completions() -> None:
    """Twenty pods succeed and are counted once; no pod waits to be counted in the end."""
    with ControlPlane() as plane:
        run(plane, job(completions=20, parallelism=6), "Succeeded", most=4)
        assert status_of(plane)["succeeded"] == 20
        assert len(plane.names("pods")) == 20
        assert not any(obj["metadata"].get("finalizers") for obj in plane.objects("pods").values())


def test_completions_survive_a_restart_of_the_controller() -> None:
    """The count is right if the controller starts anew in the middle, and pods are deleted."""
    with ControlPlane(seed=3) as plane:
        plane.run(JobController)
        plane.create("jobs", job(completions=8, parallelism=3))
        for turn in range(40):
            plane.settle(3.0)
            end(plane, "Succeeded", 2)
            if turn % 3 == 1:
                plane.world.hosts["kcm"].machine.crash()
                plane.world.hosts["kcm"].machine.restart()
            if turn % 4 == 2:
                names = plane.names("pods")
                plane.delete("pods", f"default/{names[0]}", gracePeriodSeconds=0)
            if is_finished(plane.objects("jobs")["default/work"]):
                break
        plane.settle()
        assert get_condition(plane.objects("jobs")["default/work"], "Complete")
        created = {obj["message"] for obj in plane.objects("events").values()
                   if obj["reason"] == "SuccessfulCreate"}  # fmt: skip
        assert status_of(plane)["succeeded"] == 8
        assert len(created) <= 9


def test_indexes() -> None:
    with ControlPlane() as plane:
        run(plane, job(completions=4, parallelism=2, completionMode="Indexed"), "Succeeded",
            "Failed")  # fmt: skip
        assert status_of(plane)["completedIndexes"] == "0-3"
        done = sorted(annotations_of(obj)[COMPLETION_INDEX]
                      for obj in plane.objects("pods").values()
                      if obj["status"]["phase"] == "Succeeded")  # fmt: skip
        assert done == ["0", "1", "2", "3"]


def test_failures_end_a_job_and_a_deleted_job_frees_its_pods() -> None:
    """Beyond the limit the Job fails; pods of a Job that is gone wait for nobody."""
    with ControlPlane() as plane:
        run(plane, job(completions=2, backoffLimit=2), "Failed")
        failed = get_condition(plane.objects("jobs")["default/work"], "Failed")
        assert failed is not None
        assert failed["reason"] == "BackoffLimitExceeded"
        assert status_of(plane)["failed"] == 3
        plane.delete("jobs", "default/work")
        plane.create("jobs", job(completions=1))
        plane.settle()
        (waiting,) = tracked(plane)
        assert labels_of(waiting)["job-name"] == "work"
        plane.delete("jobs", "default/work")
        plane.settle()
        assert not any(obj["metadata"].get("finalizers") for obj in plane.objects("pods").values())


def test_a_pod_that_has_lost_its_job_is_let_go() -> None:
    with ControlPlane() as plane:
        plane.run(JobController)
        left = replaced(pod("left"), [TRACKING_FINALIZER, "own"], "metadata", "finalizers")
        plane.create("pods", left)
        plane.settle()
        assert finalizers_of(plane.objects("pods")["default/left"]) == ["own"]


def test_pods_that_fail_together_are_counted_in_one_write() -> None:
    with ControlPlane() as plane:
        slow = LinkRule(latency=Uniform(0.0, 0.1))
        plane.world.network.rules.set("slow", "api-1", "kcm", slow)
        plane.run(JobController)
        plane.create("jobs", job(completions=3, parallelism=3, backoffLimit=0))
        plane.settle()
        end(plane, "Failed")
        plane.settle()
        written = [change.after for change in plane.store.history if change.key[1] == "jobs"]
        statuses = [decode_request(body).get("status") or {} for body in written if body]
        assert {status.get("failed", 0) for status in statuses} == {0, 3}


def test_a_pod_that_was_deleted_is_replaced_after_a_pause() -> None:
    """It has failed, though nothing is left of it: the next one comes ten seconds later."""
    with ControlPlane() as plane:
        plane.run(JobController)
        plane.create("jobs", job(backoffLimit=6))
        plane.settle()
        (first,) = plane.objects("pods").values()
        key = ("", "pods", "default", first["metadata"]["name"])
        now = format_time(plane.world.hosts["c"].machine.clock.wall_ns())
        plane.store.write(key, replaced(first, now, "metadata", "deletionTimestamp"))
        counts = []
        for _ in range(3):
            plane.settle(4.0)
            for obj in plane.objects("pods").values():
                if obj["metadata"].get("deletionTimestamp") and not finalizers_of(obj):
                    plane.store.write(key, None)
            counts.append(len(plane.names("pods")))

    assert counts == [0, 0, 1]


class LatePods(LifecycleApiServer):
    """Its watches of pods are two seconds late, those of Jobs are not.

    Attributes:
        behind: how many revisions its lists of pods from the cache are behind.
    """

    behind = 0

    async def list(self, request: ApiRequest) -> ApiResponse:
        """Answer a list."""
        self.lag = self.behind if request.resource == "pods" else 0
        try:
            return await super().list(request)
        finally:
            self.lag = 0

    @streams
    async def tell(self, request: ApiWatch, out: StreamWriter[WatchBatch]) -> None:
        """Tell what has happened."""
        late = cast("StreamWriter[WatchBatch]", Late(out)) if request.resource == "pods" else out
        await super().tell(request, late)


@attrs.frozen
class Late:
    """Sends everything two seconds later."""

    out: StreamWriter[WatchBatch]

    async def send(self, batch: WatchBatch) -> None:
        """Send it later."""
        await sleep(2.0)
        await self.out.send(batch)


def test_a_pod_is_counted_once_if_its_release_is_seen_late() -> None:
    """The Job is seen to count it before the pod is seen without its finalizer."""
    with ControlPlane(server=LatePods) as plane:
        plane.run(JobController)
        plane.create("jobs", job(completions=4, parallelism=4))
        plane.settle(10.0)
        end(plane, "Succeeded", 2)
        plane.settle(10.0)
        assert status_of(plane)["succeeded"] == 2
        assert status_of(plane)["active"] == 2
        end(plane, "Succeeded")
        plane.settle(10.0)
        assert status_of(plane)["succeeded"] == 4
        assert not tracked(plane)


def test_a_pod_that_was_counted_before_a_restart_is_not_counted_again() -> None:
    """The first list of pods shows it with its finalizer."""
    with ControlPlane(server=LatePods) as plane:
        plane.run(JobController)
        plane.create("jobs", job(completions=4, parallelism=4))
        plane.settle(10.0)
        end(plane, "Succeeded", 2)
        ended = plane.store.revision
        plane.settle(10.0)
        (server,) = plane.servers.values()
        assert isinstance(server, LatePods)
        server.behind = plane.store.revision - ended
        plane.world.hosts["kcm"].machine.crash()
        plane.world.hosts["kcm"].machine.restart()
        plane.settle(10.0)
        assert status_of(plane)["succeeded"] == 2
        assert len(tracked(plane)) == 2


def test_a_job_whose_pods_are_refused_is_resumed_and_meets_its_deadline() -> None:
    with ControlPlane() as plane:
        plane.run(JobController)
        plane.create("jobs", job(suspend=True, activeDeadlineSeconds=40))
        plane.settle()
        refusal = Forbidden("pods", "", "exceeded quota")
        for server in plane.all:
            server.before = lambda request: (
                refusal if (request.verb, request.resource) == ("create", "pods") else None
            )
        plane.set("jobs", "default/work", False, "spec", "suspend")
        plane.settle(42)
        conditions = plane.objects("jobs")["default/work"]["status"]["conditions"]
        assert {condition["reason"] for condition in conditions} == {
            "JobResumed",
            "DeadlineExceeded",
        }


def test_a_deleted_pod_of_an_earlier_job_with_the_same_name_is_released() -> None:
    with ControlPlane() as plane:
        earlier = replaced(plane.create("jobs", job(suspend=True)), "earlier", "metadata", "uid")
        left = replaced(pod("left", owner=earlier), [TRACKING_FINALIZER], "metadata", "finalizers")
        plane.create("pods", left)
        plane.delete("pods", "default/left", gracePeriodSeconds=0)
        assert tracked(plane)
        plane.run(JobController)
        plane.settle(10.0)
        assert not tracked(plane)


def test_an_orphan_loses_its_finalizer_although_it_matches_a_deleted_job() -> None:
    owner = job(selector={"matchLabels": {"app": "web"}})
    orphan = pod("orphan", labels={"app": "web"})
    with ControlPlane() as plane:
        plane.create("jobs", replaced(owner, ["orphan"], "metadata", "finalizers"))
        plane.create("pods", replaced(orphan, [TRACKING_FINALIZER], "metadata", "finalizers"))
        plane.delete("jobs", "default/work", propagationPolicy="Orphan")
        plane.run(JobController)
        plane.settle()
        assert not finalizers_of(plane.objects("pods")["default/orphan"])


def test_an_orphan_loses_its_finalizer_if_the_job_that_could_adopt_it_goes() -> None:
    orphan = pod("orphan", labels={"app": "web"})
    with ControlPlane() as plane:
        plane.run(JobController)
        plane.create("jobs", job(selector={"matchLabels": {"app": "web"}}, parallelism=0))
        plane.settle()
        plane.create("pods", replaced(orphan, [TRACKING_FINALIZER], "metadata", "finalizers"))
        plane.settle(0.5)
        plane.delete("jobs", "default/work")
        plane.settle()
        assert not tracked(plane)


def test_a_finished_job_adopts_no_pod_and_costs_a_new_leader_no_request() -> None:
    done = {"conditions": [{"type": "Complete", "status": "True"}]}
    finished = job(manualSelector=True, selector={"matchLabels": {"a": "b"}}) | {"status": done}
    stray = replaced(pod("p", labels={"a": "b"}), [TRACKING_FINALIZER], "metadata", "finalizers")
    with ControlPlane() as plane:
        plane.create("jobs", finished)
        plane.create("pods", stray)
        plane.run(JobController)
        plane.settle()
        assert not plane.objects("pods")["default/p"]["metadata"].get("ownerReferences")
        assert not tracked(plane)
        assert "get" not in {request.verb for request in plane.all[0].requests}
