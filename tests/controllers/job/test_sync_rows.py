"""One look at a Job: which pods start and stop, which are counted, and what the status says then.

The table holds the rows of kubernetes pkg/controller/job/job_controller_test.go (Apache License
2.0): `TestControllerSyncJob`, `TestSyncJobPastDeadline`, `TestJobBackoffForOnFailure` and
`TestJobBackoffOnRestartPolicyNever`. A letter stands for a pod: P is pending, R runs, A is ready, T
is being deleted, S has succeeded, F has failed; behind it stands its index, or x for none, or a
plus and how often it was restarted.
"""

import json
from pathlib import Path
from typing import Any, Final

import pytest

from kactors.api.meta import uid_of
from kactors.api.objects import Object, replaced
from kactors.api.times import format_time
from kactors.controllers.job.backoff import Failures
from kactors.controllers.job.decisions import plan
from kactors.controllers.job.indexes import COMPLETION_INDEX
from kactors.controllers.job.tracking import TRACKING_FINALIZER
from tests.controllers.job.test_decisions import job
from tests.controllers.objects import T0, at, pod

TABLE = Path(__file__).parent / "tables" / "sync.jsonl"
ROWS = [json.loads(line) for line in TABLE.read_text().splitlines()]
PHASES: Final = {"P": "Pending", "S": "Succeeded", "F": "Failed"}
LONG_AGO = format_time(at(-(10**6)))


def pod_of(number: int, text: str) -> Object:
    """Return the pod that a letter stands for."""
    letter, (index, _, restarts) = text[0], text[1:].partition("+")
    made = pod(f"p{number}", annotations={COMPLETION_INDEX: index} if index else {})
    made = replaced(made, [TRACKING_FINALIZER], "metadata", "finalizers")
    if letter == "T":
        made = replaced(made, format_time(T0), "metadata", "deletionTimestamp")
    ready = [{"type": "Ready", "status": "True"}] if letter == "A" else []
    ended = [
        {"state": {"terminated": {"finishedAt": LONG_AGO}}, "restartCount": int(restarts or 0)}
    ]
    status = {"phase": PHASES.get(letter, "Running"), "conditions": ready,
              "containerStatuses": ended}  # fmt: skip
    return replaced(made, status, "status")


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row["row"])
def test_a_job_is_brought_one_step_further(row: Any) -> None:
    """The status is written once before pods are let go, and once when they are counted."""
    spec: dict[str, Any] = {"completions": None, **row["spec"]}
    before = dict(row.get("status", {}))
    if started := before.pop("started", False):
        before["startTime"] = format_time(at(0 if started is True else -started))
    one = replaced(job(**spec), before, "status")
    if row.get("deleting"):
        one = replaced(one, format_time(T0), "metadata", "deletionTimestamp")
    pods = [pod_of(*pair) for pair in enumerate(row["pods"].split())]
    acts = "expects" not in row
    failures = Failures(row.get("failures", 0), T0)
    step = plan(one, pods, T0, failures=failures, acts=acts)
    released = {uid_of(pod) for pod in (*step.release, *(step.delete if step.uncounted else ()))}
    left = [
        replaced(pod, [], "metadata", "finalizers") if uid_of(pod) in released else pod
        for pod in pods
    ]
    status = step.status
    if step.release:
        written = replaced(one, step.status, "status")
        status = plan(written, left, T0, complete=False, failures=step.failures, acts=acts).status

    expected = dict(row["expected"])
    made = {"create": step.create, "delete": len(step.delete), "released": len(released)}
    assert made == {name: expected.pop(name, 0) for name in made}
    assert list(step.indexes) == expected.pop("indexes", [])
    last = (status.get("conditions") or [None])[-1]
    said = "" if last is None else f"{last['type']}={last['status']} {last['reason']}"
    assert said == expected.pop("condition", "")
    counts = ("active", "ready", "succeeded", "failed")
    wanted = {**dict.fromkeys(counts, 0), **expected}
    assert {name: status.get(name, 0) for name in wanted} == wanted
