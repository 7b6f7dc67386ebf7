"""Autoscalers in ``autoscaling/v1``."""

import json

import pytest

from kactors.api.kinds.autoscaling import cpu_metric, to_newer, to_older


def test_the_status_survives_a_round_trip_even_if_a_metric_has_failed() -> None:
    used = {"name": "cpu", "current": {"averageUtilization": 5, "averageValue": "1"}}
    metrics = [{"type": ""}, {"type": "Resource", "resource": used}]
    older = to_older({"metadata": {}, "status": {"currentMetrics": metrics}})
    assert older["status"]["currentCPUUtilizationPercentage"] == 5
    assert to_newer(older)["status"]["currentMetrics"] == metrics


def test_a_round_trip_keeps_the_first_cpu_target_and_puts_it_last() -> None:
    memory = cpu_metric()
    memory["resource"]["name"] = "memory"
    older = to_older({"metadata": {}, "spec": {"metrics": [cpu_metric(5), memory, cpu_metric(7)]}})
    assert to_newer(older)["spec"]["metrics"] == [memory, cpu_metric(5)]


@pytest.mark.parametrize("text", ["3", "[1]", "{"])
@pytest.mark.parametrize("name", ["metrics", "behavior", "conditions", "current-metrics"])
def test_unreadable_annotations_are_ignored(name: str, text: str) -> None:
    annotations = {f"autoscaling.alpha.kubernetes.io/{name}": text}
    assert to_newer({"metadata": {"annotations": annotations}}) == to_newer({"metadata": {}})


@pytest.mark.parametrize("metric", [{"type": []}, {"type": "Pods", "pods": 3}])
def test_a_mistyped_metric_is_left_for_validation(metric: object) -> None:
    annotations = {"autoscaling.alpha.kubernetes.io/metrics": json.dumps([metric])}
    assert to_newer({"metadata": {"annotations": annotations}})["spec"]["metrics"] == [metric]
