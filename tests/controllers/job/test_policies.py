"""Tests of what failures and successes mean to a Job: its policies, and limits for each index."""

from typing import Any

import pytest

from kactors.api.meta import get_condition, name_of
from kactors.api.objects import Object, replaced
from kactors.controllers.job.backoff import next_failure_counts
from kactors.controllers.job.controller import pod_template
from kactors.controllers.job.decisions import is_finished, plan
from kactors.controllers.job.indexes import COMPLETION_INDEX, match_success_policy, parse_indexes
from kactors.controllers.job.pod_failure_policy import match_pod_failure_policy
from kactors.controllers.job.tracking import TRACKING_FINALIZER
from tests.controllers.job.test_decisions import Cluster, job
from tests.controllers.objects import at, pod

FAILURES = "batch.kubernetes.io/job-index-failure-count"
IGNORED = "batch.kubernetes.io/job-index-ignored-failure-count"


def exited(code: int, name: str = "main", key: str = "containerStatuses") -> Object:
    """Return a failed pod of which one container has ended with a code."""
    ended = {"name": name, "state": {"terminated": {"exitCode": code}}}
    return replaced(pod("p", phase="Failed"), [ended], "status", key)


def disrupted(status: str = "True") -> Object:
    """Return a failed pod with the condition of a disruption."""
    condition = {"type": "DisruptionTarget", "status": status}
    return replaced(pod("p", phase="Failed"), [condition], "status", "conditions")


def codes(action: str, operator: str, *values: int, container: str | None = None) -> Object:
    """Return a rule about exit codes."""
    wanted: Object = {"operator": operator, "values": list(values)}
    if container is not None:
        wanted["containerName"] = container
    return {"action": action, "onExitCodes": wanted}


def conditions(action: str, status: str = "True") -> Object:
    """Return a rule about the condition of a disruption."""
    return {"action": action, "onPodConditions": [{"type": "DisruptionTarget", "status": status}]}


MISMATCH = codes("FailJob", "In", 1)


@pytest.mark.parametrize(
    ("rules", "failed", "action", "counts"),
    [
        ([], exited(1), "", True),
        ([codes("FailJob", "In", 42)], exited(42), "FailJob", True),
        ([codes("FailJob", "In", 42)], exited(43), "", True),
        ([codes("FailJob", "NotIn", 42)], exited(43), "FailJob", True),
        ([codes("FailJob", "NotIn", 42)], exited(42), "", True),
        ([codes("FailJob", "NotIn", 42)], exited(0), "", True),
        ([codes("Ignore", "In", 2, container="main")], exited(2), "Ignore", False),
        ([codes("Ignore", "In", 2, container="other")], exited(2), "", True),
        ([codes("Count", "In", 2)], exited(2, key="initContainerStatuses"), "Count", True),
        ([codes("FailIndex", "In", 2), codes("FailJob", "In", 2)], exited(2), "FailIndex", True),
        ([MISMATCH, conditions("Ignore")], disrupted(), "Ignore", False),
        ([conditions("Ignore")], disrupted("False"), "", True),
        ([conditions("Ignore", "False")], disrupted("False"), "Ignore", False),
        ([conditions("FailJob")], disrupted(), "FailJob", True),
    ],
)
def test_the_first_rule_that_matches_decides(
    rules: list[Object], failed: Object, action: str, counts: bool
) -> None:
    """Exit code 0 is no failure, and a container may be named."""
    verdict = match_pod_failure_policy(job(podFailurePolicy={"rules": rules}), failed)
    assert (verdict.action, verdict.counts) == (action, counts)


def test_a_failure_that_ends_the_job_says_which_rule_it_met() -> None:
    """The texts are upstream's."""
    by_code = match_pod_failure_policy(
        job(podFailurePolicy={"rules": [MISMATCH, codes("FailJob", "In", 42)]}), exited(42)
    )
    assert by_code.message == (
        "Container main for pod default/p failed with exit code 42 matching FailJob rule at index 1"
    )
    by_condition = match_pod_failure_policy(
        job(podFailurePolicy={"rules": [conditions("FailJob")]}), disrupted()
    )
    assert by_condition.message == (
        "Pod default/p has condition DisruptionTarget matching FailJob rule at index 0"
    )


@pytest.mark.parametrize(
    ("rule", "succeeded", "met"),
    [
        ({"succeededCount": 2}, {0, 3}, True),
        ({"succeededCount": 2}, {0}, False),
        ({"succeededIndexes": "0-2"}, {0, 1, 2, 3}, True),
        ({"succeededIndexes": "0-2"}, {0, 2, 3}, False),
        ({"succeededIndexes": "0-2", "succeededCount": 1}, {2}, True),
        ({"succeededIndexes": "0-2", "succeededCount": 1}, {3}, False),
        ({"succeededIndexes": "3,9"}, {3}, True),  # there are five, so 9 is none
        ({"succeededIndexes": "7"}, {3}, False),
        ({"succeededCount": 0}, set(), False),
    ],
)
def test_some_indexes_can_be_enough(rule: Object, succeeded: set[int], met: bool) -> None:
    """A rule names indexes, or how many, or how many of some."""
    rules = [{"succeededIndexes": "4", "succeededCount": 1}, rule]
    indexed = job(completions=5, completionMode="Indexed", successPolicy={"rules": rules})
    found = match_success_policy(indexed, succeeded)
    assert found == ("Matched rules at index 1" if met else "")


@pytest.mark.parametrize(
    ("succeeded", "indexes", "count", "met"),
    [
        ("0", "invalid-form", None, False),
        ("0-2,4-7", "0-2", None, True),
        ("0-2", "3", None, False),
        ("0-2", None, 2, True),
        ("0-2", None, 4, False),
        ("0-2,4-7", "3-6", 2, True),
        ("0-2,6-7", "3-6", 2, False),
        ("1-9", "2-4,6-8", None, True),
        ("2-4,6-9", "2-4,6-9", None, True),
        ("2-5,7-15", "2-4,8-12", None, True),  # there are ten, so the rule ends at 9
        ("1-3", "", None, False),
        ("", "", None, False),
        ("1-3,5-7", "10-12,14-16", None, False),
        ("2-4,6-8", "1-3,5-7", None, False),
        ("2-4,6-8", "1-3,5-7", 4, True),
        ("1-3,5-7", "2-4,6-9", None, False),
        ("1-3,5-7", "2-4,6-9", 4, True),
        ("1-3,7-8", "0-4,6-9", None, False),
        ("1-3,7-8", "0-4,6-9", 5, True),
        ("1-3,5-9", "0-6,8-9", None, False),
        ("1-3,5-9", "0-6,8-9", 7, True),
        ("1-5,7-10", "0-5,7-9", None, False),
        ("1-5,7-10", "0-5,7-9", 8, True),
        ("1-10", "0-3,6-9", None, False),
        ("1-10", "0-3,6-9", 7, True),
    ],
)
def test_upstreams_rows_of_the_success_policy(
    succeeded: str, indexes: str | None, count: int | None, *, met: bool
) -> None:
    """Those of ``matchSuccessPolicy``, for a Job of ten indexes."""
    rule: Object = {}
    if indexes is not None:
        rule["succeededIndexes"] = indexes
    if count is not None:
        rule["succeededCount"] = count
    indexed = job(completions=10, completionMode="Indexed", successPolicy={"rules": [rule]})
    found = match_success_policy(indexed, parse_indexes(succeeded))
    assert found == ("Matched rules at index 0" if met else "")


@pytest.mark.parametrize(
    ("before", "rules", "expected"),
    [
        (None, [], ("0", None)),
        (("0", None), [], ("1", None)),
        (("3", None), [], ("4", None)),
        (("3", None), [conditions("Ignore")], ("3", "1")),
        (("xyz", None), [], ("1", None)),
        (("-1", None), [], ("1", None)),
        ((str(2**31), None), [], ("1", None)),
    ],
)
def test_a_replacement_counts_the_failures_of_its_index(
    before: tuple[str, str | None] | None, rules: list[Object], expected: tuple[str, str | None]
) -> None:
    """Upstream's rows of ``getNewIndexFailureCounts`` and ``getIndexFailureCount``."""
    limited = job(backoffLimitPerIndex=1, podFailurePolicy={"rules": rules})
    failed = before and replaced(disrupted(), {FAILURES: before[0]}, "metadata", "annotations")
    found = next_failure_counts(limited, failed)
    assert (found.get(FAILURES), found.get(IGNORED)) == expected


class IndexedCluster(Cluster):
    """Gives new pods the annotations and labels that the controller gives them."""

    def step(self, **writes: bool) -> Any:
        """Make a plan and carry it out."""
        made = super().step(**writes)
        for number, index in enumerate(made.indexes):
            name = f"p{self.started - len(made.indexes) + 1 + number}"
            template = pod_template(self.job, index, made.replaces.get(index))
            metadata = {**self.pods[name]["metadata"], **template["metadata"]}
            self.pods[name] = replaced(self.pods[name], metadata, "metadata")
        return made

    def indexes_running(self) -> list[str]:
        """Return which indexes have active pods."""
        return sorted(
            self.pods[name]["metadata"]["annotations"][COMPLETION_INDEX] for name in self.running()
        )


def test_each_index_has_its_own_failures() -> None:
    """An index is tried again as often as it may fail; the others go on, and the Job has failed."""
    cluster = IndexedCluster(
        job(
            completions=3,
            parallelism=3,
            completionMode="Indexed",
            backoffLimitPerIndex=1,
            backoffLimit=2**31 - 1,
        )
    )
    cluster.step()
    assert cluster.indexes_running() == ["0", "1", "2"]
    cluster.end("p1", "Failed")
    cluster.end("p2", "Succeeded")
    pause = cluster.step().check_in
    assert pause == 10.0
    assert cluster.pods["p1"]["metadata"]["finalizers"] == [TRACKING_FINALIZER]
    cluster.seconds += 10
    cluster.step()
    assert cluster.pods["p4"]["metadata"]["annotations"] == {
        COMPLETION_INDEX: "0",
        "batch.kubernetes.io/job-index-failure-count": "1",
    }
    cluster.step()
    assert cluster.pods["p1"]["metadata"]["finalizers"] == []
    cluster.end("p4", "Failed")
    cluster.end("p3", "Succeeded")
    for _ in range(4):
        cluster.seconds += 100
        cluster.step()
    assert (get_condition(cluster.job, "Failed") or {})["reason"] == "FailedIndexes"
    assert (cluster.status["failedIndexes"], cluster.status["completedIndexes"]) == ("0", "1,2")
    assert (cluster.started, cluster.status["failed"]) == (4, 2)


def test_too_many_failed_indexes_end_a_job() -> None:
    """Running pods are stopped."""
    cluster = IndexedCluster(
        job(
            completions=5,
            parallelism=2,
            completionMode="Indexed",
            backoffLimitPerIndex=0,
            maxFailedIndexes=1,
            backoffLimit=2**31 - 1,
        )
    )
    while not is_finished(cluster.job):
        cluster.step()
        for name in cluster.running()[:1]:
            cluster.end(name, "Failed")
        assert cluster.started < 6
    assert (get_condition(cluster.job, "Failed") or {})["reason"] == "MaxFailedIndexesExceeded"
    assert cluster.running() == []


def test_ignored_failures_are_counted_apart() -> None:
    ignoring = job(podFailurePolicy={"rules": [conditions("Ignore")]}, backoffLimitPerIndex=1)
    assert next_failure_counts(ignoring, None) == {
        "batch.kubernetes.io/job-index-failure-count": "0"
    }
    assert next_failure_counts(ignoring, disrupted()) == {
        "batch.kubernetes.io/job-index-failure-count": "0",
        "batch.kubernetes.io/job-index-ignored-failure-count": "1",
    }


def test_a_disruption_that_is_ignored_costs_no_limit() -> None:
    """A Job that may not fail once goes on, when the pod has ended."""
    cluster = Cluster(job(backoffLimit=0, podFailurePolicy={"rules": [conditions("Ignore")]}))
    cluster.step()
    cluster.pods["p1"] = replaced(
        cluster.pods["p1"], [{"type": "DisruptionTarget", "status": "True"}], "status", "conditions"
    )
    cluster.remove("p1")
    cluster.seconds += 60
    cluster.step()
    assert cluster.started == 1, "its end is waited for"
    cluster.end("p1", "Failed")
    cluster.settle()
    assert (cluster.status["succeeded"], cluster.status["failed"]) == (1, 0)


def test_what_the_job_itself_stops_has_not_failed() -> None:
    """A Job that may not fail once can be suspended, or be given less parallelism."""
    cluster = Cluster(job(completions=4, parallelism=4, backoffLimit=0))
    cluster.step()
    cluster.job = replaced(cluster.job, 2, "spec", "parallelism")
    fewer = cluster.step()
    assert (len(fewer.delete), fewer.uncounted) == (2, True)
    cluster.job = replaced(cluster.job, True, "spec", "suspend")
    assert cluster.step().uncounted
    cluster.job = replaced(cluster.job, False, "spec", "suspend")
    cluster.settle()
    assert (cluster.status["succeeded"], cluster.status["failed"]) == (4, 0)


@pytest.mark.parametrize(
    ("limit", "restarts", "fails"), [(0, 0, False), (0, 1, True), (3, 2, False), (3, 3, True)]
)
def test_restarts_in_place_reach_the_limit(limit: int, restarts: int, fails: bool) -> None:
    """As many restarts as the limit says are one too many."""
    running = replaced(
        pod("p", phase="Running"), [{"restartCount": restarts}], "status", "containerStatuses"
    )
    found = plan(job(restart="OnFailure", backoffLimit=limit), [running], at(1)).status
    assert [condition["type"] for condition in found.get("conditions", ())] == [
        "FailureTarget"
    ] * fails


def test_an_indexed_pod_is_called_after_its_index() -> None:
    indexed = job(completions=2, completionMode="Indexed")
    template = pod_template(
        replaced(indexed, [{"name": "a"}], "spec", "template", "spec", "containers"), 1
    )
    (variable,) = template["spec"]["containers"][0]["env"]
    assert variable["name"] == "JOB_COMPLETION_INDEX"
    assert template["spec"]["hostname"] == f"{name_of(indexed)}-1"
    assert template["metadata"]["labels"][COMPLETION_INDEX] == "1"
