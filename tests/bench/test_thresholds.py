"""Thresholds of workloads; source: kubernetes test/integration/scheduler_perf."""

import pytest

from kactors.bench.data_items import DataItem
from kactors.bench.workloads.thresholds import ThresholdSelector, missed_thresholds

THROUGHPUT = DataItem(
    {"Average": 304.0, "Perc99": 500.0}, "pods/s", {"Name": "w", "Metric": "SchedulingThroughput"}
)
LATENCY = DataItem(
    {"Perc99": 20.0}, "ms", {"Name": "w", "Metric": "duration", "extension_point": "Filter"}
)


@pytest.mark.parametrize(
    ("threshold", "selector", "missed"),
    [
        (None, ThresholdSelector(), 0),
        (0, ThresholdSelector(), 0),
        (100, ThresholdSelector(), 0),
        (304, ThresholdSelector(), 1),
        (100_000_000, ThresholdSelector(), 1),
        (400, ThresholdSelector(bucket="Perc99"), 0),
        (400, ThresholdSelector(expect_lower=True), 0),
        (304, ThresholdSelector(expect_lower=True), 1),
        (10, ThresholdSelector("duration", "Perc99", expect_lower=True), 1),
        (30, ThresholdSelector("duration", "Perc99", {"extension_point": "Filter"}), 1),
        (30, ThresholdSelector("duration", "Perc99", {"extension_point": "Score"}), 0),
        (30, ThresholdSelector("duration", "Average"), 1),
    ],
)
def test_a_measured_value_has_to_exceed_the_threshold(
    threshold: float | None, selector: ThresholdSelector, missed: int
) -> None:
    """Equal is not enough; without a threshold any value will do."""
    assert len([*missed_thresholds([THROUGHPUT, LATENCY], threshold, selector)]) == missed
