"""The statuses of containers of which the runtime knows all, something or nothing.

The table holds the rows of kubernetes pkg/kubelet/kubelet_pods_test.go (Apache License 2.0),
`TestConvertToAPIContainerStatuses`.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.node.pods.container_status import RESTARTING_ALL, Waiting, container_status
from kactors.node.pods.containers import PodRuntime
from tests.node.pods.runtime_view import start

TABLE = Path(__file__).parent / "tables" / "container_statuses.jsonl"
ROWS = [json.loads(line) for line in TABLE.read_text().splitlines()]


def brief(state: Object | None, *, reasons: bool) -> Object:
    """Return what a table says of a state; the reasons of plain ends are the runtime's."""
    return {
        kind: {
            key: value
            for key, value in state.items()
            if value and (key in {"exitCode", "message"} or (reasons and key == "reason"))
        }
        for kind, state in (state or {}).items()
    }


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row["row"])
def test_nothing_is_forgotten_that_was_reported(row: Any) -> None:
    """What ran and is gone was lost; what had ended has ended."""
    spec: Object = row["spec"]
    metadata = {"deletionTimestamp": "2024-01-01T00:00:00Z"} if row.get("deleted") else {}
    pod = {"metadata": metadata, "spec": spec}
    attempt = row.get("attempt", 0)
    starts = [start(name, attempt, exit_code=code) for name, code in row["runtime"].items()]
    init: list[Object] = spec.get("initContainers", [])
    default = Waiting("PodInitializing" if init else "ContainerCreating")
    waiting = {"": RESTARTING_ALL if row.get("restarting") else default}
    old = {status["name"]: status for status in row["old"]}
    for container, expected in zip(init or spec["containers"], row["expected"], strict=True):
        found = container_status(pod, container, PodRuntime.of([], starts), {}, old, waiting)
        reasons = container["name"] not in row["runtime"]
        assert brief(found["state"], reasons=reasons) == brief(expected["state"], reasons=reasons)
        last = expected.get("lastState")
        assert brief(found["lastState"], reasons=True) == brief(last, reasons=True)
        assert found["restartCount"] == expected.get("restartCount", 0)
