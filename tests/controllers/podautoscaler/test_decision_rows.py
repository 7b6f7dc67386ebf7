"""Autoscalers decide their target's size and their conditions by upstream's rows.

The table holds the rows of kubernetes pkg/controller/podautoscaler/horizontal_test.go (Apache
License 2.0), without those for the feature gate ``HPAScaleToZero``, and for metrics of unknown
types, which validation refuses.
"""

import json
from pathlib import Path
from typing import Any, Final

import pytest

from kactors.api.errors import Conflict, ServiceUnavailable
from kactors.api.features import enabled
from kactors.api.labels import LabelSelector
from kactors.api.meta import key_of
from kactors.api.objects import Object
from kactors.controllers.podautoscaler import scaling_rules
from kactors.controllers.podautoscaler.controller import HorizontalPodAutoscalerController
from kactors.controllers.podautoscaler.replica_calculator import MetricsError, PodMetric
from kactors.controllers.podautoscaler.scaling_rules import ScaleEvent, ScalingHistory
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import at, make
from tests.controllers.podautoscaler.test_replica_rows import pods_of

TABLE = Path(__file__).parent / "tables" / "decisions.jsonl"
ROWS = [json.loads(line) for line in TABLE.read_text().splitlines()]
NOW: Final = at(0)
MINUTE: Final = 60 * 10**9


class Surroundings:
    """All that a controller asks, for one row of the table: the target, the metrics, the rest."""

    def __init__(self, row: Any) -> None:
        self.row = row
        self.levels: list[int] = row["levels"]
        self.autoscaler: Object = {}
        self.version = 0
        states = row["pods"] if isinstance(row["pods"], list) else ["Running"] * row["pods"]
        self.pods = pods_of({"requests": ["500m"] * len(states), **row, "pods": states})
        for pod in self.pods:
            pod["metadata"]["labels"] = {"name": "test-pod", **row.get("labels", {})}
            (ready,) = pod["status"]["conditions"]
            ready["lastTransitionTime"] = pod["status"]["startTime"]

    def _may_fail(self, what: str) -> None:
        if self.row.get("fails") == what:
            raise MetricsError(what) if what in {"external", "object"} else ServiceUnavailable(what)

    def resource(self, *_: Any) -> "Surroundings":
        """Return a client for the target."""
        return self

    find_in_any_version = resource
    names = None

    def get_by_key(self, key: str) -> Object | None:
        """Return the autoscaler."""
        return None if key == self.row.get("deleted") else self.autoscaler

    def event(self, *_: Any) -> None:
        """Forget an event."""

    def list(self, *_: Any) -> list[Object]:
        """Return the pods."""
        return self.pods

    async def get_scale(self, name: str, _: str) -> Object:
        """Return the scale of the target."""
        self._may_fail("get_scale")
        self._may_fail(f"get_scale of version {self.version}")
        wanted, present = self.row["replicas"]
        selector = self.row.get("selector", "name=test-pod")
        metadata = {"name": name, "resourceVersion": str(self.version)}
        return {"metadata": metadata, "spec": {"replicas": wanted},
                "status": {"replicas": present, "selector": selector}}  # fmt: skip

    async def update_scale(self, scale: Object) -> None:
        """Take the new size, unless another writer has come first."""
        self._may_fail("update_scale")
        if self.version < self.row.get("conflicts", 0):
            self.version += 1
        if scale["metadata"]["resourceVersion"] != str(self.version):
            raise Conflict("deployments", "web", "the object has been modified")

    # -- metrics ---------------------------------------------------------------------------------

    async def used(self, resource: str, *more: Any) -> dict[str, PodMetric]:
        """Return what pods use; half of it is each container's."""
        share = 2 if more[-1] else 1
        size = 2**20 * 1000 if resource == "memory" else 0
        return {name: PodMetric((size or metric.value) // share, NOW, MINUTE)
                for name, metric in self.of_pods().items()}  # fmt: skip

    def of_pods(self, *_: Any) -> dict[str, PodMetric]:
        """Return numbers of pods."""
        if not self.levels:
            raise MetricsError("no metrics returned")
        return {f"test-pod-{place}": PodMetric(level) for place, level in enumerate(self.levels)}

    async def of_object(self, *_: Any) -> int:
        """Return the number of an object."""
        self._may_fail("object")
        return self.levels[0]

    def external(self, *_: Any) -> int:
        """Return the sum of external numbers."""
        self._may_fail("external")
        return sum(self.levels)


class Controller(HorizontalPodAutoscalerController):
    """Looks once, without a cluster."""

    def __init__(self, row: Any, autoscaler: Object, minor: int = 36) -> None:
        self._minor = minor
        around: Any = Surroundings(row)
        self.pods = self.kinds = self.client = self.metrics = self.recorder = around
        self.autoscalers = around
        around.autoscaler = autoscaler
        self._histories, self._selectors, self._generations = {}, {}, {}
        if "recent" in row:
            changes = [ScaleEvent(size, NOW + minutes * MINUTE) for size, minutes in row["recent"]]
            self._histories[key_of(autoscaler)] = ScalingHistory(changes)
        if "rival" in row:
            self._selectors["default/rival"] = LabelSelector.parse(row["rival"])

    def has_feature(self, feature: str) -> bool:
        """Follow the release of the rows."""
        return enabled(feature, self._minor)

    def now_ns(self) -> int:
        """Return the same time always."""
        return NOW

    async def write_status(
        self, resource: str, obj: Object, status: Object, *, over_changes: bool = False
    ) -> Object:
        """Keep the status."""
        del resource, over_changes
        obj["status"] = status
        return obj


def autoscaler_of(row: Any) -> Object:
    """Return the autoscaler of a row."""
    least, most = row["limits"]
    share = {"type": "Utilization", "averageUtilization": row.get("cpu")}
    own = [{"type": "Resource", "resource": {"name": "cpu", "target": share}}]
    spec = {"minReplicas": least, "maxReplicas": most, "behavior": row.get("behavior"),
            "metrics": own[: "cpu" in row] + row.get("metrics", []),
            "scaleTargetRef": {"kind": "Deployment", "name": "web"}}  # fmt: skip
    status = {"desiredReplicas": row["replicas"][0]}
    return make("autoscaling/v2", "HorizontalPodAutoscaler", "hpa", spec=spec, status=status)


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row["row"])
def test_an_autoscaler_says_what_it_does(row: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """In upstream's tests a target may grow by eight times at once."""
    monkeypatch.setattr(scaling_rules, "_FACTOR", 8)
    autoscaler = autoscaler_of(row)
    look = Controller(row, autoscaler).reconcile("default/hpa")
    with pytest.raises(StopIteration):
        look.send(None)
    status = autoscaler["status"]
    said = [
        f"{condition['type']} {condition['status']} {condition['reason']}"
        for condition in status["conditions"]
    ]
    assert [status["desiredReplicas"], *said] == row["expected"]


@pytest.mark.parametrize(("minor", "wanted"), [(36, 0), (37, 1)])
def test_an_autoscaler_returns_from_its_own_zero(minor: int, wanted: int) -> None:
    (down,) = [row for row in ROWS if row["row"] == "TestScaleDownToZeroCMObject"]
    autoscaler = autoscaler_of(down)
    for row in (down, {**down, "replicas": [0, 0], "pods": [], "levels": [20000]}):
        with pytest.raises(StopIteration):
            Controller(row, autoscaler, minor).reconcile("default/hpa").send(None)
    assert autoscaler["status"]["desiredReplicas"] == wanted


def status_after(*names: str) -> Any:
    """Return the status for the first of some rows, with the metrics of all of them."""
    rows = [row for name in names for row in ROWS if row["row"] == name]
    metrics = [metric for row in rows for metric in row.get("metrics", ())]
    autoscaler = autoscaler_of(rows[0] | {"metrics": metrics})
    with pytest.raises(StopIteration):
        Controller(rows[0], autoscaler).reconcile("default/hpa").send(None)
    return autoscaler["status"]


def test_an_autoscaler_that_fails_to_scale_still_reports_what_it_has_measured() -> None:
    status = status_after("TestConditionFailedUpdateScale")
    assert status["currentReplicas"] == 3
    assert status["currentMetrics"][0]["resource"]["current"]["averageValue"] == "150m"


def test_the_last_metric_is_named_if_all_ask_for_zero() -> None:
    status = status_after("TestScaleDownToZeroCMObject", "TestScaleDownToZeroCMExternal")
    assert "from external metric qps" in status["conditions"][1]["message"]


@pytest.mark.parametrize(
    ("conflicts", "fails", "reason"),
    [
        (4, "", "SucceededRescale"),
        (5, "", "FailedUpdateScale"),
        (2, "get_scale of version 1", "SucceededRescale"),
    ],
)
def test_an_autoscaler_tries_five_times_to_scale_a_target_that_changes(
    conflicts: int, fails: str, reason: str
) -> None:
    (row,) = [row for row in ROWS if row["row"] == "TestConditionFailedUpdateScale"]
    autoscaler = autoscaler_of(row)
    controller = Controller(row | {"conflicts": conflicts, "fails": fails}, autoscaler)
    with ControlPlane() as plane:
        plane.call(lambda _: controller.reconcile("default/hpa"))
    assert autoscaler["status"]["conditions"][0]["reason"] == reason


def object_metric(**target: str) -> Object:
    """Return the part of a row for a metric of a Service."""
    source = {"metric": {"name": "qps"}, "describedObject": {"kind": "Service", "name": "web"}}
    return {"metrics": [{"type": "Object", "object": source | {"target": target}}]}


@pytest.mark.parametrize(
    ("more", "replicas", "reason"),
    [
        ({"rival": "name=test-pod"}, 2, "AmbiguousSelector"),
        ({"rival": "name=test-pod", "deleted": "default/rival"}, 4, "ValidMetricFound"),
        (object_metric(type="Value", value="10", averageValue="10"), 4, "ValidMetricFound"),
        (object_metric(type="Value", averageValue="5"), 2, "FailedGetObjectMetric"),
        (object_metric(type="AverageValue", value="5"), 2, "FailedGetObjectMetric"),
    ],
)
def test_only_existing_rivals_and_the_named_type_of_target_count(
    more: Object, replicas: int, reason: str
) -> None:
    row = {"limits": [1, 9], "replicas": [2, 2], "pods": 2, "levels": [20_000]}
    row |= object_metric(type="Value", value="10") | more
    autoscaler = autoscaler_of(row)
    with pytest.raises(StopIteration):
        Controller(row, autoscaler).reconcile("default/hpa").send(None)
    status = autoscaler["status"]
    assert (status["desiredReplicas"], status["conditions"][1]["reason"]) == (replicas, reason)
