"""Tests of Jobs: each success is counted once, whatever gets lost on the way."""

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.api.meta import get_condition, name_of
from kactors.api.objects import Object, replaced
from kactors.api.times import format_time
from kactors.controllers.job.backoff import Failures, backoff_seconds
from kactors.controllers.job.decisions import Plan, is_finished, plan
from kactors.controllers.job.indexes import COMPLETION_INDEX
from kactors.controllers.job.tracking import TRACKING_FINALIZER
from tests.controllers.objects import T0, at, make, pod


def job(*, restart: str = "Never", **spec: Any) -> Object:
    """Return a Job with defaults filled in."""
    wanted = {
        "parallelism": 1,
        "completions": 1,
        "backoffLimit": 6,
        "completionMode": "NonIndexed",
        "template": {"spec": {"restartPolicy": restart, "containers": []}},
        **spec,
    }
    return make("batch/v1", "Job", "work", spec=wanted, status={})


class Cluster:
    """Carries out plans, as far as it is let."""

    def __init__(self, wanted: Object) -> None:
        self.job = wanted
        self.pods: dict[str, Object] = {}
        self.seconds = 0.0
        self.started = 0
        self.succeeded: list[str] = []
        self.failures = Failures()

    def step(self, *, status: bool = True, release: bool = True) -> Plan:
        """Make a plan and carry it out; writes of the status and of finalizers may get lost."""
        pods = list(self.pods.values())
        made = plan(self.job, pods, at(self.seconds), failures=self.failures)
        self.failures = made.failures
        for number in range(made.create):
            self.started += 1
            index = str(made.indexes[number]) if made.indexes else "none"
            new = pod(f"p{self.started}", phase="Pending", created=self.seconds,
                      annotations={COMPLETION_INDEX: index})  # fmt: skip
            new["metadata"]["finalizers"] = [TRACKING_FINALIZER]
            self.pods[name_of(new)] = new
        for deleted in made.delete:
            now = format_time(at(self.seconds))
            gone = replaced(deleted, now, "metadata", "deletionTimestamp")
            if made.uncounted:
                gone = replaced(gone, [], "metadata", "finalizers")
            self.pods[name_of(deleted)] = gone
        if not status:
            return made
        self.job = replaced(self.job, made.status, "status")
        if release:
            for released in made.release:
                kept = replaced(self.pods[name_of(released)], [], "metadata", "finalizers")
                self.pods[name_of(released)] = kept
        self.vanish()
        return made

    def vanish(self) -> None:
        """Let pods go that are deleted and held by nothing."""
        self.pods = {
            name: stored for name, stored in self.pods.items()
            if not stored["metadata"].get("deletionTimestamp") or stored["metadata"]["finalizers"]
        }  # fmt: skip

    def end(self, name: str, phase: str) -> None:
        """Let a pod end, if it has not; one that is being deleted was killed."""
        stored = self.pods[name]
        if stored["status"]["phase"] in {"Succeeded", "Failed"}:
            return
        if stored["metadata"].get("deletionTimestamp"):
            phase = "Failed"
        if phase == "Succeeded":
            self.succeeded.append(name)
        self.pods[name] = replaced(stored, phase, "status", "phase")

    def remove(self, name: str) -> None:
        """Delete a pod, as somebody may who does not know better."""
        stored = self.pods[name]
        now = format_time(at(self.seconds))
        self.pods[name] = replaced(stored, now, "metadata", "deletionTimestamp")
        self.vanish()

    def running(self) -> list[str]:
        """Return the names of active pods."""
        return [name for name, stored in self.pods.items()
                if stored["status"]["phase"] in {"Pending", "Running"}
                and not stored["metadata"].get("deletionTimestamp")]  # fmt: skip

    def settle(self) -> None:
        """Go on, with everything working, until the Job is over."""
        for _ in range(300):
            self.seconds += 700
            self.step()
            if is_finished(self.job):
                return
            for name in self.running():
                self.end(name, "Succeeded")
        raise AssertionError("it is never over")

    @property
    def status(self) -> Object:
        """The Job's status."""
        found: Object = self.job["status"]
        return found


def test_a_job_of_twenty() -> None:
    """Twenty pods succeed, never more than five at a time, and each is counted once."""
    cluster = Cluster(job(completions=20, parallelism=5))
    while not is_finished(cluster.job):
        cluster.step()
        assert len(cluster.running()) <= 5
        for name in cluster.running()[:3]:
            cluster.end(name, "Succeeded")
    assert cluster.started == len(cluster.succeeded) == cluster.status["succeeded"] == 20
    assert cluster.status["uncountedTerminatedPods"] == {}
    assert cluster.status["active"] == 0
    assert (get_condition(cluster.job, "Complete") or {})["reason"] == "CompletionsReached"
    assert "completionTime" in cluster.status


events = st.lists(
    st.one_of(
        st.tuples(st.sampled_from(["step", "lost status", "lost release"]), st.just(0)),
        st.tuples(st.sampled_from(["Succeeded", "Failed", "remove"]), st.integers(0, 7)),
    ),
    max_size=40,
)


@pytest.mark.slow
@settings(max_examples=60)
@given(events, st.integers(1, 6), st.integers(1, 4), st.booleans())
def test_every_success_is_counted_once(
    happenings: list[tuple[str, int]], completions: int, parallelism: int, indexed: bool
) -> None:
    """The count is that of the pods that succeeded, after any failures, deletions and losses."""
    mode = "Indexed" if indexed else "NonIndexed"
    cluster = Cluster(job(completions=completions, parallelism=parallelism, backoffLimit=1000,
                          completionMode=mode))  # fmt: skip
    for what, number in happenings:
        cluster.seconds += 700
        names = sorted(cluster.pods)
        if what in {"Succeeded", "Failed"} and names:
            cluster.end(names[number % len(names)], what)
        elif what == "remove" and names:
            cluster.remove(names[number % len(names)])
        elif what in {"step", "lost status", "lost release"}:
            cluster.step(status=what != "lost status", release=what == "step")
            assert len(cluster.running()) <= parallelism
    cluster.settle()
    assert get_condition(cluster.job, "Complete")
    assert cluster.status["succeeded"] == completions
    if not indexed:
        assert len(cluster.succeeded) == completions


def test_too_many_failures() -> None:
    """Beyond the limit the Job fails, and what runs is stopped and counted as failed."""
    cluster = Cluster(job(completions=4, parallelism=2, backoffLimit=1))
    for _ in range(10):
        cluster.seconds += 700
        cluster.step()
        for name in cluster.running()[:1]:
            cluster.end(name, "Failed")
    assert (get_condition(cluster.job, "Failed") or {})["reason"] == "BackoffLimitExceeded"
    assert cluster.status["active"] == 0
    assert cluster.status["failed"] == cluster.started


def test_failures_are_followed_by_pauses() -> None:
    """Ten seconds, twenty, forty, up to ten minutes; a success forgets them."""

    def ended(phase: str, seconds: float) -> Object:
        made = replaced(pod(phase=phase, created=seconds), [], "status", "conditions")
        return replaced(made, [TRACKING_FINALIZER], "metadata", "finalizers")

    failures = [ended("Failed", 0), ended("Failed", 10)]
    assert backoff_seconds(failures[:1], T0) == 10.0
    assert backoff_seconds(failures, at(15)) == 15.0
    assert backoff_seconds(failures, at(31)) == 0.0
    assert backoff_seconds([*failures, ended("Succeeded", 20)], at(20)) == 0.0
    assert backoff_seconds([ended("Failed", 0) for _ in range(30)], T0) == 600.0


def test_a_deadline_ends_a_job() -> None:
    """A Job that takes too long fails; until then it asks to be looked at in time."""
    cluster = Cluster(job(activeDeadlineSeconds=60))
    assert cluster.step().check_in == 60.0
    cluster.seconds = 61
    for _ in range(4):
        cluster.step()
    assert (get_condition(cluster.job, "Failed") or {})["reason"] == "DeadlineExceeded"


def test_a_suspended_job_rests() -> None:
    """Suspension stops the pods and the clock; resumed, the Job starts anew."""
    cluster = Cluster(job(completions=2, parallelism=2))
    cluster.step()
    cluster.job = replaced(cluster.job, True, "spec", "suspend")
    cluster.step()
    cluster.step()
    assert cluster.running() == []
    assert (get_condition(cluster.job, "Suspended") or {})["status"] == "True"
    assert cluster.status["failed"] == 0
    assert "startTime" not in cluster.status
    cluster.job = replaced(cluster.job, False, "spec", "suspend")
    cluster.step()
    assert cluster.status["startTime"]
    cluster.settle()
    assert cluster.status["succeeded"] == 2


@pytest.mark.parametrize(("minor", "fails"), [(35, True), (36, False)])
def test_the_deadline_of_a_suspended_job_runs_on_up_to_1_35(minor: int, fails: bool) -> None:
    current = job(activeDeadlineSeconds=20)
    for second, suspend in ((0, False), (12, True), (25, False)):
        current = replaced(current, suspend, "spec", "suspend")
        current = replaced(current, plan(current, [], second * 10**9, minor=minor).status, "status")

    assert (get_condition(current, "FailureTarget") is not None) == fails


def test_restarts_in_place_count_as_failures() -> None:
    cluster = Cluster(job(restart="OnFailure", backoffLimit=2))
    cluster.step()
    restarts = [{"restartCount": 3}]
    for name, stored in cluster.pods.items():
        cluster.pods[name] = replaced(stored, restarts, "status", "containerStatuses")
    for _ in range(4):
        cluster.step()
    assert (get_condition(cluster.job, "Failed") or {})["reason"] == "BackoffLimitExceeded"


def test_a_queue_of_work_is_done_when_one_succeeds_and_none_runs() -> None:
    """Without completions no pod is started after the first success, and the others may end."""
    cluster = Cluster(job(completions=None, parallelism=3))
    cluster.step()
    cluster.end("p1", "Succeeded")
    for _ in range(3):
        cluster.step()
    assert cluster.running() == ["p2", "p3"]
    cluster.end("p2", "Succeeded")
    cluster.end("p3", "Succeeded")
    cluster.settle()
    assert (cluster.started, cluster.status["succeeded"]) == (3, 3)


def test_a_cache_that_may_be_behind_proves_nothing() -> None:
    """A pod that is noted but not seen counts only if the cache is new enough."""
    noted = {"uncountedTerminatedPods": {"succeeded": ["x"]}, "succeeded": 1}
    old = replaced(job(completions=5), noted, "status")
    assert plan(old, [], T0, complete=False).status["succeeded"] == 1
    assert plan(old, [], T0, complete=True).status["succeeded"] == 2


@pytest.mark.parametrize("spec", [{}, {"completionMode": "Indexed", "parallelism": 2}])
def test_the_pod_that_became_ready_last_is_stopped_whatever_its_cost(spec: Object) -> None:
    cost = "controller.kubernetes.io/pod-deletion-cost"
    pods = [
        pod(
            f"p{second}",
            ready=True,
            ready_at=second,
            annotations={COMPLETION_INDEX: "0", cost: str(second)},
        )
        for second in (2, 1)
    ]
    assert plan(job(completions=2, **spec), pods, at(1000)).delete == (pods[0],)


def test_a_pod_may_go_on_although_its_index_has_succeeded() -> None:
    wanted = job(completionMode="Indexed", completions=2) | {"status": {"completedIndexes": "0"}}
    assert not plan(wanted, [pod(annotations={COMPLETION_INDEX: "0"})], T0).delete


def test_a_pod_that_the_job_has_stopped_can_still_fail_it() -> None:
    rule = {"action": "FailJob", "onPodConditions": [{"type": "Ready", "status": "False"}]}
    wanted = job(suspend=True, podFailurePolicy={"rules": [rule]})
    assert (
        plan(wanted, [pod(phase="Failed")], T0).status["conditions"][0]["reason"]
        == "PodFailurePolicy"
    )


def test_too_many_successes_are_reported_and_the_final_status_stays() -> None:
    last = plan(job() | {"status": {"succeeded": 2}}, [], T0)
    assert [reason for _, reason, _ in last.notes] == ["TooManySucceededPods"]
    assert plan(job() | {"status": last.status}, [pod()], T0).status == last.status


def test_of_equal_pods_those_with_the_lowest_indexes_are_stopped() -> None:
    pods = [pod(f"p{2 - index}", annotations={COMPLETION_INDEX: str(index)}) for index in (2, 1, 0)]
    assert plan(job(completionMode="Indexed", completions=3), pods, T0).delete == (pods[2], pods[1])


def test_a_deleted_job_releases_a_failed_pod_that_waits_for_its_replacement() -> None:
    wanted = job(completionMode="Indexed", backoffLimitPerIndex=1)
    failed = pod(phase="Failed", annotations={COMPLETION_INDEX: "0"})
    failed["metadata"]["finalizers"] = [TRACKING_FINALIZER]
    assert not plan(wanted, [failed], T0).release
    wanted["metadata"]["deletionTimestamp"] = format_time(T0)
    assert plan(wanted, [failed], T0).release == (failed,)


def test_a_job_with_enough_successes_completes_instead_of_being_suspended() -> None:
    wanted = job(completions=None, suspend=True) | {"status": {"succeeded": 1}}
    step = plan(wanted, [pod("last")], T0)
    assert [condition["type"] for condition in step.status["conditions"]] == ["SuccessCriteriaMet"]
    assert (len(step.delete), step.uncounted, step.notes) == (1, True, ())
