"""Policies of Jobs: for failures, for successes, and limits for each index.

The table holds the rows of kubernetes pkg/controller/job/job_controller_test.go (Apache License
2.0), `TestSyncJobWithJobPodFailurePolicy`, `TestSyncJobWithJobSuccessPolicy` and
`TestSyncJobWithJobBackoffLimitPerIndex`. A pod has its phase, its index and the failures before it.
"""

import json
from pathlib import Path
from typing import Any, Final

import pytest

from kactors.api.meta import uid_of
from kactors.api.objects import Object, replaced
from kactors.api.times import format_time
from kactors.controllers.job.decisions import plan
from kactors.controllers.job.indexes import COMPLETION_INDEX
from kactors.controllers.job.tracking import TRACKING_FINALIZER
from tests.controllers.job.test_decisions import job
from tests.controllers.objects import T0, at, pod

TABLE = Path(__file__).parent / "tables" / "policies.jsonl"
ROWS = [json.loads(line) for line in TABLE.read_text().splitlines()]
LONG_AGO = format_time(at(-(10**6)))
DELETED: Final = {"deleted": format_time(at(-3600)), "deleting": format_time(T0)}
ANNOTATIONS: Final = {
    "#": COMPLETION_INDEX,
    "counted=": "batch.kubernetes.io/job-index-failure-count",
    "ignored=": "batch.kubernetes.io/job-index-ignored-failure-count",
}


def pod_of(number: int, row: Any) -> Object:
    """Return the pod of a row."""
    phase, *words = row["is"].split()
    annotations = {
        name: word.removeprefix(beginning)
        for word in words
        for beginning, name in ANNOTATIONS.items()
        if word.startswith(beginning)
    }
    made = pod(f"mypod-{number}", annotations=annotations, created=-(10**7))
    for word in DELETED.keys() & words:
        made = replaced(made, DELETED[word], "metadata", "deletionTimestamp")
    if "untracked" not in words:
        made = replaced(made, [TRACKING_FINALIZER], "metadata", "finalizers")
    return replaced(made, {"phase": phase, **row.get("status", {})}, "status")


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row["row"])
def test_policies_decide_on_the_end_of_a_job(row: Any) -> None:
    row = json.loads(json.dumps(row).replace("LONGAGO", LONG_AGO))
    made = job(restart=row.get("restartPolicy", "Never"), **{"completions": None, **row["spec"]})
    one = replaced(made, row.get("status", {}), "status")
    pods = [pod_of(*pair) for pair in enumerate(row["pods"])]
    step = plan(one, pods, T0)
    status = step.status
    if step.release:
        released = {uid_of(pod) for pod in step.release}
        left = [
            replaced(pod, [], "metadata", "finalizers") if uid_of(pod) in released else pod
            for pod in pods
        ]
        written = replaced(one, step.status, "status")
        status = plan(written, left, T0, complete=False, failures=step.failures).status
    expected = dict(row["expected"])
    last = (status.get("conditions") or [None])[-1]
    said = None if last is None else [last[name] for name in ("type", "reason", "message")]
    assert said == expected.pop("condition", None)
    wanted = {"active": 0, "succeeded": 0, "failed": 0, **expected}
    assert {name: status.get(name, 0) for name in wanted} == wanted
