"""Tests of the replicas that measurements ask for; the rows are upstream's rules, one by one.

Source: kubernetes pkg/controller/podautoscaler/replica_calculator_test.go.
"""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.controllers.podautoscaler.metrics import pod_usage
from kactors.controllers.podautoscaler.replica_calculator import (
    MetricsError,
    PodMetric,
    PodsByReadiness,
    Proposal,
    Tolerances,
    average_replicas,
    group_pods,
    ratio_replicas,
    requests_of,
    usage_replicas,
    utilization_replicas,
)
from tests.controllers.objects import at, pod

NOW = at(1000)


def web(name: str, *, ready: bool = True, phase: str = "Running", since: int = 0,
        **more: Any) -> Object:  # fmt: skip
    """Return a pod that was started at the beginning and changed its readiness ``since``."""
    text = f"2023-11-14T22:{13 + since // 60}:{20 + since % 60:02}Z"
    condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": text}
    status = {"phase": phase, "startTime": "2023-11-14T22:13:20Z", "conditions": [condition]}
    return {**pod(name), "status": status, **more}


def utilization(
    current: int, used: list[int | None], target: int, *, unready: int = 0, request: int = 1000
) -> Proposal:
    """Return what pods ask for that use so much; ``None`` is a missing measurement."""
    names = [f"p{place}" for place in range(len(used))]
    metrics = {name: PodMetric(amount) for name, amount in zip(names, used, strict=True)
               if amount is not None}  # fmt: skip
    missing = tuple(name for name in names if name not in metrics)
    groups = PodsByReadiness(len(metrics) - unready, tuple(names[:unready]), missing, ())
    requests = dict.fromkeys(names, request)
    return utilization_replicas(current, target, Tolerances(), metrics, requests, groups)


@pytest.mark.parametrize(
    ("current", "used", "target", "unready", "replicas"),
    [
        (3, [300, 500, 700], 30, 0, 5),  # more is used than wanted
        (5, [100, 300, 500, 250, 250], 50, 0, 3),  # less
        (3, [1010, 1030, 1020], 100, 0, 3),  # nearly as much as wanted
        (4, [400, 400, None, None], 30, 0, 4),  # what is missing counts as idle on the way up
        (4, [100, 100, None, None], 50, 0, 4),  # and as busy on the way down
        (3, [0, 500, 700], 30, 1, 4),  # a pod that is not ready counts as idle
        (3, [400, 500, 700], 30, 1, 4),  # whatever it uses
        (2, [None, 1900], 300, 0, 2),  # a target above the request is what busy means
    ],
)
def test_utilization(
    current: int, used: list[int | None], target: int, unready: int, replicas: int
) -> None:
    """The share of what pods request leads to a number; uncertainty damps the change."""
    assert utilization(current, used, target, unready=unready).replicas == replicas


def test_the_status_shows_whole_per_cents_and_the_average() -> None:
    assert utilization(3, [300, 500, 701], 30) == Proposal(5, 500, 50)


def test_without_a_measurement_that_counts_nothing_is_known() -> None:
    with pytest.raises(MetricsError, match="did not receive metrics for targeted pods"):
        utilization(1, [None], 30)
    with pytest.raises(MetricsError, match="no metrics returned matched known pods"):
        utilization_replicas(
            1, 30, Tolerances(), {"x": PodMetric(1)}, {}, PodsByReadiness(1, (), (), ())
        )


def test_an_average_of_plain_numbers() -> None:
    """Pods without one count with just the target on the way down."""
    metrics = {"a": PodMetric(10_000), "b": PodMetric(30_000)}
    ready = PodsByReadiness(2, (), (), ())
    assert usage_replicas(2, 10_000, Tolerances(), metrics, ready) == Proposal(4, 20_000)
    missing = PodsByReadiness(2, (), ("c",), ())
    assert usage_replicas(3, 40_000, Tolerances(), metrics, missing).replicas == 2
    assert usage_replicas(3, 10_000, Tolerances(), metrics, missing).replicas == 4


def test_a_number_that_all_pods_share() -> None:
    """A queue leads to pods in proportion, or to so much for each; a tolerance holds."""
    pods = [web("a"), web("b"), web("c", ready=False)]
    assert ratio_replicas(3, 2.0, Tolerances(), pods) == 4
    assert ratio_replicas(3, 1.1, Tolerances(), pods) == 3
    assert ratio_replicas(3, 1.1, Tolerances(up=0.05), pods) == 3
    assert ratio_replicas(0, 1.5, Tolerances(), []) == 2
    with pytest.raises(MetricsError, match="no pods returned by selector"):
        ratio_replicas(1, 2.0, Tolerances(), [])
    assert average_replicas(2, 10_000, 3_000, Tolerances()) == Proposal(4, 5_000)
    assert average_replicas(3, 9_100, 3_000, Tolerances()) == Proposal(3, 3_034)


@pytest.mark.parametrize(
    ("found", "resource", "group"),
    [
        (web("a"), "cpu", "ready"),
        (web("a", phase="Pending"), "cpu", "unready"),
        (web("a", phase="Failed"), "cpu", "ignored"),
        (web("b"), "cpu", "missing"),
        (web("a", ready=False, since=10), "cpu", "unready"),  # it has never been ready
        (web("a", ready=False, since=35), "cpu", "ready"),  # it was, so its CPU counts
        (web("a", ready=False), "memory", "ready"),
        ({**web("a"), "status": {"phase": "Running"}}, "cpu", "unready"),
    ],
)
def test_pods_are_grouped_by_what_they_can_tell(found: Object, resource: str, group: str) -> None:
    """CPU that is used by the start of a pod says nothing."""
    groups = group_pods([found], {"a": PodMetric(1, NOW)}, resource, NOW)
    wanted = {"ready": 1} if group == "ready" else {group: (found["metadata"]["name"],)}
    empty = {"ready": 0, "unready": (), "missing": (), "ignored": ()}
    assert groups == PodsByReadiness(**{**empty, **wanted})


def test_requests_are_those_of_all_containers_or_of_one() -> None:
    """Sidecars among the init containers count; a pod's own request counts alone."""
    resources = {"requests": {"cpu": "100m"}}
    spec = {
        "containers": [{"name": "main", "resources": resources}, {"name": "log"}],
        "initContainers": [
            {"name": "once"},
            {"name": "proxy", "restartPolicy": "Always", "resources": resources},
        ],
    }
    found = {**pod("a"), "spec": spec}
    assert requests_of([found], "main", "cpu") == {"a": 100}
    with pytest.raises(MetricsError, match="missing request for cpu in container log of Pod a"):
        requests_of([found], "", "cpu")
    with pytest.raises(MetricsError, match="container x not found in Pod a"):
        requests_of([found], "x", "cpu")
    spec["containers"].pop()
    assert requests_of([found], "", "cpu") == {"a": 200}
    spec["resources"] = {"requests": {"cpu": 1}}
    assert requests_of([found], "", "cpu") == {"a": 1000}
    spec |= {"resources": {"requests": {"memory": "1Gi"}}, "overhead": {"cpu": "50m"}}
    assert requests_of([found], "", "cpu") == {"a": 250}


def measured(**containers: str | None) -> Object:
    """Return the metrics of a pod: the CPU of each container; ``None`` is a missing figure."""
    return {"containers": [{"name": name, "usage": {"cpu": cpu} if cpu else {}}
                           for name, cpu in containers.items()]}  # fmt: skip


@pytest.mark.parametrize(
    ("metrics", "container", "used"),
    [
        (measured(main="250m", side="50m"), "", 300),
        (measured(main="250m", side="50m"), "side", 50),
        (measured(main="250m", side=None), "", None),  # it would look idle
        (measured(main="250m", side=None), "main", 250),
        (measured(main="250m"), "side", None),
        (measured(), "", None),
    ],
)
def test_a_pod_without_the_metric_of_a_container_is_not_measured(
    metrics: Object, container: str, used: int | None
) -> None:
    assert pod_usage(metrics, "cpu", container) == used
