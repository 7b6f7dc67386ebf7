"""The conditions of a pod, from its phase and its container statuses.

The table holds the rows of kubernetes pkg/kubelet/status/generate_test.go (Apache License 2.0) in
which all containers have a status, as they do here; the rows below are those of
status_manager_test.go, `TestMergePodStatus`.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from kactors.api.features import MINOR
from kactors.api.meta import get_condition
from kactors.api.objects import Object
from kactors.node.pods.conditions import pod_conditions
from kactors.node.pods.containers import PodRuntime
from kactors.node.pods.status import PodFailure, generate_pod_status
from tests.node.objects import EPOCH_NS, pod
from tests.node.pods.runtime_view import start, view

TABLE = Path(__file__).parent / "tables" / "conditions.jsonl"
ROWS = [json.loads(line) for line in TABLE.read_text().splitlines()]


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row["row"])
def test_conditions_follow_from_the_states_of_containers(row: Any) -> None:
    spec: Object = {"containers": [], **row["spec"]}
    said = {status["name"]: status for status in row["statuses"]}

    def statuses(kind: str) -> list[Object]:
        empty: Object = {"ready": False, "state": {"waiting": {}}, "lastState": {}}
        return [{**empty, "name": container["name"], **said.get(container["name"], {})}
                for container in spec.get(kind, ())]  # fmt: skip

    status = {
        "phase": row["phase"],
        "initContainerStatuses": statuses("initContainers"),
        "containerStatuses": statuses("containers"),
    }
    old = {"conditions": row["conditions"]}
    found = pod_conditions({"metadata": {}, "spec": spec}, status, PodRuntime(), old, "now", MINOR)
    kind, *expected = row["expected"]
    condition = get_condition({"status": {"conditions": found}}, kind) or {}
    assert [condition.get(key, "") for key in ("status", "reason", "message")] == expected


@pytest.mark.parametrize(
    ("before", "fails", "runs", "phase", "disruption", "ready"),
    [
        ("", False, True, "Running", "", "True"),
        ("", True, False, "Failed", "TerminationByKubelet", "False"),
        ("", True, True, "Running", "", "True"),
        ("TerminationByKubelet", False, True, "Running", "TerminationByKubelet", "True"),
        ("EvictedByEvictionAPI", True, False, "Failed", "TerminationByKubelet", "False"),
        ("EvictedByEvictionAPI", True, True, "Running", "EvictedByEvictionAPI", "True"),
    ],
)
def test_a_pod_fails_for_its_node_when_its_containers_have_ended(
    before: str, fails: bool, runs: bool, phase: str, disruption: str, ready: str
) -> None:
    """Until then it says nothing of it; conditions of others stay."""
    feature = {"type": "example.com/feature", "status": "True"}
    target = {"type": "DisruptionTarget", "status": "True", "reason": before}
    old: Object = {"phase": "Running", "conditions": [feature, *([target] if before else [])]}
    why = PodFailure("Evicted", "The node was low.", disruption=True) if fails else None
    one = pod(metadata={"generation": 3})
    runtime = view(start("main", exit_code=None if runs else 137))
    found = generate_pod_status(one, runtime, {}, old=old, now_ns=EPOCH_NS, host_ip="1.2.3.4",
                                failure=why)  # fmt: skip

    def condition(kind: str) -> Object:
        return get_condition({"status": found}, kind) or {}

    assert found["phase"] == phase
    assert condition("DisruptionTarget").get("reason", "") == disruption
    assert (condition("Ready")["status"], condition("Ready")["observedGeneration"]) == (ready, 3)
    assert condition("example.com/feature") == feature
