"""An autoscaler's limits, by upstream's rows.

The table holds those of ``TestScalingWithRules``, ``TestNormalizeDesiredReplicas`` and
``TestNormalizeDesiredReplicasWithBehavior`` in kubernetes
pkg/controller/podautoscaler/horizontal_test.go (Apache License 2.0). What was ``added``,
``removed`` or recommended stands there with the seconds since then.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from kactors.api.kinds.autoscaling import HORIZONTAL_POD_AUTOSCALER
from kactors.controllers.podautoscaler.scaling_rules import (
    ScaleEvent,
    ScalingHistory,
    limited,
    limited_by_behavior,
)
from tests.controllers.objects import at

TABLE = Path(__file__).parent / "tables" / "limits.jsonl"
ROWS = [json.loads(line) for line in TABLE.read_text().splitlines()]


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row["row"])
def test_an_autoscaler_goes_as_far_as_upstreams(row: Any) -> None:
    """By its policies, its windows, and what it did a short while ago."""
    now = at(0)
    history = ScalingHistory(*([ScaleEvent(size, now - ago * 10**9) for size, ago in row.get(name,
        ())]
                        for name in ("recent", "added", "removed")))  # fmt: skip
    current, desired, expected = row["current"], row["desired"], row["expected"]
    least, most = row.get("limits", (0, 1000))
    if "recent" in row and "windows" not in row:
        assert [limited(history, current, desired, least, most, now).replicas] == expected
        return
    behavior: Any = {name: row[key] for name, key in (("scaleUp", "up"), ("scaleDown", "down"))
                     if key in row}  # fmt: skip
    if "windows" in row:
        up, down = row["windows"]
        behavior = {"scaleUp": {"stabilizationWindowSeconds": up},
                    "scaleDown": {"stabilizationWindowSeconds": down}}  # fmt: skip
    else:
        HORIZONTAL_POD_AUTOSCALER.strategy.default({"spec": {"behavior": behavior}})
    found = limited_by_behavior(behavior, history, current, desired, least, most, now)
    assert [found.replicas, found.limit][: len(expected)] == expected
